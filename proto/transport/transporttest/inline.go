package transporttest

import (
	"math/rand"
	"sync"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/transport"
)

// inlineRead submits a read and reads inline until it is done.
func inlineRead(t testing.TB, c transport.Conn, offset layout.ShardOffset, n int) {
	t.Helper()
	call, done := readCall(offset, make([]byte, n))
	call.Inline = true
	submit(t, c, call)
	c.ReadInline(done)
	<-done
	wantRead(t, call, offset)
}

func inlineCallsAreAnswered(t *testing.T, start Start) {
	c := dial(t, start, store, 0)
	for i := range 100 {
		inlineRead(t, c, layout.ShardOffset(i)*4096, 4096+i%7/6<<20)
		if i%20 == 19 {
			settle(t, c) // one that is not inline
		}
	}
}

// inlineAndOthersMix mixes callers that read inline with callers that do not, so that the reading duty changes
// hands constantly.
func inlineAndOthersMix(t *testing.T, start Start) {
	c := dial(t, start, store, 0)
	var wg sync.WaitGroup
	for n := range 6 {
		wg.Go(func() {
			r := rand.New(rand.NewSource(int64(n)))
			for range 300 {
				offset := layout.ShardOffset(r.Intn(1000)) * 4096
				if r.Intn(4) > 0 {
					inlineRead(t, c, offset, 4096)
					continue
				}
				call, done := readCall(offset, make([]byte, 4096))
				submit(t, c, call)
				if r.Intn(4) == 0 {
					c.Cancel(call)
				}
				<-done
			}
		})
	}
	wg.Wait()
}

// wakeEndsReadInline wakes a caller out of ReadInline before its call is answered. Another caller then reads
// inline while that call is still in flight.
func wakeEndsReadInline(t *testing.T, start Start) {
	held := make(chan func(), 1)
	c := dial(t, start, func(req frame.Request, meta, payload []byte, reply ReplyFunc) {
		if body, _ := frame.DecodeRead(meta, nil); body.Ranges[0].Offset != 1<<20 {
			store(req, meta, payload, reply)
			return
		}
		held <- func() { store(req, meta, payload, reply) }
	}, 0)
	for range 20 {
		inlineRead(t, c, 0, 4096)
		call, done := readCall(1<<20, make([]byte, 4096))
		call.Inline = true
		submit(t, c, call)
		answer := <-held
		wake, left := make(chan struct{}, 1), make(chan struct{})
		go func() {
			defer close(left)
			c.ReadInline(wake)
		}()
		wake <- struct{}{}
		c.Wake()
		<-left
		inlineRead(t, c, 4096, 4096)
		answer()
		<-done
		wantRead(t, call, 1<<20)
	}
}

func closeEndsReadInline(t *testing.T, start Start) {
	c := dial(t, start, silent, 0)
	for range 10 {
		inlineRead(t, c, 0, 4096)
	}
	call, done := readCall(4096, make([]byte, 4096))
	call.Inline = true
	submit(t, c, call)
	go c.Close()
	c.ReadInline(done)
	<-done
	wantKind(t, call.Err, errs.Unavailable)
}
