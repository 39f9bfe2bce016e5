package memfs

import (
	"bytes"
	"io"
	"maps"
	"slices"
)

const (
	pageSize   = 4096
	sectorSize = 512 // the unit that a disk writes atomically
)

type page [pageSize]byte

// zeros is shared by all pages that were written with only zeros, such as those of a new log. It is never
// modified.
var zeros = new(page)

// content is a file's bytes: what is there now, and how to get back to what was
// last synced. Pages that are all zeros need not exist.
//
// A page that is not in undo is never changed, only replaced, so it may be
// shared with another content. Bytes of a page beyond size are zero.
type content struct {
	size    int64
	pages   map[int64]*page
	undo    map[int64]*page // for each page changed since the last sync: its synced version, or nil for a hole
	stale   map[int64]*page // like undo, for pages that a failed sync left clean
	synced  int64           // the synced size
	pending []change        // since the last sync, oldest first
}

// change is one un-synced call.
type change struct {
	kind changeKind
	off  int64
	n    int64  // the length; 0 for a truncation, where off is the new size
	data []byte // the bytes of a write
}

type changeKind uint8

const (
	changeWrite changeKind = iota
	changeTruncate
	changePunch
)

// own returns page i for modification, and saves its synced state.
func (c *content) own(i int64) *page {
	old := c.pages[i]
	if _, changed := c.undo[i]; changed && old != nil && old != zeros {
		return old
	}
	if old == nil || old == zeros {
		return c.replace(i, new(page))
	}
	return c.replace(i, newPage(old[:]))
}

// newPage returns a page with the given bytes. Unlike new, it does not zero the memory first.
func newPage(b []byte) *page { return (*page)(slices.Clone(b[:pageSize])) }

// replace sets page i to p, and saves the old page's synced state.
func (c *content) replace(i int64, p *page) *page {
	c.remember(i)
	if c.pages == nil {
		c.pages = map[int64]*page{}
	}
	c.pages[i] = p
	return p
}

func (c *content) remember(i int64) {
	if _, changed := c.undo[i]; changed {
		return
	}
	if c.undo == nil {
		c.undo = map[int64]*page{}
	}
	c.undo[i] = c.pages[i]
	if old, stale := c.stale[i]; stale { // dirty again, so the next sync writes it
		c.undo[i] = old
		delete(c.stale, i)
	}
}

// fit returns how many of n bytes at off can be written with at most free new pages.
func (c *content) fit(off, n, free int64) int64 {
	for i := off / pageSize; i*pageSize < off+n; i++ {
		if c.pages[i] != nil {
			continue
		}
		if free == 0 {
			return max(0, i*pageSize-off)
		}
		free--
	}
	return n
}

func (c *content) write(p []byte, off int64) {
	c.size = max(c.size, off+int64(len(p)))
	for len(p) > 0 {
		i, at, n := off/pageSize, off%pageSize, min(len(p), pageSize-int(off%pageSize))
		_, changed := c.undo[i]
		switch whole := n == pageSize; {
		case whole && bytes.Equal(p[:n], zeros[:]):
			c.replace(i, zeros)
		case whole && !changed:
			c.replace(i, newPage(p))
		default:
			copy(c.own(i)[at:], p)
		}
		p, off = p[n:], off+int64(n)
	}
}

func (c *content) read(p []byte, off int64) (int, error) {
	n := int(min(int64(len(p)), max(0, c.size-off)))
	for done := 0; done < n; {
		at := off + int64(done)
		dst := p[done:min(n, done+pageSize-int(at%pageSize))]
		if pg := c.pages[at/pageSize]; pg != nil {
			copy(dst, pg[at%pageSize:])
		} else {
			clear(dst)
		}
		done += len(dst)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (c *content) truncate(size int64) {
	if size < c.size {
		c.punch(size, c.size-size)
	}
	c.size = size
}

// punch zeroes a range within the size and drops the pages that it covers.
func (c *content) punch(off, n int64) {
	if off >= c.size {
		return
	}
	end := off + min(n, c.size-off)
	first, last := off/pageSize, (end-1)/pageSize
	if last-first < int64(len(c.pages)+len(c.stale)) {
		for i := first; i <= last; i++ {
			c.zero(i, off, end)
		}
		return
	}
	for _, pages := range []map[int64]*page{c.pages, c.stale} { // the range is mostly holes
		for i := range pages {
			if first <= i && i <= last {
				c.zero(i, off, end)
			}
		}
	}
}

// zero clears the part of page i that lies in [off, end), and drops the page if that is all of it.
func (c *content) zero(i, off, end int64) {
	if c.pages[i] == nil {
		if _, stale := c.stale[i]; stale {
			c.remember(i)
		}
		return
	}
	start := i * pageSize
	from, to := max(off, start), min(end, start+pageSize)
	if from == start && (to == start+pageSize || to == c.size) {
		c.remember(i)
		delete(c.pages, i)
		return
	}
	clear(c.own(i)[from-start : to-start])
}

// apply replays a change.
func (c *content) apply(ch change) {
	switch ch.kind {
	case changeWrite:
		c.write(ch.data, ch.off)
	case changeTruncate:
		c.truncate(ch.off)
	case changePunch:
		c.punch(ch.off, ch.n)
	}
}

// settle marks the current content as synced, except for stale pages.
func (c *content) settle() {
	c.undo, c.pending, c.synced = nil, nil, c.size
}

// failSync models a failed sync on Linux. The dirty pages are marked clean. They can still be read, but no later
// sync writes them unless they change again, and a power cut loses them.
func (c *content) failSync() {
	if c.stale == nil {
		c.stale = map[int64]*page{}
	}
	maps.Copy(c.stale, c.undo) // a page is in one of them at most
	c.undo, c.pending = nil, nil
}

// durable returns the content as of the last sync. It shares pages.
func (c *content) durable() *content {
	d := &content{size: c.synced, synced: c.synced, pages: maps.Clone(c.pages)}
	if d.pages == nil {
		d.pages = map[int64]*page{}
	}
	for _, older := range []map[int64]*page{c.undo, c.stale} {
		for i, p := range older {
			if p == nil {
				delete(d.pages, i)
				continue
			}
			d.pages[i] = p
		}
	}
	return d
}
