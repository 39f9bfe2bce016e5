package memfs

import (
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"

	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
)

// defaultCapacity is large enough never to matter.
const defaultCapacity = 1 << 40

// Options are the properties of an FS; the zero value is useful.
type Options struct {
	// Capacity is in bytes; 0 means 1 TiB. Only pages of 4 KiB that were written
	// count, so sparse files are cheap; names and directories are free.
	Capacity int64
}

// FS is a file system in memory with power cuts. All its methods are safe for
// concurrent use. It reads no clock (modification times are zero) and draws no
// random numbers of its own, so equal calls give equal states.
type FS struct {
	capacity int64

	mu      sync.Mutex // guards all below, and every node
	cut     bool
	root    *node
	journal []dirChange // un-synced directory changes, oldest first
	used    int64       // pages of files that have a name or a handle
	others  int64       // pages that Occupy took
	locked  map[*node]bool
	spare   [][]byte // buffers of synced writes, for reuse
}

var _ vfs.FS = (*FS)(nil)

// New returns an empty file system in memory.
func New(opts Options) *FS {
	if opts.Capacity == 0 {
		opts.Capacity = defaultCapacity
	}
	return &FS{capacity: opts.Capacity, root: newDir(), locked: map[*node]bool{}}
}

// at runs do with a clean path under the lock, and wraps its error with op and the path.
func (m *FS) at(op, name string, do func(clean string) error) error {
	clean, err := vfs.Clean(name)
	if err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	err = faultfs.ErrPowerCut
	if !m.cut {
		err = do(clean)
	}
	if err != nil {
		return vfs.PathError(op, name, err)
	}
	return nil
}

// Create implements vfs.FS.
func (m *FS) Create(name string) (vfs.File, error) {
	var f *file
	err := m.at("create", name, func(clean string) error {
		at, n, err := m.slot(clean)
		if err != nil {
			return err
		}
		if n != nil {
			return syscall.EEXIST
		}
		f = m.handle(m.create(at), name, false)
		return nil
	})
	return asFile(f, err)
}

// Open implements vfs.FS.
func (m *FS) Open(name string) (vfs.File, error) { return m.open(name, false) }

// OpenRead implements vfs.FS.
func (m *FS) OpenRead(name string) (vfs.File, error) { return m.open(name, true) }

func (m *FS) open(name string, readOnly bool) (vfs.File, error) {
	var f *file
	err := m.at("open", name, func(clean string) error {
		n, err := m.findFile(clean)
		if err == nil {
			f = m.handle(n, name, readOnly)
		}
		return err
	})
	return asFile(f, err)
}

func (m *FS) handle(n *node, name string, readOnly bool) *file {
	n.opens++
	return &file{m: m, n: n, name: name, readOnly: readOnly}
}

// asFile keeps a nil *file from becoming a File that is not nil.
func asFile(f *file, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}

// Remove implements vfs.FS.
func (m *FS) Remove(name string) error { return m.at("remove", name, m.remove) }

// Rename implements vfs.FS. A directory is refused with EISDIR.
func (m *FS) Rename(from, to string) error {
	to, err := vfs.Clean(to)
	if err != nil {
		return err
	}
	return m.at("rename", from, func(clean string) error { return m.rename(clean, to) })
}

// Link implements vfs.FS.
func (m *FS) Link(from, to string) error {
	to, err := vfs.Clean(to)
	if err != nil {
		return err
	}
	return m.at("link", from, func(clean string) error { return m.link(clean, to) })
}

// MkdirAll implements vfs.FS.
func (m *FS) MkdirAll(name string) error { return m.at("mkdir", name, m.mkdirs) }

// List implements vfs.FS.
func (m *FS) List(name string) (names []string, err error) {
	err = m.at("list", name, func(clean string) error {
		dir, err := m.findDir(clean)
		if err == nil {
			names = slices.Sorted(maps.Keys(dir.entries))
		}
		return err
	})
	return names, err
}

// Stat implements vfs.FS.
func (m *FS) Stat(name string) (info fs.FileInfo, err error) {
	err = m.at("stat", name, func(clean string) error {
		n, err := m.find(clean)
		if err == nil {
			info = fileInfo{name: clean, size: n.data.size, dir: n.isDir}
		}
		return err
	})
	return info, err
}

// SyncDir implements vfs.FS.
func (m *FS) SyncDir(name string) error {
	return m.at("sync", name, func(clean string) error {
		dir, err := m.findDir(clean)
		if err == nil {
			m.syncDir(dir)
		}
		return err
	})
}

// Lock implements vfs.FS. Like vfs.OS, it creates the file if it does not exist.
func (m *FS) Lock(name string) (vfs.Lock, error) {
	l := &lock{m: m}
	err := m.at("lock", name, func(clean string) (err error) {
		if l.n, err = m.ensure(clean); err != nil {
			return err
		}
		if m.locked[l.n] {
			return vfs.LockBusy(name)
		}
		m.locked[l.n] = true
		return nil
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

// Usage implements vfs.FS.
func (m *FS) Usage() (u vfs.Usage, err error) {
	err = m.at("usage", ".", func(string) error {
		u = vfs.Usage{Total: uint64(m.capacity), Free: uint64(m.free() * pageSize)}
		return nil
	})
	return u, err
}

// free returns the number of free pages.
func (m *FS) free() int64 { return max(0, m.capacity/pageSize-m.used-m.others) }

// Occupy takes all free space except leave bytes, as if another program had filled the device.
// Occupy(math.MaxInt64) releases it again. The occupied space does not survive a power cut.
func (m *FS) Occupy(leave int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.others = 0
	m.others = max(0, m.free()-leave/pageSize)
}

// release frees a file's pages once it has neither a name nor a handle. The node stays in the journal, because a
// power cut may bring it back.
func (m *FS) release(n *node) {
	if n.links == 0 && n.opens == 0 {
		m.used -= int64(len(n.data.pages))
	}
}
