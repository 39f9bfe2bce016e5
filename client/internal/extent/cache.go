package extent

import "strake/internal/layout"

// cache holds the loaded pages in an LRU list. Pages are immutable and never dirty, so any of them can be evicted at
// any time.
type cache struct {
	pages map[pageKey]*page
	ring  page // ring.next is the most recently used page, ring.prev the least
	bytes int64
}

// pageKey is the location of a page. No two pages ever have the same location.
type pageKey struct {
	segment layout.SegmentID
	offset  layout.ShardOffset
	index   uint32
}

func (r PageRef) key() pageKey { return pageKey{r.Segment, r.Offset, r.Index} }

type page struct {
	ref        PageRef
	node       node
	prev, next *page
}

// pageOverhead is the memory that a page uses in addition to its rows: the struct, its share of the Go map, and the
// allocator's rounding.
const pageOverhead = 448

func (p *page) bytes() int64 { return int64(cap(p.node.bits)) + pageOverhead }

func newCache() *cache {
	c := &cache{pages: map[pageKey]*page{}}
	c.ring.prev, c.ring.next = &c.ring, &c.ring
	return c
}

// get returns a page's node and marks the page as used. It returns nil if the page is not loaded.
func (c *cache) get(ref PageRef) *node {
	p := c.pages[ref.key()]
	if p == nil || p.ref != ref {
		return nil
	}
	p.unlink()
	c.link(p)
	return &p.node
}

func (c *cache) put(ref PageRef, n node) {
	c.drop(ref)
	p := &page{ref: ref, node: n}
	c.pages[ref.key()] = p
	c.link(p)
	c.bytes += p.bytes()
}

// drop removes the page at ref's location, if there is one.
func (c *cache) drop(ref PageRef) {
	if p := c.pages[ref.key()]; p != nil {
		p.unlink()
		delete(c.pages, ref.key())
		c.bytes -= p.bytes()
	}
}

// oldest returns the least recently used page, or nil if the cache is empty.
func (c *cache) oldest() *page {
	if c.ring.prev == &c.ring {
		return nil
	}
	return c.ring.prev
}

func (c *cache) link(p *page) {
	p.prev, p.next = &c.ring, c.ring.next
	p.next.prev, c.ring.next = p, p
}

func (p *page) unlink() { p.prev.next, p.next.prev = p.next, p.prev }
