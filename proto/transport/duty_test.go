package transport_test

import (
	"runtime"
	"strings"
	"testing"

	"strake/internal/network"
	"strake/proto/frame"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

// readsInline does one inline read and reports whether its Done ran below ReadInline.
func readsInline(t *testing.T, c transport.Conn) (itself bool) {
	t.Helper()
	wake := make(chan struct{}, 1)
	call := &transport.Call{Request: frame.Request{Kind: frame.Read}, Into: [][]byte{make([]byte, 4096)}, Inline: true}
	call.Done = func(*transport.Call) {
		var at [64]uintptr
		for frames := runtime.CallersFrames(at[:runtime.Callers(0, at[:])]); ; {
			f, more := frames.Next()
			itself = itself || strings.HasSuffix(f.Function, ".ReadInline")
			if !more {
				break
			}
		}
		wake <- struct{}{}
	}
	if err := c.Submit(call); err != nil {
		t.Fatal(err)
	}
	c.ReadInline(wake)
	<-wake
	if call.Err != nil {
		t.Fatal(call.Err)
	}
	return itself
}

func TestALoneCallerReadsItsReplies(t *testing.T) {
	s := serveRaw(t, func(req frame.Request) []byte {
		return transporttest.Encode(req, frame.Reply{}, nil, make([]byte, 4096))
	})
	c, err := transport.NewTCP(network.Policy{}, transport.Settings{}).Dial(t.Context(), s.addr, frame.HelloBody{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for !readsInline(t, c) { // the first answers come as to everybody
	}
	again := 0
	for range 100 { // more than half: a slow test may fall idle in between
		if readsInline(t, c) {
			again++
		}
	}
	if again < 50 {
		t.Fatalf("a lone caller read %d of 100 replies itself", again)
	}
}

func TestAPeerThatLeavesAfterInlineCallsIsSeen(t *testing.T) {
	l := listen(t)
	s := transporttest.Serve(l, func(req frame.Request, _, _ []byte, reply transporttest.ReplyFunc) {
		if req.Kind == frame.Hello {
			hello(req, nil, nil, reply)
			return
		}
		reply(frame.Reply{}, nil, make([]byte, 4096))
	})
	c, err := transport.NewTCP(network.Policy{}, transport.Settings{}).Dial(t.Context(), s.Addr(), frame.HelloBody{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for !readsInline(t, c) {
	}
	s.Close()
	for c.Err() == nil {
		runtime.Gosched()
	}
}
