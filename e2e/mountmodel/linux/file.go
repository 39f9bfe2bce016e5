package linux

import (
	"fmt"
	"math"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"
)

// File is a file that one thread has open.
type File struct {
	k       *Kernel
	thread  uint32
	in      *inode
	handle  uint64
	flags   uint32 // the flags of the open
	granted uint32 // the flags in the reply to the open
	owner   uint64 // the owner ID of its locks
	mapped  bool   // it is mapped for writing
	users   int    // the write-backs that name its handle
}

func (f *File) header() fuse.InHeader { return f.k.header(f.thread, f.in.id) }

// Direct reports whether reads and writes bypass the page cache.
func (f *File) Direct() bool {
	return f.granted&fuse.FOPEN_DIRECT_IO != 0 || f.flags&syscall.O_DIRECT != 0
}

func (f *File) writesPages() bool {
	return f.mapped || f.flags&syscall.O_ACCMODE != syscall.O_RDONLY && !f.Direct()
}

// End returns the position after a seek to the end.
func (f *File) End() (int, error) {
	_, err := f.in.stat(f.thread)
	return f.in.size, err
}

// Truncate is ftruncate.
func (f *File) Truncate(size int) error {
	k, in := f.k, f.in
	k.lock(&in.locked)
	defer k.unlock(&in.locked)
	in.freeze()
	in.resizing = true
	defer func() { in.resizing = false }()
	var r fuse.SetAttrIn
	r.InHeader, r.Valid, r.Fh, r.Size = f.header(), fuse.FATTR_SIZE|fuse.FATTR_FH, f.handle, uint64(size)
	var out fuse.AttrOut
	err := k.call(fmt.Sprint("SETATTR ", size), &r.InHeader, func() fuse.Status { return k.FS.SetAttr(nil, &r, &out) })
	k.unlock(&in.frozen)
	if err != nil {
		return err
	}
	resized := in.size != int(out.Size)
	in.set(&out.Attr, out.Timeout())
	if resized {
		in.cut(int(out.Size), false)
		in.drop(0, math.MaxInt)
	}
	return nil
}

// Sync is fsync, or msync of the whole file.
func (f *File) Sync() error {
	k := f.k
	k.lock(&f.in.locked)
	defer k.unlock(&f.in.locked)
	f.in.sync(0, math.MaxInt)
	r := fuse.FsyncIn{InHeader: f.header(), Fh: f.handle}
	return k.call("FSYNC", &r.InHeader, func() fuse.Status { return k.FS.Fsync(nil, &r) })
}

// Flock waits for a lock of the kind syscall.F_WRLCK or F_RDLCK, or releases it with F_UNLCK.
func (f *File) Flock(kind uint32) error {
	r := fuse.LkIn{InHeader: f.header(), Fh: f.handle, Owner: f.owner, LkFlags: fuse.LK_FLOCK,
		Lk: fuse.FileLock{Typ: kind, Pid: f.thread}}
	return f.k.call(fmt.Sprint("SETLKW ", kind), &r.InHeader, func() fuse.Status { return f.k.FS.SetLkw(nil, &r) })
}

// Close unmaps and closes the file. The mount receives the RELEASE request later (late-release in
// coherence/doc.go).
func (f *File) Close() (err error) {
	k, in := f.k, f.in
	if f.granted&fuse.FOPEN_NOFLUSH == 0 {
		k.lock(&in.locked)
		in.sync(0, math.MaxInt)
		k.unlock(&in.locked)
		r := fuse.FlushIn{InHeader: f.header(), Fh: f.handle, LockOwner: uint64(f.thread)}
		err = k.call("FLUSH", &r.InHeader, func() fuse.Status { return k.FS.Flush(nil, &r) })
	}
	in.files = slices.DeleteFunc(in.files, func(other *File) bool { return other == f })
	k.owners = slices.DeleteFunc(k.owners, func(owner uint64) bool { return owner == f.owner })
	k.cfg.RT.Go(func() {
		k.until(func() bool { return f.users == 0 })
		r := fuse.ReleaseIn{InHeader: k.header(0, in.id), Fh: f.handle, LockOwner: f.owner}
		_ = k.call("RELEASE", &r.InHeader, func() fuse.Status { // It cannot fail.
			k.Released[f.handle] = true
			k.FS.Release(nil, &r)
			return fuse.OK
		})
	})
	return err
}
