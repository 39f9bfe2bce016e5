package memfs

import (
	"bytes"
	"os"
	"path"
	"syscall"

	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
)

// file is a handle on a node.
type file struct {
	m        *FS
	n        *node
	name     string
	readOnly bool
	closed   bool // guarded by m.mu
}

// at runs do under the lock, unless the handle or the device is gone.
func (f *file) at(op string, do func(c *content) error) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	var err error
	switch {
	case f.closed:
		err = os.ErrClosed
	case f.m.cut:
		err = faultfs.ErrPowerCut
	default:
		err = do(&f.n.data)
	}
	if err != nil {
		return vfs.PathError(op, f.name, err)
	}
	return nil
}

// change is like at, for calls that modify the file. It also updates the count of used pages.
func (f *file) change(op string, do func(c *content) error) error {
	return f.at(op, func(c *content) error {
		if f.readOnly {
			return syscall.EBADF
		}
		before := len(c.pages)
		err := do(c)
		f.m.used += int64(len(c.pages) - before)
		return err
	})
}

// ReadAt implements vfs.File.
func (f *file) ReadAt(p []byte, off int64) (n int, err error) {
	var end error // io.EOF, which must not be wrapped
	err = f.at("read", func(c *content) error {
		if off < 0 {
			return syscall.EINVAL
		}
		n, end = c.read(p, off)
		return nil
	})
	if err != nil {
		return 0, err
	}
	return n, end
}

// WriteAt implements vfs.File. Without space for all of p it writes what fits.
func (f *file) WriteAt(p []byte, off int64) (n int, err error) {
	err = f.change("write", func(c *content) error {
		if off < 0 {
			return syscall.EINVAL
		}
		n = int(c.fit(off, int64(len(p)), f.m.free()))
		if n > 0 {
			f.n.write(f.m.copyOf(p[:n]), off)
		}
		if n < len(p) {
			return syscall.ENOSPC
		}
		return nil
	})
	return n, err
}

// ReadDirect implements vfs.File.
func (f *file) ReadDirect(p []byte, off int64) (int, error) { return f.ReadAt(p, off) }

// ReadvAt implements vfs.File.
func (f *file) ReadvAt(bufs [][]byte, off int64) (int, error) {
	total := 0
	for i, p := range bufs {
		if len(p) == 0 && i > 0 {
			continue
		}
		n, err := f.ReadAt(p, off+int64(total))
		total += n
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// WritevAt implements vfs.File. A power cut treats it as one write.
func (f *file) WritevAt(bufs [][]byte, off int64) (int, error) {
	return f.WriteAt(bytes.Join(bufs, nil), off)
}

// WriteDirect implements vfs.File.
func (f *file) WriteDirect(p []byte, off int64, durable bool) (int, error) {
	n, err := f.WriteAt(p, off)
	if err == nil && durable {
		err = f.Sync()
	}
	return n, err
}

// Sector implements vfs.File. Writes tear at these boundaries.
func (f *file) Sector() int64 { return sectorSize }

// Sync implements vfs.File.
func (f *file) Sync() error {
	return f.at("sync", func(c *content) error {
		f.m.reuse(c.pending)
		c.settle()
		return nil
	})
}

// FailSync applies the effect of a failed sync to the unsynced content. faultfs.Fault calls it.
func (f *file) FailSync() {
	_ = f.at("sync", func(c *content) error {
		c.failSync()
		return nil
	})
}

// StartWriteback implements vfs.File. It does nothing, which its contract allows.
func (f *file) StartWriteback(off, n int64) error {
	return f.at("writeback", func(*content) error { return checkRange(off, n) })
}

// Truncate implements vfs.File.
func (f *file) Truncate(size int64) error {
	return f.change("truncate", func(c *content) error {
		if size < 0 {
			return syscall.EINVAL
		}
		c.log(change{kind: changeTruncate, off: size})
		return nil
	})
}

// PunchHole implements vfs.File.
func (f *file) PunchHole(off, n int64) error {
	return f.change("punch hole", func(c *content) error {
		if n > 0 && off >= 0 {
			c.log(change{kind: changePunch, off: off, n: n})
		}
		return checkRange(off, n)
	})
}

// Size implements vfs.File.
func (f *file) Size() (size int64, err error) {
	err = f.at("size", func(c *content) error {
		size = c.size
		return nil
	})
	return size, err
}

// Named implements vfs.File.
func (f *file) Named() (named bool, err error) {
	err = f.at("stat", func(*content) error {
		n, err := f.m.find(path.Clean(f.name))
		named = err == nil && n == f.n
		return nil
	})
	return named, err
}

// Fd implements vfs.File. There is no descriptor.
func (f *file) Fd() (uintptr, bool) { return 0, false }

// Close implements vfs.File. It succeeds after a power cut too.
func (f *file) Close() error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.closed {
		return vfs.PathError("close", f.name, os.ErrClosed)
	}
	f.closed = true
	f.n.opens--
	f.m.release(f.n)
	return nil
}

func checkRange(off, n int64) error {
	if off < 0 || n < 0 {
		return syscall.EINVAL
	}
	return nil
}
