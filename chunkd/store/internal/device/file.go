package device

import (
	"io"
	"sync"
	"sync/atomic"

	"strake/internal/vfs"
)

// file is an open file of an FS. Size, Named, Sector, Fd and Close skip the failure latch.
type file struct {
	vfs.File
	fsys  *FS
	dirty atomic.Int64 // bytes written since the last Sync or StartWriteback
	// The kernel reports a failed write to only one sync. So an early flush holds this lock exclusively
	// until its error is latched, and no Sync can succeed in between.
	syncing sync.RWMutex
}

// Unguarded returns the file that an FS wraps. The caller must check Device.Err and count its own reads.
func Unguarded(f vfs.File) vfs.File {
	if guarded, ok := f.(*file); ok {
		return guarded.File
	}
	return f
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	if err := f.fsys.dev.Err(); err != nil {
		return 0, err
	}
	n, err := f.File.ReadAt(p, off)
	f.fsys.dev.Read.Add(uint64(n))
	return n, err
}

func (f *file) ReadDirect(p []byte, off int64) (n int, err error) {
	err = f.fsys.query(func() (err error) { // the first direct transfer opens a descriptor
		n, err = f.File.ReadDirect(p, off)
		return err
	})
	f.fsys.dev.Read.Add(uint64(n))
	return n, err
}

func (f *file) ReadvAt(bufs [][]byte, off int64) (int, error) {
	if err := f.fsys.dev.Err(); err != nil {
		return 0, err
	}
	n, err := f.File.ReadvAt(bufs, off)
	f.fsys.dev.Read.Add(uint64(n))
	return n, err
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	if drop, err := f.fsys.dropped(); drop {
		return len(p), err
	}
	if err := f.fsys.ballast.beginWrite(); err != nil {
		return 0, err
	}
	defer f.fsys.ballast.endWrite()
	n, err := f.File.WriteAt(p, off)
	if err != nil && f.fsys.retryWithReserve(err) {
		n, err = f.File.WriteAt(p, off)
	}
	f.fsys.dev.Written[f.fsys.kind].Add(uint64(n))
	dirty := f.dirty.Add(int64(n))
	if err != nil {
		if err = f.fsys.reported(err); err == nil {
			n = len(p)
		}
	} else if f.fsys.queue != nil && dirty >= maxBatch(f.fsys.queue) {
		err = f.Sync()
	}
	return n, err
}

func (f *file) WritevAt(bufs [][]byte, off int64) (int, error) {
	if drop, err := f.fsys.dropped(); drop {
		return 0, err // only Pebble needs a faked success, and it does not call WritevAt
	}
	if err := f.fsys.ballast.beginWrite(); err != nil {
		return 0, err
	}
	defer f.fsys.ballast.endWrite()
	n, err := f.File.WritevAt(bufs, off)
	f.fsys.dev.Written[f.fsys.kind].Add(uint64(n))
	return n, err
}

func (f *file) WriteDirect(p []byte, off int64, durable bool) (n int, err error) {
	if drop, err := f.fsys.dropped(); drop {
		return 0, err
	}
	if err := f.fsys.ballast.beginWrite(); err != nil {
		return 0, err
	}
	defer f.fsys.ballast.endWrite()
	err = f.fsys.withFiles(func() (err error) {
		n, err = f.File.WriteDirect(p, off, durable)
		return err
	})
	f.fsys.dev.Written[f.fsys.kind].Add(uint64(n))
	if durable {
		err = f.fsys.dev.synced(err)
	} else if err == nil {
		err = f.flushEarly(n)
	}
	return n, err
}

// earlyFlushBytes is small enough for a drive to flush in a fraction of a millisecond.
const earlyFlushBytes = 256 << 10

// flushEarly counts a direct write, and empties the drive's write cache if that is due.
func (f *file) flushEarly(n int) error {
	d := f.fsys.dev
	if d.FlushEarly == nil || d.unflushed.Add(int64(n)) < earlyFlushBytes || !d.FlushEarly() || !f.syncing.TryLock() {
		return nil
	}
	defer f.syncing.Unlock()
	d.unflushed.Store(0)
	return d.synced(f.File.Sync())
}

// WriteScattered is the method that vfs.WriteScattered looks for.
func (f *file) WriteScattered(extents []vfs.Extent) error {
	if drop, err := f.fsys.dropped(); drop {
		return err
	}
	if err := f.fsys.ballast.beginWrite(); err != nil {
		return err
	}
	defer f.fsys.ballast.endWrite()
	for _, e := range extents {
		f.fsys.dev.Written[f.fsys.kind].Add(uint64(len(e.Buf)))
	}
	return f.fsys.withFiles(func() error { return vfs.WriteScattered(f.File, extents) })
}

func (f *file) Sync() error {
	f.syncing.RLock()
	defer f.syncing.RUnlock()
	if drop, err := f.fsys.dropped(); drop {
		return err
	}
	var err error
	f.fsys.dispatch(f.dirty.Swap(0), func() { err = f.File.Sync() })
	return f.fsys.reported(f.fsys.dev.synced(err))
}

func (f *file) StartWriteback(off, n int64) error {
	if drop, err := f.fsys.dropped(); drop {
		return err
	}
	var err error
	f.fsys.dispatch(f.dirty.Swap(0), func() { err = f.File.StartWriteback(off, n) })
	return err
}

func (f *file) Truncate(size int64) error {
	return f.fsys.mutate(func() error { return f.File.Truncate(size) })
}

func (f *file) PunchHole(off, n int64) error {
	return f.fsys.mutate(func() error { return f.File.PunchHole(off, n) })
}

// discardFile stands in for a file that the index opens after the device has failed. The file
// wrapper intercepts all methods but the ones below.
type discardFile struct{ vfs.File }

func (discardFile) Size() (int64, error)              { return 0, nil }
func (discardFile) Named() (bool, error)              { return false, nil }
func (discardFile) Sector() int64                     { return vfs.DirectAlign }
func (discardFile) Fd() (uintptr, bool)               { return 0, false }
func (discardFile) Close() error                      { return nil }
func (discardFile) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }
