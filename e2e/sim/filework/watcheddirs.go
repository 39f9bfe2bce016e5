package filework

import (
	"strconv"
	"syscall"
	"time"

	"strake/files"
	"strake/files/node"
	"strake/proto/filespb"
)

// This file tests the nodes' caches of names (F-cached in doc.go). The rest of the workload changes its
// names too often for a node to cache them. So the nodes also poll directories in which the owner of a
// symbolic link changes, and then one name appears, each once.

const (
	watchedParentName, newEntryName = "notices", "posted"
	linkName, newOwner              = "link", 1
	// polledDirs is how many of the newest watched directories the nodes poll.
	polledDirs = 2
)

// watchedDir is a directory in which a name will appear.
type watchedDir struct {
	dir files.Inode
	// known says that the name's creation has returned, or that a lookup has found it.
	known bool
	// ownerKnown says the same of the link's new owner.
	ownerKnown bool
}

// changeWatchedDirs ignores errors, which are expected under faults.
func (p *program) changeWatchedDirs() {
	for p.pause(5 * time.Second); !p.Resting; p.pause(10 * time.Second) {
		_, _ = p.fs.Mkdir(background, files.RootInode, watchedParentName, 0o755, node.Creator{})
		parent, err := p.fs.Lookup(background, files.RootInode, watchedParentName)
		if err != nil {
			continue
		}
		dir, err := p.fs.Mkdir(background, parent.Inode, strconv.FormatInt(p.tick(), 10), 0o755, node.Creator{})
		if err != nil {
			continue
		}
		link, err := p.fs.Symlink(background, dir.Inode, linkName, "target", node.Creator{})
		if err != nil {
			continue
		}
		n := &watchedDir{dir: dir.Inode}
		p.watchedDirs = append(p.watchedDirs, n)
		p.pause(2 * time.Second)
		_, err = p.fs.SetAttr(background, &filespb.SetAttr{Inode: uint64(link.Inode), Uid: new(uint32(newOwner))})
		n.ownerKnown = n.ownerKnown || err == nil
		p.pause(2 * time.Second)
		_, err = p.fs.Mkdir(background, n.dir, newEntryName, 0o755, node.Creator{})
		n.known = n.known || err == nil
	}
}

func (p *program) pollWatchedDirs() {
	for ; !p.Resting; p.pause(400 * time.Millisecond) {
		for _, n := range p.watchedDirs[max(0, len(p.watchedDirs)-polledDirs):] {
			p.pollLink(n)
			wasKnown, began := n.known, p.Now
			_, err := p.fs.Lookup(background, n.dir, newEntryName)
			n.known = n.known || err == nil
			if err == syscall.ENOENT && wasKnown {
				p.Fail("F-cached: a lookup misses a name in directory %d that was known before it began", n.dir)
			}
			if err == syscall.ENOENT && p.Now == began {
				p.Rare("a missing name answered from a node's cache")
			}
		}
	}
}

func (p *program) pollLink(n *watchedDir) {
	wasKnown := n.ownerKnown
	link, err := p.fs.Lookup(background, n.dir, linkName)
	if err != nil {
		return
	}
	n.ownerKnown = n.ownerKnown || link.UID == newOwner
	if wasKnown && link.UID != newOwner {
		p.Fail("F-cached: a lookup in directory %d misses a change of owner that was known before it began", n.dir)
	}
}
