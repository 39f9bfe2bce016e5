package transport_test

import (
	"testing"

	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/transport"
	"strake/proto/transport/transporttest"
)

func TestATokenIsPresentedOnceUntilItsHandleGetsOld(t *testing.T) {
	var last layout.TokenHandle
	tcp, addr := startTCP(t, func(_ frame.Request, _, _ []byte, reply transporttest.ReplyFunc) {
		last++
		reply(frame.Reply{}, (&frame.HelloReply{Handle: last}).AppendTo(nil))
	}, 0)
	conn, err := tcp.Dial(t.Context(), addr, frame.HelloBody{})
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	c, first := conn.(transport.Presenter), &frame.HelloBody{}
	present := func(hello *frame.HelloBody) layout.TokenHandle {
		if err := c.Present(t.Context(), hello); err != nil {
			t.Fatal(err)
		}
		return c.Handle(hello)
	}
	if before, once, twice := c.Handle(first), present(first), present(first); before != 0 || once != 2 || twice != 2 {
		t.Fatalf("the handles are %d, %d and %d, want 0, 2 and 2", before, once, twice)
	}
	for c.Handle(first) != 0 {
		if present(&frame.HelloBody{}) >= 2+frame.MaxHandles {
			t.Fatal("a handle is still in use after the server has dropped it")
		}
	}
}
