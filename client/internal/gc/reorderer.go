package gc

import (
	"context"
	"sync"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/fifo"
	"strake/client/internal/gc/clean"
	"strake/client/internal/reader"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/collect"
	"strake/internal/task"
)

const (
	// maxOffers bounds the ranges whose bytes are being read for the Reorderer, or wait for it.
	maxOffers = 8
	// maxOfferWait is how long a read waits for one of those places. After that, reads offer nothing until the task
	// takes the next offer.
	maxOfferWait = time.Second
	// offerPauseIntervals is how many intervals reads offer nothing after an offer could not be stored.
	offerPauseIntervals = 2
)

// Reorderer restores the order of the ranges that are read through the writer's handle, also while the application
// writes. A scattered range that was read once is rewritten in the background, at the pace of cleaning. If it is read
// again before that, the read offers its bytes, and they are stored at once. So a backup is not slowed down, and a
// program that keeps reading a volume pays for its order once.
//
// It has a task of its own, because a round of cleaning can take many seconds. It only appends. The Collector finds
// the segments that this has emptied, and frees them.
type Reorderer struct {
	c      *Collector
	order  clean.Order
	places *task.Semaphore // one for each offer, from Found until its bytes are stored or dropped
	wake   chan struct{}
	done   chan struct{} // closed when the task has ended
	store  orderedStore  // used only by the task

	mu          sync.Mutex // guards all below
	demand      clean.Demand
	due         time.Time // when the next window of demand may be rewritten
	offers      fifo.Queue[offer]
	pausedUntil time.Time // reads offer nothing until then
	stalled     bool      // a read has waited in vain, and the task has taken no offer since
	stopped     bool
}

// offer is a scattered range and its bytes. Each block lies in data at its distance from the range's start.
type offer struct {
	blocks  layout.Range
	extents []extent.Extent
	data    *buffer.Buffer
}

func startReorderer(c *Collector) *Reorderer {
	order := clean.NewOrder(c.cfg.Geometry, c.cfg.BatchRows)
	order.Demanded = true
	o := &Reorderer{c: c, order: order, places: task.NewSemaphore(c.cfg.RT, maxOffers), wake: make(chan struct{}, 1), done: make(chan struct{}),
		store: orderedStore{cfg: &c.cfg, order: order, short: &c.short}, demand: clean.NewDemand(order.Window)}
	c.cfg.RT.Go(o.run)
	return o
}

// Found implements reader.Reorderer.
func (o *Reorderer) Found(ctx context.Context, r layout.Range, pieces []reader.Piece, canKeep bool) bool {
	if !o.order.CanBePoor(r.Count) || !o.order.Poor(extentsOf(pieces)) {
		return false
	}
	if again := o.note(r); !again || !canKeep {
		return false
	}
	wait, cancel := o.c.cfg.RT.WithTimeout(ctx, maxOfferWait)
	defer cancel()
	if err := o.places.Acquire(wait); err != nil {
		o.noteStall()
		return false
	}
	return true
}

// note adds a range to the demand, and reports whether it was read before and should be offered.
func (o *Reorderer) note(r layout.Range) bool {
	now := o.c.cfg.RT.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.demand.Len() == 0 {
		o.due = now.Add(o.c.cfg.Interval)
		task.Notify(o.wake)
	}
	return o.demand.Add(r) && !now.Before(o.pausedUntil) && !o.stalled && !o.stopped
}

// noteStall stops the offers if the task has some that it has not stored.
func (o *Reorderer) noteStall() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stalled = o.offers.Len() > 0
}

func (o *Reorderer) pauseOffers() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pausedUntil = o.c.cfg.RT.Now().Add(offerPauseIntervals * o.c.cfg.Interval)
}

// Store implements reader.Reorderer.
func (o *Reorderer) Store(r layout.Range, pieces []reader.Piece, data *buffer.Buffer) {
	next := offer{r, extentsOf(pieces), data}
	o.mu.Lock()
	defer o.mu.Unlock()
	if data == nil || o.stopped {
		o.release(next)
		return
	}
	o.offers.Push(next)
	task.Notify(o.wake)
}

func (o *Reorderer) release(done offer) {
	if done.data != nil {
		done.data.Release()
	}
	o.places.Release()
}

func extentsOf(pieces []reader.Piece) []extent.Extent {
	list := make([]extent.Extent, len(pieces))
	for i := range pieces {
		list[i] = pieces[i].Extent
	}
	return list
}

// run stores the offers as they come, and the windows of the demand when they are due.
func (o *Reorderer) run() {
	defer close(o.done)
	defer o.dropOffers()
	ctx, rt := o.c.ctx, o.c.cfg.RT
	for ctx.Err() == nil {
		o.mu.Lock()
		offered, demanded, wait := o.offers.Len() > 0, o.demand.Len() > 0, o.due.Sub(rt.Now())
		o.mu.Unlock()
		switch {
		case offered:
			o.storeOffer(ctx)
		case !demanded:
			_ = rt.Wait(ctx, o.wake) // the loop checks the context
		case wait > 0:
			task.WaitFor(ctx, rt, o.wake, wait)
		default:
			o.storeWindow(ctx)
		}
	}
}

func (o *Reorderer) storeOffer(ctx context.Context) {
	o.mu.Lock()
	next := o.offers.Pop()
	o.stalled = false
	o.mu.Unlock()
	defer o.release(next)
	list, err := o.store.choose(ctx, next.extents)
	if len(list) > 0 {
		err = o.store.append(ctx, list, next.blocks.Start, next.data)
	}
	if len(list) == 0 || err != nil {
		o.pauseOffers()
	}
	o.logFailure(ctx, err)
}

// storeWindow reads and rewrites the oldest window of the demand, if it is still scattered.
func (o *Reorderer) storeWindow(ctx context.Context) {
	o.mu.Lock()
	window, _ := o.demand.Next()
	o.mu.Unlock()
	moved, err := o.store.rewrite(ctx, window)
	now := o.c.cfg.RT.Now()
	rate := (&collect.Round{}).Rate(collect.Activity{OthersRead: o.c.cfg.OthersReading(now), Writes: true})
	pause := time.Duration(moved) * time.Second / time.Duration(rate)
	if err != nil {
		pause = o.c.cfg.Interval
	}
	o.mu.Lock()
	o.due = now.Add(pause)
	o.mu.Unlock()
	o.logFailure(ctx, err)
}

// logFailure logs why a range was left as it is. The next read finds it again.
func (o *Reorderer) logFailure(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !reader.Freed(err) && errs.KindOf(err) != errs.Closed {
		o.c.cfg.Log.Warn("reordering postponed", "volume", o.c.cfg.Volume, "err", err)
	}
}

func (o *Reorderer) dropOffers() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stopped = true
	for o.offers.Len() > 0 {
		o.release(o.offers.Pop())
	}
}
