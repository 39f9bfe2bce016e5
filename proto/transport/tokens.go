package transport

import (
	"context"
	"maps"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// Presenter is a Conn that can present block tokens. A token is identified by the address
// of its hello, which must not change.
type Presenter interface {
	// Handle returns the handle of a token, or 0 if Present must be called first.
	Handle(hello *frame.HelloBody) layout.TokenHandle
	// Present asks the server to verify a token. Concurrent callers share one request.
	Present(ctx context.Context, hello *frame.HelloBody) error
}

// keptHandles is how many of the newest handles a client uses. The server keeps twice as
// many, so none expires between Handle and Submit.
const keptHandles = frame.MaxHandles / 2

// presented holds the tokens that were presented on one connection.
type presented struct {
	mu     sync.Mutex
	tokens map[*frame.HelloBody]*presentation // guarded by mu
}

// presentation is the hello for one token.
type presentation struct {
	done   chan struct{}
	handle layout.TokenHandle // guarded by presented.mu; 0 until the server has accepted it
	err    error              // set before done is closed
}

// Handle implements Presenter.
func (c *conn) Handle(hello *frame.HelloBody) layout.TokenHandle {
	c.presented.mu.Lock()
	defer c.presented.mu.Unlock()
	if p := c.presented.tokens[hello]; p != nil {
		return p.handle
	}
	return 0
}

// Present implements Presenter.
func (c *conn) Present(ctx context.Context, hello *frame.HelloBody) error {
	p, first := c.presented.begin(hello)
	if first {
		call := &Call{Request: frame.Request{Kind: frame.Hello}, Meta: hello.AppendTo(nil)}
		call.Done = func(*Call) { c.presented.end(hello, p, call.ReplyMeta, call.Err) }
		if err := c.Submit(call); err != nil {
			c.presented.end(hello, p, nil, err)
		}
	}
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return errs.Wrap(ctx.Err(), "present a block token to %s", c.addr)
	}
}

func (s *presented) begin(hello *frame.HelloBody) (p *presentation, first bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.tokens[hello]; p != nil {
		return p, false
	}
	if s.tokens == nil {
		s.tokens = map[*frame.HelloBody]*presentation{}
	}
	p = &presentation{done: make(chan struct{})}
	s.tokens[hello] = p
	return p, true
}

// end records the server's answer, and forgets the handles that are too old now.
func (s *presented) end(hello *frame.HelloBody, p *presentation, meta []byte, err error) {
	var reply frame.HelloReply
	if err == nil {
		reply, err = frame.DecodeHelloReply(meta)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	defer close(p.done)
	p.handle, p.err = reply.Handle, err
	if err != nil {
		delete(s.tokens, hello)
		return
	}
	maps.DeleteFunc(s.tokens, func(_ *frame.HelloBody, old *presentation) bool {
		return old.handle != 0 && p.handle-old.handle >= keptHandles
	})
}
