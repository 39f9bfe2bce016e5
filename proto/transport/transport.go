package transport

import (
	"context"

	"strake/proto/frame"
)

// Transport opens connections to chunk servers. Safe for concurrent use.
type Transport interface {
	// Dial connects to a chunk server's data address and sends the hello. Errors are of kind Unavailable,
	// Deadline, WrongCell or Unauthenticated. Unavailable (refused, reset, no route) is returned at once, without
	// waiting.
	Dial(ctx context.Context, addr string, hello frame.HelloBody) (Conn, error)
}

// Conn is one connection. Safe for concurrent use.
type Conn interface {
	// Submit sends a call. It never blocks on the network: calls that can't be
	// written now are queued, at most Window bytes of payload in each direction;
	// past that it returns an error of kind Overloaded and Done is not run. On a
	// connection that has failed it returns the reason, and Done is not run.
	Submit(call *Call) error
	// Cancel ends a call that was submitted. When it returns, Done has run and no buffer of the call is in use.
	// The call's error is of kind Canceled unless the reply had arrived. Cancel may close the connection if a
	// reply is stuck half read.
	Cancel(call *Call)
	// ReadInline lets the calling goroutine read replies and run their Done functions until wake holds
	// a value, which saves a goroutine wake-up. The Done of the caller's own call must send that
	// value. ReadInline may return earlier; the caller then waits for wake itself.
	ReadInline(wake <-chan struct{})
	// Wake makes ReadInline check wake again. Call it after sending to wake from anywhere but a Done
	// of this connection.
	Wake()
	// Window returns how many payload bytes may be in flight in each direction, which is how the receiver paces
	// the connection. It may change, so read it before planning requests.
	Window() int
	// Peer returns the server's reply to the hello.
	Peer() frame.HelloReply
	// Err returns nil while the connection works, and afterwards the reason why it ended.
	Err() error
	// Close ends the connection. Before it returns, all calls in flight complete with an error of kind
	// Unavailable.
	Close() error
}

// Flusher is a Conn that can write several calls with one system call.
type Flusher interface {
	// Flush writes the calls that were submitted as Corked.
	Flush()
}

// Call is one request and its reply. The zero value is ready to be filled in;
// after Done it may be used again (which saves its allocation).
type Call struct {
	// Set by the caller.
	Request frame.Request // ID, Late, Meta, Payload are set by the connection
	Meta    []byte        // encoded body
	Payload [][]byte      // sent after meta; not changed until Done
	Into    [][]byte      // the reply's payload goes here; its length must match unless it is an error
	Done    func(*Call)   // run once, on the goroutine that reads: it must not block
	User    any           // for the caller's use
	// Inline promises that the submitter calls ReadInline right after Submit.
	Inline bool
	// Corked promises that the submitter calls Flush, so the call may wait for that. Set it
	// only for a Conn that is a Flusher.
	Corked bool

	// Set by the connection before Done.
	Reply     frame.Reply
	ReplyMeta []byte // valid until the Call is used again; its array is reused
	Err       error  // transport error, or the reply's status as a typed error

	conn any // the connection's bookkeeping
}
