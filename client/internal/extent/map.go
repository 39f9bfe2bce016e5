package extent

import (
	"strake/internal/layout"
)

// Map is one volume's extent map. It is not safe for concurrent use. The shell holds one lock around each call,
// including Lookup, which records the pages that it used.
type Map struct {
	layers  []*layer // newest first: the active one, then the frozen one of a checkpoint
	applied layout.Seq

	// The base: the newest committed root.
	covers        layout.Seq
	root          PageRef // the root page; its Blocks is 0 if there is no root yet
	loaded        bool    // the root page was read
	extents, live tree
	segments      sorted[change] // live page blocks of each map segment, excluding the root page
	pageBytes     int64          // their total size

	cache      *cache
	checkpoint *Checkpoint    // in progress, or nil
	vacate     sorted[change] // map segments to move all pages out of
	limits     [2]int         // size limits of a leaf and an inner page, in bytes; tests lower them
	pieces     []run          // scratch space for put
	emptyNode  node           // scratch space for the method empty
}

// New returns the map of a volume that was never written.
func New() *Map {
	m := &Map{layers: []*layer{{}}, cache: newCache(), loaded: true, limits: [2]int{leafLimit, innerLimit}}
	m.extents.top.kind, m.live.top.kind = KindExtent, KindLive
	return m
}

// NewAfter returns an empty map whose log continues after a seq.
func NewAfter(seq layout.Seq) *Map {
	m := New()
	m.covers, m.applied = seq, seq
	return m
}

// Open returns the map that root describes. No page is loaded yet; the first call that needs one requests it. The
// caller must next apply the headers after Covers. Errors are of kind Corrupt or Version.
func Open(root Root) (*Map, error) {
	ref, err := decodeRoot(root)
	if err != nil {
		return nil, err
	}
	m := New()
	m.root, m.loaded = ref, false
	m.covers = layout.Seq(ref.First)
	m.applied = m.covers
	return m, nil
}

// Covers is the last seq that the newest committed root holds.
func (m *Map) Covers() layout.Seq { return m.covers }

// Applied is the last seq that the map holds.
func (m *Map) Applied() layout.Seq { return m.applied }

func (m *Map) active() *layer { return m.layers[0] }

// frozen returns the layer that the current checkpoint is writing, or nil.
func (m *Map) frozen() *layer {
	if len(m.layers) > 1 {
		return m.layers[1]
	}
	return nil
}

// Install adds a page that the map requested. It returns a Corrupt or Version error if b is not the page that ref
// identifies. Other shards may still have the correct page.
func (m *Map) Install(ref PageRef, b []byte) error {
	if ref.Kind == KindRoot {
		return m.installRoot(ref, b)
	}
	n, err := decodePage(ref, b)
	if err != nil {
		return err
	}
	m.cache.put(ref, n)
	return nil
}

func (m *Map) installRoot(ref PageRef, b []byte) error {
	if m.loaded || ref != m.root {
		return nil // requested twice, or belongs to an earlier root
	}
	p, err := decodeRootPage(ref, b)
	if err != nil {
		return err
	}
	m.extents.top, m.live.top, m.loaded = p.extents, p.live, true
	for _, r := range p.segments {
		add(&m.segments, r[colID], int64(r[colLive]))
	}
	add(&m.segments, uint64(ref.Segment), 0)
	m.measurePages()
	return nil
}

func (m *Map) measurePages() {
	m.pageBytes = 0
	for p := (position{}); m.segments.at(p) != nil; p = m.segments.next(p) {
		m.pageBytes += m.segments.at(p).n * layout.BlockSize
	}
}

// Evict drops pages, least recently used first, until MemoryBytes is at most limit or no page is left. Call it after an
// operation has succeeded. If it is called between Install and the retry, the retry may miss again.
func (m *Map) Evict(limit int64) (freed int64) {
	over := m.MemoryBytes() - limit
	for freed < over {
		p := m.cache.oldest()
		if p == nil {
			break
		}
		freed += p.bytes()
		m.cache.drop(p.ref)
	}
	return freed
}

// MemoryBytes returns the memory used by the map's pages and recent changes.
func (m *Map) MemoryBytes() int64 {
	n := m.cache.bytes + int64(len(m.extents.top.bits)+len(m.live.top.bits))
	for _, l := range m.layers {
		n += l.memoryBytes()
	}
	return n
}

func (l *layer) memoryBytes() int64 {
	return int64(len(l.runs.chunks))*chunkLen*runBytes +
		int64(len(l.delta.chunks))*chunkLen*changeBytes
}
