package write

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// MapWriter writes a volume's map checkpoints. Pages go to map segments, in stripes with the MapPage flag.
// These have their own seq space, which continues from Config.LastSeq (0 in a new epoch). One checkpoint runs
// at a time: Begin, any number of Place calls, Finish, then Checkpointed and Recorded. If a participant
// fails, the shell gets Aborted and starts over.
//
// It wraps a Core that cuts pages instead of writes and never moves a stripe. A segment is sealed as of the
// last recorded root. The stripes of an aborted checkpoint must never appear in a root's lists, so an abort
// closes the segments that hold them.
type MapWriter struct {
	c     *Core
	state mapState
	pages WriteID // pages placed in this checkpoint
}

type mapState uint8

const (
	mapIdle      mapState = iota
	mapPlacing            // between Begin and Finish
	mapFinishing          // waits for the last page to be flushed
	mapRecording          // between Checkpointed and Recorded
)

// NewMap returns a map writer.
func NewMap(cfg Config) *MapWriter {
	c := New(cfg)
	c.forMap = true
	return &MapWriter{c: c}
}

// Begin starts a map checkpoint. Pages are numbered from 0 in the order of Place.
func (w *MapWriter) Begin(time.Duration) error {
	switch {
	case w.c.err != nil:
		return w.c.err
	case w.c.releasing:
		return errs.New(errs.Closed, "map checkpoint", "the volume is being released")
	case w.state != mapIdle:
		return errs.New(errs.Busy, "map checkpoint", "another is in progress")
	}
	w.state, w.pages, w.c.unrecorded = mapPlacing, 0, true
	return nil
}

// Place lays out the next pages, given their sizes in blocks: 1 to 256 each, at most MaxPlace in total. It
// emits a Cut for each stripe, immediately or once a segment is available. Each Piece is one page: Write is
// its number, and At is its first block in the stripe's payload. Blocks between pages are zeros, and no page
// spans two units. Place returns Busy while pages of the previous call wait for a segment.
//
// Children must precede their parents, in this call or an earlier one. The shell takes all Cuts of a call
// before it encodes any, so that parents can refer to their children's locations.
func (w *MapWriter) Place(now time.Duration, pages []layout.BlockCount) error {
	c := w.c
	var total layout.BlockCount
	for i, n := range pages {
		total += n
		if n == 0 || n > blocksPerUnit || total > w.MaxPlace() {
			return errs.New(errs.InvalidArgument, "place map pages", "page %d of %d blocks, %d so far", i, n, total)
		}
	}
	switch {
	case c.err != nil:
		return c.err
	case w.state != mapPlacing:
		return errs.New(errs.InvalidArgument, "place map pages", "no map checkpoint was begun")
	case c.pending.Len() > 0:
		return errs.New(errs.Busy, "place map pages", "%d blocks wait for a segment", c.pendBlocks)
	}
	for _, n := range pages {
		c.pending.Push(part{r: stripe.Range{Count: uint32(n), Kind: stripe.Write}, write: w.pages, last: true, at: now})
		w.pages++
	}
	c.pendBlocks += total
	c.held += total.Bytes()
	w.step(now)
	return nil
}

// MaxPlace bounds the pages of one Place, in blocks.
func (w *MapWriter) MaxPlace() layout.BlockCount {
	return layout.BlockCount(w.c.cfg.InFlight) * fullStripe(w.c.cfg.Geometry)
}

// Finish declares that all pages are placed. Checkpointed follows once they are flushed.
func (w *MapWriter) Finish(now time.Duration) {
	if w.state == mapPlacing {
		w.state = mapFinishing
		w.step(now)
	}
}

// Recorded answers Checkpointed with the result of RecordRoot. The result must be definite: the shell retries
// the command until it knows whether the root was recorded.
func (w *MapWriter) Recorded(now time.Duration, err error) {
	if w.c.err != nil || w.state != mapRecording {
		return
	}
	if err != nil && fatalMetaError(err) {
		w.c.end(errs.Wrap(err, "record map root"))
		return
	}
	if err != nil {
		w.c.abort(err)
	} else {
		w.c.record()
	}
	w.step(now)
}

// record notes that the recorded root now covers all flushed stripes.
func (c *Core) record() {
	c.unrecorded = false
	for _, list := range [][]*segment{c.open, c.closed} {
		for _, s := range list {
			s.recorded = s.seal.Clone()
		}
	}
}

// step runs the core's step and then advances the checkpoint's state.
func (w *MapWriter) step(now time.Duration) {
	c := w.c
	if w.state == mapFinishing && c.pending.Len() == 0 {
		c.autoFlushSeq = c.lastSeq
	}
	c.step(now)
	switch {
	case c.err != nil:
	case !c.unrecorded:
		w.state = mapIdle // recorded or aborted
	case w.state == mapFinishing && c.pending.Len() == 0 && c.log.Len() == 0:
		w.state = mapRecording
		c.do(Action{Kind: Checkpointed, Lists: c.lists()})
	}
}

// lists returns the seal so far of each unsealed map segment that has flushed stripes, in segment order.
func (c *Core) lists() (out []stripe.Seal) {
	for _, list := range [][]*segment{c.open, c.closed} {
		for _, s := range list {
			if s.seal.Count > 0 {
				out = append(out, s.seal.Clone())
			}
		}
	}
	slices.SortFunc(out, func(a, b stripe.Seal) int { return cmp.Compare(a.Segment, b.Segment) })
	return out
}

// abort drops the current map checkpoint and its stripes. Segments that hold any of them are closed, and will
// be sealed as of the last recorded root.
func (c *Core) abort(err error) {
	for c.log.Len() > 0 {
		c.freeEntry(c.log.Pop())
	}
	c.pending.Reset()
	c.moving.Reset()
	c.flight = c.flight[:0]
	c.pendBlocks, c.held, c.need, c.unrecorded = 0, 0, false, false
	c.flushed, c.acked, c.autoFlushSeq = c.lastSeq, c.lastSeq, c.lastSeq
	for i := len(c.open) - 1; i >= 0; i-- {
		if s := c.open[i]; s.stripes != int(s.recorded.Count) {
			c.close(s, abandoned)
		}
	}
	for _, list := range [][]*segment{c.open, c.closed} {
		for _, s := range list {
			s.live, s.flight, s.seal = 0, 0, s.recorded.Clone()
		}
	}
	c.do(Action{Kind: Aborted, Err: err})
}

// abortMap aborts a map checkpoint if any of its stripes was displaced.
func (c *Core) abortMap() {
	if c.forMap && c.moving.Len() > 0 {
		c.abort(errs.New(errs.Unavailable, "write map pages", "a participant of a map segment failed"))
	}
}
