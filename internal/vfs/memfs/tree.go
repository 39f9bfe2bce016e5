package memfs

import (
	"path"
	"strings"
	"syscall"
)

// node is a file or a directory of an FS. FS.mu guards it.
type node struct {
	isDir      bool
	entries    map[string]*node // a directory's current entries
	synced     map[string]*node // a directory's durable entries: the worst case after a power cut
	data       content          // a file's content
	mediaFault mediaFault       // the fault to inject into a file's next write
	links      int              // its current number of names
	opens      int              // open handles
}

func newDir() *node {
	return &node{isDir: true, entries: map[string]*node{}, synced: map[string]*node{}}
}

// find returns the node at a clean path.
func (m *FS) find(name string) (*node, error) {
	n := m.root
	if name == "." {
		return n, nil
	}
	for elem := range strings.SplitSeq(name, "/") {
		if !n.isDir {
			return nil, syscall.ENOTDIR
		}
		n = n.entries[elem]
		if n == nil {
			return nil, syscall.ENOENT
		}
	}
	return n, nil
}

func (m *FS) findDir(name string) (*node, error) {
	n, err := m.find(name)
	if err == nil && !n.isDir {
		err = syscall.ENOTDIR
	}
	return n, err
}

func (m *FS) findFile(name string) (*node, error) {
	n, err := m.find(name)
	if err == nil && n.isDir {
		err = syscall.EISDIR
	}
	return n, err
}

// slot returns the directory of a clean path, its last element, and what is there
// now (nil for nothing). The root has no slot.
func (m *FS) slot(name string) (slot, *node, error) {
	if name == "." {
		return slot{}, nil, syscall.EBUSY
	}
	dir, err := m.findDir(path.Dir(name))
	if err != nil {
		return slot{}, nil, err
	}
	base := path.Base(name)
	return slot{dir, base}, dir.entries[base], nil
}

// create creates an empty file in a free slot.
func (m *FS) create(at slot) *node {
	n := &node{}
	m.enter(dirChange{sets: []setting{{at, n}}, nodes: []*node{n}})
	return n
}

// ensure returns the file at a clean path, and creates it if it does not exist.
func (m *FS) ensure(name string) (*node, error) {
	at, n, err := m.slot(name)
	switch {
	case err != nil:
		return nil, err
	case n == nil:
		return m.create(at), nil
	case n.isDir:
		return nil, syscall.EISDIR
	}
	return n, nil
}

// mkdirs creates a directory and its parents, each as a separate change.
func (m *FS) mkdirs(name string) error {
	dir := m.root
	if name == "." {
		return nil
	}
	for elem := range strings.SplitSeq(name, "/") {
		next := dir.entries[elem]
		if next == nil {
			next = newDir()
			m.enter(dirChange{sets: []setting{{slot{dir, elem}, next}}, nodes: []*node{next}})
		}
		if !next.isDir {
			return syscall.ENOTDIR
		}
		dir = next
	}
	return nil
}

func (m *FS) remove(name string) error {
	at, n, err := m.slot(name)
	switch {
	case err != nil:
		return err
	case n == nil:
		return syscall.ENOENT
	case n.isDir && len(n.entries) > 0:
		return syscall.ENOTEMPTY
	}
	c := dirChange{sets: []setting{{at, nil}}, nodes: []*node{n}}
	if n.isDir {
		c.needs = []claim{inside(n)} // its entries must be gone first
	}
	m.enter(c)
	return nil
}

func (m *FS) link(from, to string) error {
	n, err := m.find(from)
	if err != nil {
		return err
	}
	at, taken, err := m.slot(to)
	switch {
	case err != nil:
		return err
	case taken != nil:
		return syscall.EEXIST
	case n.isDir:
		return syscall.EPERM
	}
	m.enter(dirChange{sets: []setting{{at, n}}, nodes: []*node{n}, needs: m.parentClaims(from, to)})
	return nil
}

// parentClaims returns claims on the names of all directories above the clean path to. A file that arrives
// from another directory depends on them, or a power cut could remove its last name. Within one directory
// there are no such dependencies.
func (m *FS) parentClaims(from, to string) []claim {
	if path.Dir(from) == path.Dir(to) {
		return nil
	}
	var out []claim
	for dir := path.Dir(to); dir != "."; dir = path.Dir(dir) {
		if n, err := m.find(dir); err == nil {
			out = append(out, named(n))
		}
	}
	return out
}

func (m *FS) rename(from, to string) error {
	n, err := m.findFile(from)
	if err != nil {
		return err
	}
	a, _, err := m.slot(from)
	if err != nil {
		return err
	}
	b, old, err := m.slot(to)
	switch {
	case err != nil:
		return err
	case old == n: // two names of one file: POSIX does nothing
		return nil
	case old != nil && old.isDir:
		return syscall.EISDIR
	}
	c := dirChange{sets: []setting{{a, nil}, {b, n}}, nodes: []*node{n}, needs: m.parentClaims(from, to)}
	if old != nil {
		c.nodes = append(c.nodes, old)
	}
	m.enter(c)
	return nil
}
