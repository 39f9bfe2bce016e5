package yield

import (
	"runtime"
	"sync/atomic"
	"time"
)

// Step is how many bytes are worked on between two offers.
const Step = 128 << 10

const (
	// askedFor is how long an Ask holds.
	askedFor = time.Second
	// An offer is lost when the processor comes back after lostAfter or later. Lost ones
	// may take one part in lostShare of all time, and lostBurst at once.
	lostAfter = time.Millisecond
	lostShare = 5
	lostBurst = 50 * time.Millisecond
	// One offer in rescheduleEvery goes to other goroutines too. That also sets an idle thread to
	// watch the sockets: the one that did may be this one, and requests would then go unseen for up
	// to 10 ms. Waking that thread costs as much as a step of work, so not every offer does it.
	rescheduleEvery = 16
)

// Yielder is shared by all bulk work of a client or a server. A nil one never yields.
// Safe for concurrent use.
type Yielder struct {
	start      time.Time // times count from here, in nanoseconds
	offer      func()
	reschedule func()

	until  atomic.Int64 // when the last Ask ends; 0: it was seen to have ended
	repaid atomic.Int64 // when lost offers are within their share again; a lost update does no harm
	offers atomic.Uint32
}

// New makes a Yielder that was not asked yet.
func New() *Yielder {
	return &Yielder{start: time.Now(), offer: offerProcessor, reschedule: runtime.Gosched}
}

func (y *Yielder) now() int64 { return int64(time.Since(y.start)) }

// Ask has bulk work yield for about a second. It may be called for each request: it
// writes to shared memory now and then only.
func (y *Yielder) Ask() {
	if y == nil {
		return
	}
	if until := y.now() + int64(askedFor); until-y.until.Load() > int64(askedFor/8) {
		y.until.Store(until)
	}
}

// Asked tells whether bulk work should go in steps now.
func (y *Yielder) Asked() bool { return y != nil && y.now() < y.until.Load() }

// Limit is how many of n bytes should be worked on before After is called.
func (y *Yielder) Limit(n int) int {
	if y == nil || y.until.Load() == 0 {
		return n
	}
	return min(n, Step)
}

// After offers the processor after work on n bytes, if that is asked for and they were
// half a Step at least.
func (y *Yielder) After(n int) {
	if y == nil || n < Step/2 {
		return
	}
	until := y.until.Load()
	if until == 0 {
		return
	}
	switch now := y.now(); {
	case now > until:
		y.until.CompareAndSwap(until, 0)
	case y.repaid.Load()-now < int64(lostShare*lostBurst):
		if y.offers.Add(1)%rescheduleEvery == 0 {
			y.reschedule()
		}
		y.offer()
		if away := y.now() - now; away >= int64(lostAfter) {
			y.repaid.Store(max(now, y.repaid.Load()) + lostShare*min(away, int64(lostBurst)))
		}
	}
}
