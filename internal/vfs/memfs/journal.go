package memfs

import "slices"

// slot identifies a directory entry.
type slot struct {
	dir  *node
	name string
}

// setting puts a node, or nothing, into a slot.
type setting struct {
	slot
	to *node
}

// dirChange is one directory operation. A power cut keeps it whole or drops it.
//
// Unsynced changes survive independently, with three exceptions. A change depends on the earlier ones that touch
// the same slot or the same node, so a file that always had a name keeps one. The removal of a directory depends
// on all changes within it. A name that came from another directory depends on the directories above it.
//
// This is weaker than what journaling file systems guarantee, and no weaker than SyncDir's contract. Code
// that survives a power cut on memfs therefore also survives one on those file systems.
type dirChange struct {
	sets  []setting
	nodes []*node // the nodes whose names change
	needs []claim // dependencies in addition to those implied by sets and nodes
}

// claim is a resource through which one change may depend on another.
type claim struct {
	node *node
	name string
	what claimKind
}

type claimKind uint8

const (
	claimSlot   claimKind = iota // the slot name of directory node
	claimNamed                   // a name of node
	claimInside                  // any slot of directory node
)

func named(n *node) claim    { return claim{node: n, what: claimNamed} }
func inside(dir *node) claim { return claim{node: dir, what: claimInside} }

// provides lists the claims through which later changes may depend on this one.
func (c *dirChange) provides() []claim {
	var out []claim
	for _, s := range c.sets {
		out = append(out, claim{s.dir, s.name, claimSlot}, inside(s.dir))
	}
	for _, n := range c.nodes {
		out = append(out, named(n))
	}
	return out
}

// wants lists the claims through which this change depends on earlier ones.
func (c *dirChange) wants() []claim {
	out := slices.Clone(c.needs)
	for _, s := range c.sets {
		out = append(out, claim{s.dir, s.name, claimSlot})
	}
	for _, n := range c.nodes {
		out = append(out, named(n))
	}
	return out
}

// enter applies a change. It becomes durable with the next syncDir of a directory that it touches.
func (m *FS) enter(c dirChange) {
	for _, s := range c.sets { // first, so that a moved file is never without a name
		if s.to != nil {
			s.to.links++
		}
	}
	for _, s := range c.sets {
		old := s.dir.entries[s.name]
		s.apply(s.dir.entries)
		if old != nil {
			old.links--
			m.release(old)
		}
	}
	m.journal = append(m.journal, c)
}

// syncDir makes the changes that touch dir durable, along with their dependencies.
func (m *FS) syncDir(dir *node) {
	wanted := map[claim]bool{inside(dir): true}
	chosen := make([]bool, len(m.journal))
	for i := len(m.journal) - 1; i >= 0; i-- {
		c := &m.journal[i]
		if !slices.ContainsFunc(c.provides(), func(cl claim) bool { return wanted[cl] }) {
			continue
		}
		chosen[i] = true
		for _, cl := range c.wants() {
			wanted[cl] = true
		}
	}
	var rest []dirChange
	for i, c := range m.journal {
		if !chosen[i] {
			rest = append(rest, c)
			continue
		}
		for _, s := range c.sets {
			s.apply(s.dir.synced)
		}
	}
	m.journal = rest
}

func (s setting) apply(entries map[string]*node) {
	if s.to == nil {
		delete(entries, s.name)
		return
	}
	entries[s.name] = s.to
}
