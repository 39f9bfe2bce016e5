package extent

import (
	"strake/internal/errs"
	"strake/internal/layout"
)

// Checkpoint is a map checkpoint in progress. It is used as follows:
//
//	c, err := m.Freeze()          // the current state, up to c.Covers; writes continue
//	...flush, until the volume's flushed seq is at least c.Covers; Moved works meanwhile
//	for !c.Done() {
//		pages, need, err := c.Next(1<<20, place)
//		...write pages as map stripes; load need and Install
//	}
//	...flush the map stripes, record c.Root() with c.Retired() and c.RetiredMap()
//	m.Committed(c)                // or m.Aborted(c) at any point
//
// Only one checkpoint is in progress at a time. It builds pages in small steps, so that no lock is held for long and
// the new pages are not all in memory at once.
type Checkpoint struct {
	m       *Map
	covers  layout.Seq
	changes int
	vacate  sorted[change]
	begun   bool
	err     error

	pass          *pass
	extents, live *node // new top nodes, nil until built
	batch         []PageWrite
	made          int // bytes built in the current call of Next

	segments   sorted[change] // map segments after this checkpoint
	placed     []PageRef      // new pages
	freed      []PageRef      // pages that the new root does not refer to
	retired    []layout.SegmentID
	retiredMap []layout.SegmentID
	rootRef    PageRef
	root       Root
}

// PageWrite is a page to write. Data is Ref.Blocks x 4096 bytes long, and the map does not retain it.
type PageWrite struct {
	Ref  PageRef
	Data []byte
}

// Placer assigns locations to pages with the given sizes in blocks. It sets the Segment, Offset, Shape and Index fields
// of refs. A page must lie within one stripe. The pages of one call do not refer to each other, so a stripe can be
// shaped to fit them.
type Placer func(blocks []uint32, refs []PageRef)

// Freeze begins a checkpoint of the map's current state. It fails with Busy while another checkpoint is in progress.
func (m *Map) Freeze() (*Checkpoint, error) {
	if m.checkpoint != nil {
		return nil, errs.New(errs.Busy, "freeze extent map", "the checkpoint up to %d is in progress", m.checkpoint.covers)
	}
	c := &Checkpoint{m: m, covers: m.applied, changes: m.active().runs.n, vacate: m.vacate}
	m.checkpoint, m.vacate = c, sorted[change]{}
	m.layers = []*layer{{}, m.active()}
	return c, nil
}

// Covers is the last seq in the checkpoint.
func (c *Checkpoint) Covers() layout.Seq { return c.covers }

// Changes returns the number of changed extents in the checkpoint.
func (c *Checkpoint) Changes() int { return c.changes }

// Done reports whether all pages have been built.
func (c *Checkpoint) Done() bool { return c.root != nil }

// Root returns the record for the metadata service. It is valid once Done returns true.
func (c *Checkpoint) Root() Root { return c.root }

// Retired returns the data segments that have no live block in this root, in ascending order. It includes all that
// became empty in this checkpoint. Segments that were already empty and were not passed to Forget are included only if
// the checkpoint came across them (Segments lists them all). The metadata service retires those that are sealed and
// whose last seq is covered.
func (c *Checkpoint) Retired() []layout.SegmentID { return c.retired }

// RetiredMap returns the map segments that hold no page of this root.
func (c *Checkpoint) RetiredMap() []layout.SegmentID { return c.retiredMap }

// Next builds about limit more bytes of pages, children before parents. If it cannot continue because pages are
// missing, it returns them in need. It may still return new pages, which the caller must write. After the first call,
// no stripe up to Covers may be passed to Moved. An error ends the checkpoint, and only Aborted may follow.
func (c *Checkpoint) Next(limit int, place Placer) (pages []PageWrite, need []PageRef, err error) {
	if c.err == nil && !c.m.loaded {
		return nil, []PageRef{c.m.root}, nil
	}
	if !c.begun {
		c.begin()
	}
	for c.made = 0; c.err == nil && !c.Done() && c.made < limit; {
		if c.pass == nil {
			c.err = c.makeRoot(&pages, place)
			break
		}
		for c.err == nil && need == nil && !c.pass.done && c.made < limit {
			need, c.err = c.pass.step()
		}
		c.place(&pages, place)
		if need != nil {
			break
		}
		if c.pass.done {
			c.advance()
		}
	}
	return pages, need, c.err
}

func (c *Checkpoint) begin() {
	c.begun = true
	c.segments = c.m.segments.clone()
	c.pass = newPass(c, &c.m.extents, 0, runSource{c.m.frozen()})
}

// advance moves on after a finished pass: to the next level up, to the next tree, or to the root page.
func (c *Checkpoint) advance() {
	p := c.pass
	top := p.top
	if top == nil {
		if len(p.result.removed)+len(p.result.added) > 0 {
			c.pass = newPass(c, p.tree, p.level+1, &p.result)
			return
		}
		top = &p.tree.top
	}
	if c.extents == nil {
		c.extents = top
		c.pass = newPass(c, &c.m.live, 0, liveSource{&c.m.frozen().delta, c})
		return
	}
	c.live, c.pass = top, nil
}

// add puts a finished page into the batch.
func (c *Checkpoint) add(b []byte, kind Kind, level uint8, first uint64) {
	c.batch = append(c.batch, PageWrite{sealPage(b, kind, level, first), b})
	c.made += len(b)
}

// place assigns locations to the batch and appends it to pages.
func (c *Checkpoint) place(pages *[]PageWrite, place Placer) {
	if len(c.batch) == 0 || c.err != nil {
		return
	}
	blocks, refs := make([]uint32, len(c.batch)), make([]PageRef, len(c.batch))
	for i, w := range c.batch {
		blocks[i], refs[i] = w.Ref.Blocks, w.Ref
	}
	place(blocks, refs)
	for i := range c.batch {
		w := &c.batch[i]
		w.Ref.Segment, w.Ref.Offset, w.Ref.Shape, w.Ref.Index = refs[i].Segment, refs[i].Offset, refs[i].Shape, refs[i].Index
		if err := w.Ref.check(); err != nil {
			c.err = errs.As(err, errs.Internal, "place map page")
			return
		}
		c.recordPlaced(w)
	}
	*pages = append(*pages, c.batch...)
	c.batch = c.batch[:0]
}

// recordPlaced accounts for a placed page and records it for the pass of the level above.
func (c *Checkpoint) recordPlaced(w *PageWrite) {
	if w.Ref.Kind == KindRoot {
		return
	}
	add(&c.segments, uint64(w.Ref.Segment), int64(w.Ref.Blocks))
	c.placed = append(c.placed, w.Ref)
	c.pass.result.added = append(c.pass.result.added, w.Ref)
	n := node{kind: w.Ref.Kind, level: w.Ref.Level}
	n.table, _, _ = parseTable(w.Data[pageHeader:], n.columns())
	n.bits = append([]byte(nil), n.bits...)
	c.m.cache.put(w.Ref, n)
}

// free accounts for a page that the new root does not refer to.
func (c *Checkpoint) free(ref PageRef) {
	add(&c.segments, uint64(ref.Segment), -int64(ref.Blocks))
	c.freed = append(c.freed, ref)
}

func (c *Checkpoint) retire(segment uint64) {
	c.retired = append(c.retired, layout.SegmentID(segment))
}
