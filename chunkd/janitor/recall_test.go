package janitor

import (
	"bufio"
	"context"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/socket"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

func TestACallEndsWithItsContextInTheMiddleOfAPayload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		defer near.Close()
		sock := socket.New(near, new(atomic.Uint64), nil)
		l := &link{nc: near, sock: sock, in: bufio.NewReader(sock)}
		go func() {
			head, reply := make([]byte, frame.HeaderLen), frame.Reply{Kind: frame.Read, ID: 1, Payload: layout.BlockSize}
			io.ReadFull(far, head)
			reply.Encode(head, nil)
			far.Write(head)
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		_, err := l.call(ctx, &frame.Request{Kind: frame.Read}, nil, make([]byte, layout.BlockSize))
		if took := time.Since(began); err == nil || took != time.Second {
			t.Errorf("it ended after %v with %v", took, err)
		}
	})
}

func TestARebuildWaitsAMomentForTheTaskBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, key := &Janitor{busy: map[layout.ShardKey]struct{}{}}, layout.ShardKey{Segment: 1}
		end, _ := j.begin(key)
		time.AfterFunc(3*claimPause, end)
		for _, want := range []errs.Kind{errs.OK, errs.Busy} { // the second task never ends
			if _, err := j.beginSoon(t.Context(), key); errs.KindOf(err) != want {
				t.Errorf("got %v, want %v", err, want)
			}
		}
	})
}
