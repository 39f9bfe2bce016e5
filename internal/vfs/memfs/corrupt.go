package memfs

import "syscall"

// mediaFault is a silent media fault that affects a file's next write.
type mediaFault struct {
	kind faultKind
	off  int64 // with faultMisdirect: where the bytes go
}

type faultKind uint8

const (
	faultNone faultKind = iota
	faultLose
	faultMisdirect
)

// FlipBit flips one bit (0 to 7) of the byte at off, to model media corruption. It affects both the current
// content and what survives a power cut. It fails with EINVAL past the end.
func (m *FS) FlipBit(path string, off int64, bit uint) error {
	return m.onFile("flip", path, func(n *node) error {
		if off < 0 || off >= n.data.size || bit > 7 {
			return syscall.EINVAL
		}
		before := len(n.data.pages)
		n.data.flip(off, 1<<bit)
		m.used += int64(len(n.data.pages) - before)
		return nil
	})
}

// LoseNextWrite makes the next WriteAt or WritevAt on the file succeed without
// storing a byte; the file still grows, with zeros.
func (m *FS) LoseNextWrite(path string) error {
	return m.onFile("lose", path, func(n *node) error {
		n.mediaFault = mediaFault{kind: faultLose}
		return nil
	})
}

// MisdirectNextWrite makes the next WriteAt or WritevAt on the file store its bytes at off. The intended range
// keeps its old content.
func (m *FS) MisdirectNextWrite(path string, off int64) error {
	return m.onFile("misdirect", path, func(n *node) error {
		n.mediaFault = mediaFault{kind: faultMisdirect, off: off}
		return checkRange(off, 0)
	})
}

func (m *FS) onFile(op, path string, do func(n *node) error) error {
	return m.at(op, path, func(clean string) error {
		n, err := m.findFile(clean)
		if err != nil {
			return err
		}
		return do(n)
	})
}

// write stores p at off, or applies the pending fault. It retains p.
func (n *node) write(p []byte, off int64) {
	t := n.mediaFault
	n.mediaFault = mediaFault{}
	if t.kind == faultNone {
		n.data.log(change{kind: changeWrite, off: off, n: int64(len(p)), data: p})
		return
	}
	old := make([]byte, len(p))
	_, _ = n.data.read(old, off) // io.EOF: the rest is zeros
	n.data.log(change{kind: changeWrite, off: off, n: int64(len(p)), data: old})
	if t.kind == faultMisdirect {
		n.data.log(change{kind: changeWrite, off: t.off, n: int64(len(p)), data: p})
	}
}

// log applies a change and records it until the next sync.
func (c *content) log(ch change) {
	c.apply(ch)
	c.pending = append(c.pending, ch)
}

// flip flips bits in the current page, and in its synced version if there is one.
func (c *content) flip(off int64, mask byte) {
	i, at := off/pageSize, off%pageSize
	old, changed := c.undo[i]
	if changed && old != nil && off < c.synced {
		corrupted := *old
		corrupted[at] ^= mask
		c.undo[i] = &corrupted
	}
	corrupted := new(page)
	if p := c.pages[i]; p != nil {
		*corrupted = *p
	}
	corrupted[at] ^= mask
	if c.pages == nil {
		c.pages = map[int64]*page{}
	}
	c.pages[i] = corrupted
}
