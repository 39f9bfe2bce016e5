package volmap

import (
	"strake/client/internal/extent"
	"strake/client/internal/writer/write"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/proto/stripe"
)

// Guarded is the writer's access to its Map. All other methods must be called between Lock
// and Unlock.
type Guarded struct{ m *Map }

// Guarded returns the writer's access to a Map that was loaded by LoadForWriting.
func (m *Map) Guarded() Guarded { return Guarded{m} }

// Lock takes the Map's mutex.
func (g Guarded) Lock() { g.m.mu.Lock() }

// Unlock releases the Map's mutex.
func (g Guarded) Unlock() { g.m.mu.Unlock() }

// Dirty returns how much has changed since the last map checkpoint.
func (g Guarded) Dirty() extent.Dirty { return g.m.tree.Dirty() }

// Covers returns the last seq that the newest root covers.
func (g Guarded) Covers() layout.Seq { return g.m.tree.Covers() }

// Evict brings the cell's maps under their memory limit.
func (g Guarded) Evict() { g.m.evict() }

// Fail makes all further lookups return err.
func (g Guarded) Fail(err error) { g.m.err = err }

// Add records a write that the write core has accepted, and takes over a reference to its
// buffer. Reads see the write from now on. A relocation does not enter the overlay, because
// it changes no content.
func (g Guarded) Add(w Payload) {
	m := g.m
	var p *Payload
	if n := len(m.free) - 1; n >= 0 {
		p, m.free = m.free[n], m.free[:n]
	} else {
		p = new(Payload)
	}
	*p = w
	p.uncut = p.Range.Count
	if p.Buf != nil {
		p.unflushed = layout.BlockCount(p.Range.Count)
	}
	m.payloads[p.ID] = p
	if p.Sums == nil {
		m.overlay.writes.Push(p)
	}
}

// Payload returns a write that is not done or not flushed.
func (g Guarded) Payload(id write.WriteID) *Payload { return g.m.payloads[id] }

// Cut moves the blocks of a new stripe from the overlay into the tree.
func (g Guarded) Cut(s *write.Stripe) error {
	m := g.m
	m.stripes.push(s)
	if s.Header.Flags&stripe.Relocation == 0 {
		m.overlay.applied(s)
	} else {
		for _, piece := range s.Pieces {
			m.payloads[piece.Write].uncut -= uint32(piece.Blocks)
		}
	}
	return m.tree.Apply(s.Header)
}

// Moved points the tree at the new copy of a stripe.
func (g Guarded) Moved(s *write.Stripe) error {
	return g.m.tree.Moved(g.m.stripes.replace(s).Header, s.Header)
}

// Flushed releases the payloads of the stripes up to seq, and passes each stripe to free.
// Reads fetch their blocks from the chunk servers from now on.
func (g Guarded) Flushed(seq layout.Seq, free func(*write.Stripe)) {
	m := g.m
	for s := m.stripes.popUpTo(seq); s != nil; s = m.stripes.popUpTo(seq) {
		for _, piece := range s.Pieces {
			p := m.payloads[piece.Write]
			p.unflushed -= piece.Blocks
			m.releaseIfDone(p)
		}
		free(s)
	}
}

// Done records that a write has completed or failed. If it failed, its blocks that are already in a stripe
// stay in the log, and the others are dropped.
func (g Guarded) Done(p *Payload, failed bool) {
	p.Waiter, p.done = nil, true
	if failed {
		if p.Range.Kind == stripe.Write {
			p.unflushed -= layout.BlockCount(p.uncut)
		}
		p.uncut = 0
		g.m.overlay.drop(p)
	}
	g.m.releaseIfDone(p)
}

func (m *Map) releaseIfDone(p *Payload) {
	if !p.done || p.unflushed > 0 {
		return
	}
	delete(m.payloads, p.ID)
	if p.Buf != nil {
		p.Buf.Release()
	}
	*p = Payload{}
	m.free = append(m.free, p)
}

// StillLive returns the parts of an extent that the tree still maps to its place, or the pages
// to load first. Pending writes do not matter, because a relocation gets its seq before them.
func (g Guarded) StillLive(e extent.Extent) (live []layout.Range, need []extent.PageRef) {
	if plantedbug.Is(plantedbug.RelocationBlind) {
		return []layout.Range{e.Range}, nil
	}
	current, need := g.m.tree.Current(e, nil)
	if len(need) > 0 {
		return nil, need
	}
	for _, c := range current {
		live = append(live, c.Range)
	}
	return live, nil
}
