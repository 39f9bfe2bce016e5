package writer

import (
	"cmp"
	"context"
	"time"

	"strake/client/internal/extent"
	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

const (
	// A step builds about firstStep bytes of pages in one critical section, and each later one
	// twice as many up to lastStep. So a small checkpoint needs little space in a full cell.
	firstStep = 32 << 10
	lastStep  = 1 << 20
	// changeBytes is about what a changed extent adds to the pages. All changes may fall into one step.
	changeBytes = 12
	// mapMemory bounds the pages that are not flushed. The map writer syncs at half of it,
	// and beyond mapWindow no more pages are built.
	mapMemory = 64 << 20
	mapWindow = 3 * mapMemory / 4
)

// pageState tracks the pages of the map checkpoint in progress. The writer's lock guards it.
type pageState struct {
	pages     map[write.WriteID]extent.PageWrite // placed and not flushed
	next      write.WriteID                      // the id of the next page
	cut       []*write.Stripe                    // stripes cut in this step, not sent yet
	sent      []*write.Stripe                    // not flushed, in seq order
	unflushed int                                // bytes
	jobs      []job                              // jobs from other actions during this step
	lists     []stripe.Seal                      // the map segments' stripe lists, once all pages are durable
	durable   bool
	aborted   error // why the map writer aborted the checkpoint

	ended error // why the map writer has ended; it outlasts the checkpoint
}

// takeMapActions does for the map writer what take does for the data core. The caller holds the lock.
func (w *Writer) takeMapActions() (jobs []job) {
	p, actions := &w.pages, w.maps.Take(nil)
	for i := range actions {
		a := &actions[i]
		if w.cfg.Observe != nil {
			w.cfg.Observe(true, a)
		}
		switch a.Kind {
		case write.Cut:
			p.cut = append(p.cut, a.Stripe)
		case write.Retry:
			jobs = append(jobs, w.pageStripeJob(a.Kind, a.Stripe, a.Shards))
		case write.SendSync, write.Allocate, write.SealSegment:
			jobs = append(jobs, requestJob(w.maps, a))
		case write.Flushed:
			p.flushed(a.Seq)
		case write.Checkpointed:
			p.durable, p.lists = true, a.Lists
		case write.Aborted:
			p.aborted = a.Err
		case write.Fail:
			p.ended = a.Err
		case write.Released:
			p.ended = errs.New(errs.Closed, "", "the map writer is closed")
		}
		w.changed.broadcast()
	}
	return jobs
}

// flushed releases the pages of the stripes up to seq.
func (p *pageState) flushed(seq layout.Seq) {
	for ; len(p.sent) > 0 && p.sent[0].Seq() <= seq; p.sent = p.sent[1:] {
		for _, piece := range p.sent[0].Pieces {
			p.unflushed -= len(p.pages[piece.Write].Data)
			delete(p.pages, piece.Write)
		}
	}
}

// writePages builds and sends the changed pages, step by step, and waits until all are durable.
func (w *Writer) writePages(ctx context.Context, c *extent.Checkpoint) (err error) {
	w.input(func(now time.Duration) {
		w.pages.pages = map[write.WriteID]extent.PageWrite{}
		err = w.maps.Begin(now)
	})
	for step := firstStep; err == nil && !c.Done(); step = min(2*step, lastStep) {
		room := layout.Blocks(int64(2*step+c.Changes()*changeBytes)) + 2*extent.MaxPageBlocks // with padding, and a page more
		hasRoom := func() bool { return w.pages.unflushed < mapWindow && w.maps.Ready(w.now(), room) }
		var need []extent.PageRef
		if err = w.awaitMapWriter(ctx, hasRoom); err == nil {
			need, err = w.writeStep(c, step)
		}
		if err == nil {
			err = w.cfg.Map.LoadPages(ctx, need)
		}
	}
	if err != nil {
		return err
	}
	w.input(w.maps.Finish)
	return w.awaitMapWriter(ctx, func() bool { return w.pages.durable })
}

// awaitMapWriter waits for a condition, or until the checkpoint or the map writer ends.
func (w *Writer) awaitMapWriter(ctx context.Context, until func() bool) error {
	return w.waitUntil(ctx, "the map writer", func() (bool, error) { return until(), nil },
		func() error { return cmp.Or(w.pages.aborted, w.pages.ended) })
}

// writeStep builds and sends some pages, and returns the pages that the next step must load.
func (w *Writer) writeStep(c *extent.Checkpoint, bytes int) ([]extent.PageRef, error) {
	w.m.Lock()
	p := &w.pages
	built, need, err := c.Next(bytes, w.placePages)
	for _, page := range built {
		p.store(page)
	}
	jobs := p.jobs
	if err == nil { // otherwise a stripe may lack its pages, and the checkpoint is aborted
		for _, s := range p.cut {
			jobs = append(jobs, w.pageStripeJob(write.Cut, s, s.Header.Participants()))
		}
		p.sent = append(p.sent, p.cut...)
	}
	p.cut, p.jobs = nil, nil
	w.m.Evict() // the new pages are in the map's cache, as are those that were loaded for them
	jobs = w.take(jobs)
	w.m.Unlock()
	for i := range jobs {
		w.perform(&jobs[i])
	}
	return need, err
}

// placePages assigns locations to pages with the given sizes in blocks. The map writer has room, so it cuts their
// stripes immediately. Checkpoint.Next calls it, with the lock held.
func (w *Writer) placePages(blocks []uint32, refs []extent.PageRef) {
	counts := make([]layout.BlockCount, len(blocks))
	for i, n := range blocks {
		counts[i] = layout.BlockCount(n)
	}
	p := &w.pages
	first, known := p.next, len(p.cut)
	if w.maps.Place(w.now(), counts) != nil {
		return // refs stay empty, so Next fails
	}
	p.next += write.WriteID(len(blocks))
	p.jobs = append(p.jobs, w.takeMapActions()...)
	for _, s := range p.cut[known:] {
		for _, piece := range s.Pieces {
			ref := &refs[piece.Write-first]
			ref.Segment, ref.Offset, ref.Shape, ref.Index = s.Header.Segment, s.Header.Offset, s.Header.Shape, uint32(piece.At)
			p.pages[piece.Write] = extent.PageWrite{Ref: *ref}
		}
	}
}

// store keeps the bytes of a page that was placed in this step.
func (p *pageState) store(page extent.PageWrite) {
	p.unflushed += len(page.Data)
	for _, s := range p.cut {
		if s.Header.Segment != page.Ref.Segment || s.Header.Offset != page.Ref.Offset {
			continue
		}
		for _, piece := range s.Pieces {
			if uint32(piece.At) == page.Ref.Index {
				p.pages[piece.Write] = page
			}
		}
	}
}

// pageStripeJob returns the job that sends a map stripe: its pages, with zeros between them.
func (w *Writer) pageStripeJob(kind write.Kind, s *write.Stripe, shards layout.Mask) job {
	f := w.newFlight(w.maps, kind, s, shards)
	at := layout.BlockCount(0)
	for _, piece := range s.Pieces {
		if piece.At > at {
			f.parts = append(f.parts, make([]byte, (piece.At-at).Bytes()))
		}
		f.parts = append(f.parts, w.pages.pages[piece.Write].Data)
		at = piece.At + piece.Blocks
	}
	return job{kind: kind, flight: f}
}
