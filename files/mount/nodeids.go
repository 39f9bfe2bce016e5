package mount

import (
	"slices"
	"sync"
	"syscall"

	"strake/files"
	"strake/files/node"
)

// This file translates between inodes and the node IDs by which the kernel names them.

// topID is the node ID of a mount's top directory.
const topID = 1

// firstAlias is above every inode number.
const firstAlias = 1 << 63

// nodeIDs chooses the numbers by which the kernel names inodes. It is safe for concurrent use.
//
// A node ID is the inode number, with two exceptions. The kernel calls the top directory 1, even if
// that is a subdirectory of the file system. And if another node has moved a directory that the
// kernel holds to another parent, the directory gets an alias there. The kernel then has two
// directories, and never has to move one during a lookup, which can fail (one-parent in package coherence).
// Both reach the same inode, and stat shows its number for both.
type nodeIDs struct {
	Top files.Inode // the directory that is mounted

	mu      sync.Mutex // guards all below
	aliases uint64     // the next alias, less firstAlias; each process of a mount starts a range of its own
	byID    map[uint64]*heldDirectory
	byInode map[files.Inode][]*heldDirectory
	byPlace map[nodePlace]*heldDirectory
}

// nodePlace is a name in a directory, which is identified by its node ID.
type nodePlace struct {
	Parent uint64
	Name   string
}

// placeAt returns a nodePlace.
func placeAt(parent uint64, name string) nodePlace { return nodePlace{parent, name} }

// heldDirectory is a directory that the kernel holds.
type heldDirectory struct {
	id      uint64
	inode   files.Inode
	place   nodePlace // its parent and name in the kernel's cache
	lookups uint64    // the replies that gave the kernel this ID, less those that it has forgotten
}

// newNodeIDs returns the table of a mount. aliases is the number of aliases that earlier processes may have used.
func newNodeIDs(top files.Inode, aliases uint64) *nodeIDs {
	return &nodeIDs{
		Top:     top,
		aliases: aliases,
		byID:    map[uint64]*heldDirectory{},
		byInode: map[files.Inode][]*heldDirectory{},
		byPlace: map[nodePlace]*heldDirectory{},
	}
}

// Inode returns the inode that a request names.
func (n *nodeIDs) Inode(id uint64) files.Inode {
	if id == topID {
		return n.Top
	}
	if id < firstAlias {
		return files.Inode(id)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if d := n.byID[id]; d != nil {
		return d.inode
	}
	return 0
}

// All returns the node IDs under which the kernel may hold an inode.
func (n *nodeIDs) All(inode files.Inode) []uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	ids := []uint64{uint64(inode)}
	if inode == n.Top && inode != topID {
		ids = append(ids, topID)
	}
	for _, d := range n.byInode[inode] {
		if d.id >= firstAlias {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// Found returns the node ID for a reply that finds or creates a name.
func (n *nodeIDs) Found(at nodePlace, a node.Attr) uint64 {
	n.mu.Lock()
	defer n.mu.Unlock()
	if a.Mode&syscall.S_IFMT != syscall.S_IFDIR {
		delete(n.byPlace, at) // A rename of this name moves no directory.
		return uint64(a.Inode)
	}
	d := n.heldIn(at, a.Inode)
	if d == nil {
		d = n.add(a.Inode)
	}
	d.lookups++
	n.move(d, at)
	return d.id
}

// heldIn returns a directory that the kernel has under the parent of a place, or nil. It prefers
// the one with that name, because the kernel drops a name whose node ID changes. The caller holds
// mu.
func (n *nodeIDs) heldIn(at nodePlace, inode files.Inode) *heldDirectory {
	if d := n.byPlace[at]; d != nil && d.inode == inode {
		return d
	}
	for _, d := range n.byInode[inode] {
		if d.place.Parent == at.Parent {
			return d
		}
	}
	return nil
}

// add gives a directory a node ID that the kernel does not hold. The caller holds mu.
func (n *nodeIDs) add(inode files.Inode) *heldDirectory {
	d := &heldDirectory{id: uint64(inode), inode: inode}
	if n.byID[d.id] != nil {
		d.id = firstAlias + n.aliases
		n.aliases++
	}
	n.byID[d.id] = d
	n.byInode[inode] = append(n.byInode[inode], d)
	return d
}

// move records where the kernel has a directory. The caller holds mu.
func (n *nodeIDs) move(d *heldDirectory, to nodePlace) {
	n.leave(d)
	d.place = to
	n.byPlace[to] = d
}

func (n *nodeIDs) leave(d *heldDirectory) {
	if n.byPlace[d.place] == d {
		delete(n.byPlace, d.place)
	}
}

// Renamed records a rename by this mount, after which the kernel moves its cached entry.
func (n *nodeIDs) Renamed(from, to nodePlace) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if d := n.byPlace[from]; d != nil {
		n.move(d, to)
	}
}

// Forget records that the kernel has dropped the given number of lookups of a node ID.
func (n *nodeIDs) Forget(id, lookups uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	d := n.byID[id]
	if d == nil {
		return
	}
	d.lookups -= min(d.lookups, lookups)
	if d.lookups > 0 {
		return
	}
	n.leave(d)
	delete(n.byID, id)
	n.byInode[d.inode] = slices.DeleteFunc(n.byInode[d.inode], func(other *heldDirectory) bool { return other == d })
	if len(n.byInode[d.inode]) == 0 {
		delete(n.byInode, d.inode)
	}
}

// savedNodeIDs is a directory that the kernel holds. It is part of the format of a suspended mount.
type savedNodeIDs struct {
	ID, Parent, Lookups uint64
	Inode               files.Inode
	Name                string
	HasPlace            bool
}

// Describe returns what the next process of the mount needs.
func (n *nodeIDs) Describe() (list []savedNodeIDs) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, d := range n.byID {
		list = append(list, savedNodeIDs{d.id, d.place.Parent, d.lookups, d.inode, d.place.Name, n.byPlace[d.place] == d})
	}
	return list
}

// Resume restores the state that Describe has returned. It must precede any other call.
func (n *nodeIDs) Resume(list []savedNodeIDs) {
	for _, s := range list {
		d := &heldDirectory{id: s.ID, inode: s.Inode, place: nodePlace{s.Parent, s.Name}, lookups: s.Lookups}
		n.byID[d.id] = d
		n.byInode[d.inode] = append(n.byInode[d.inode], d)
		if s.HasPlace {
			n.byPlace[d.place] = d
		}
	}
}
