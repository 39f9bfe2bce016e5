package cpuyield

import (
	"runtime"
	"sync/atomic"
	"time"
)

// Step is the number of bytes that bulk work processes between two yields.
const Step = 128 << 10

const (
	// askDuration is how long bulk work keeps yielding after a call of Ask.
	askDuration = time.Second
	// A yield that takes slowYield or longer has probably given a time slice to a CPU-bound thread.
	// Such yields may use 1/slowShare of the elapsed time, in bursts of up to slowBurst.
	slowYield = time.Millisecond
	slowShare = 5
	slowBurst = 50 * time.Millisecond
	// One yield in rescheduleEvery also lets other goroutines run, which wakes an idle thread to
	// poll the network. The yielding thread may have been the poller, and new requests would then
	// go unnoticed for up to 10 ms. The wake-up costs as much as a step of work, so most yields
	// omit it.
	rescheduleEvery = 16
)

// Yielder is shared by all bulk work of a client or a server. It is safe for concurrent use. A nil
// Yielder never yields.
type Yielder struct {
	start       time.Time // The times below are nanoseconds since start.
	yieldThread func()
	reschedule  func()

	// until is when the latest Ask expires. Once it has passed, the method After resets it to 0, so that
	// later calls need not read the clock.
	until atomic.Int64
	// repaidAt is when the slow yields so far will be within their share of the elapsed time.
	// Concurrent updates may overwrite each other, which only permits a few more yields.
	repaidAt atomic.Int64
	yields   atomic.Uint32
}

// New returns a Yielder that does not yield until Ask is called.
func New() *Yielder {
	return &Yielder{start: time.Now(), yieldThread: schedYield, reschedule: runtime.Gosched}
}

func (y *Yielder) now() int64 { return int64(time.Since(y.start)) }

// Ask makes bulk work yield for about the next second. It is cheap enough to call for every
// request, because it rarely writes to shared memory.
func (y *Yielder) Ask() {
	if y == nil {
		return
	}
	if until := y.now() + int64(askDuration); until-y.until.Load() > int64(askDuration/8) {
		y.until.Store(until)
	}
}

// Asked reports whether bulk work should proceed in steps now.
func (y *Yielder) Asked() bool { return y != nil && y.now() < y.until.Load() }

// Limit returns how many of n bytes the caller should process before it calls After.
func (y *Yielder) Limit(n int) int {
	if y == nil || y.until.Load() == 0 {
		return n
	}
	return min(n, Step)
}

// After yields the CPU after the caller has processed n bytes. It does nothing if no Ask is in
// effect, if n is less than half a Step, or if slow yields have used up their share.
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
	case y.repaidAt.Load()-now < int64(slowShare*slowBurst):
		count := y.yields.Add(1)
		if count%rescheduleEvery == 0 {
			y.reschedule()
		}
		y.yieldThread()
		if took := y.now() - now; took >= int64(slowYield) {
			y.repaidAt.Store(max(now, y.repaidAt.Load()) + slowShare*min(took, int64(slowBurst)))
		}
	}
}
