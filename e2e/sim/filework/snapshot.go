package filework

import (
	"bytes"
	"strconv"
	"syscall"

	"strake/files"
	"strake/files/node"
	"strake/internal/errs"
)

const maxSnapshots = 6

// snapshot is a snapshot that a node has requested.
type snapshot struct {
	name             string
	since            int64 // when it was requested
	created, removed bool  // created: it is known to have been created; removed: it may have been removed
	seen             map[int][]byte
}

func (p *program) useSnapshots() {
	i := p.Rand.IntN(maxSnapshots)
	switch {
	case i >= len(p.snapshots):
		s := &snapshot{name: "s" + strconv.Itoa(len(p.snapshots)), since: p.tick(), seen: map[int][]byte{}}
		p.snapshots = append(p.snapshots, s)
		s.created = p.cell.CreateSnapshot(Name, s.name) == nil
	case p.Chance(200):
		p.snapshots[i].removed = true
		_ = p.cell.RemoveSnapshot(Name, p.snapshots[i].name) // Finish tries again
	default:
		p.readSnapshot(p.snapshots[i])
	}
}

func (p *program) readSnapshot(s *snapshot) {
	fs, err := p.open(p.cell, s.name, false)
	for name := 0; name < nameCount && err == nil; name++ {
		err = p.readFrozen(fs, s, name)
	}
	if fs != nil {
		_ = fs.Close(background) // it was only read
	}
	// A removed snapshot stays only while its reader keeps its session.
	if err != nil && s.created && !s.removed && (p.Done || err == syscall.ESTALE) {
		p.Fail("F-snapshot: %s cannot be read: %v", s.name, err)
	}
	p.Note("snapshot read", uint64(s.since), uint64(errs.KindOf(err)))
}

func (p *program) readFrozen(fs *node.FS, s *snapshot, name int) error {
	var content []byte
	a, err := fs.Lookup(background, files.RootInode, strconv.Itoa(name))
	if err == nil {
		var h *node.Handle
		if h, err = fs.Open(background, a.Inode, false); err == nil {
			content, err = readAll(h)
			_ = h.Close(background) // it was only read
		}
		if err != nil {
			return err
		}
		p.checkContent("F-snapshot", a.Inode, s.since, content)
		p.Rare("a file read from a snapshot")
	}
	if before, ok := s.seen[name]; ok && !bytes.Equal(before, content) {
		p.Fail("F-snapshot: name %d of %s has changed", name, s.name)
	}
	s.seen[name] = content
	return nil
}
