package cached

import (
	"context"
	"errors"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/node/agent/cache"
)

// MaxPartBytes bounds the length of a Part.
const MaxPartBytes = cache.SlotSize

// Staging holds a range of a snapshot in the cache while it arrives from a source that is not trusted. Readers
// find none of it before Publish. The rules of cache.Stage apply.
type Staging struct {
	// Parts are all the stored bytes of the range, in ascending order.
	Parts []Part
	stage *cache.Stage
}

// Part is a window of whole blocks that lies in one slot.
type Part struct {
	Window
	Cached bool // it was in the cache already, and must not be written
	span   cache.Span
}

// Len returns the window's length in bytes.
func (w Window) Len() int64 { return w.End - w.Offset }

// Stored returns the windows of a snapshot that hold data, in ascending order. Reserve must have succeeded.
func (s *Volume) Stored() []Window { return s.plan.Load().windows }

// StoredBytes returns the sum of the Stored windows.
func (s *Volume) StoredBytes() int64 { return s.plan.Load().bytes }

// Holds reports whether the cache has all of a snapshot. Reserve must have succeeded.
func (s *Volume) Holds(ctx context.Context) (bool, error) {
	for _, run := range s.plan.Load().runs {
		for _, w := range run {
			all := true
			err := s.spans(ctx, w.Offset, w.End, func(_ int64, span cache.Span) { all = all && s.store.Has(span) })
			if err != nil || !all {
				return false, err
			}
		}
	}
	return true, nil
}

// Stage claims the cache's space for some ascending windows. It waits while others write there. Unless it
// fails, Release must follow.
func (s *Volume) Stage(ctx context.Context, windows []Window) (*Staging, error) {
	g := &Staging{stage: s.store.NewStage(s.reader)}
	for _, w := range windows {
		err := s.spans(ctx, w.Offset, w.End, func(off int64, span cache.Span) {
			g.Parts = append(g.Parts, Part{Window: Window{off, off + int64(span.Len())}, span: span})
		})
		if err != nil {
			return nil, err
		}
	}
	if err := g.claim(ctx); err != nil {
		g.Release()
		return nil, err
	}
	return g, nil
}

// claim goes in ascending order. Snapshots have the blocks that they share at the same offsets, so two
// stagings cannot wait for each other.
func (g *Staging) claim(ctx context.Context) (err error) {
	for i := 0; i < len(g.Parts) && err == nil; {
		g.Parts[i].Cached, err = g.stage.Claim(g.Parts[i].span)
		if errors.Is(err, errs.Overloaded) {
			err = task.Real.Sleep(ctx, prefetchBackoff)
		} else {
			i++
		}
	}
	if err != nil {
		return err
	}
	return g.stage.Prepare()
}

// Write stores a part that is not cached. It may replace an earlier Write.
func (g *Staging) Write(p Part, data []byte) error { return g.stage.Write(p.span, data) }

// Publish lets readers find what was written.
func (g *Staging) Publish() error { return g.stage.Publish() }

// Release ends the staging, and drops what was not published.
func (g *Staging) Release() { g.stage.Release() }

// Peek reads whole blocks from the cache or from a staging, which may be nil. It never reads the data from the cell.
// Errors: NotFound if a block is in neither, and those of Locate.
func (s *Volume) Peek(ctx context.Context, g *Staging, off int64, buf []byte) error {
	var stage *cache.Stage
	if g != nil {
		stage = g.stage
	}
	pieces, err := s.split(ctx, []client.Range{{Offset: off, Buf: buf}})
	for i := 0; i < len(pieces) && err == nil; i++ {
		err = s.store.Peek(ctx, stage, pieces[i].span, pieces[i].Buf)
	}
	return err
}
