package extent

import "math"

// tree is one of the map's two trees, extents or live blocks. Its top node is part of the root page. The key space [0,
// 2^64) is divided into parts: a page holds the keys from its First up to the next page's. Keys before a node's first
// row belong to no page and have no entries.
type tree struct {
	top node
}

// part is the key range that a page covers, [lo, hi). node is nil while the page is not loaded. ref is zero
// for a top node and for a range that has no page.
type part struct {
	node       *node
	ref        PageRef
	lo, hi, up uint64 // up: where the parent's part ends
}

func (p part) missing() bool { return p.node == nil }

const keyEnd = math.MaxUint64

// find descends to the page of the given level that key belongs to. If a page on the path is not loaded, find returns
// that page's part.
func (m *Map) find(t *tree, key uint64, level uint8) part {
	p := part{node: &t.top, hi: keyEnd, up: keyEnd}
	if !m.loaded {
		return part{ref: m.root, hi: keyEnd, up: keyEnd}
	}
	if level > t.top.level {
		return part{node: m.empty(t.top.kind, level), hi: keyEnd, up: keyEnd}
	}
	for p.node.level > level {
		n := p.node
		p.up = p.hi
		i := n.search(key)
		if i+1 < n.rows {
			p.hi = min(p.hi, n.get(i+1, colFirst))
		}
		if i < 0 {
			return part{node: m.empty(t.top.kind, level), lo: p.lo, hi: p.hi, up: p.up}
		}
		p.ref = n.child(i)
		p.lo = max(p.lo, p.ref.First)
		p.node = m.cache.get(p.ref)
		if p.node == nil {
			return p
		}
	}
	return p
}

// empty is a page without rows, for a part of the key space without a page.
func (m *Map) empty(kind Kind, level uint8) *node {
	m.emptyNode = node{kind: kind, level: level}
	return &m.emptyNode
}
