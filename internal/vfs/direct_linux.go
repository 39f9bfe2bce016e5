package vfs

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"
)

// direct is a file's second descriptor, one that passes the page cache by. It is
// opened with the first direct transfer.
type direct struct {
	once   sync.Once
	file   *osFile // nil: there is none; set by once, as is sector
	sector int64
	async  *async       // the file system's
	length atomic.Int64 // the file has at least so many bytes, as far as this file knows
}

// of gives the descriptor of f's file; nil where the file system has none.
func (d *direct) of(f *os.File, memory bool) *osFile {
	d.once.Do(func() {
		// By descriptor: the name may be another file's by now, or nobody's.
		access, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
		var again *os.File
		if err == nil {
			again, err = os.OpenFile(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), access&unix.O_ACCMODE|unix.O_DIRECT, 0)
		}
		d.sector = DirectAlign
		if err == nil {
			d.file, _ = newOSFile(again, memory, nil)
			d.sector = sectorOf(again)
		}
	})
	return d.file
}

// sectorOf asks the kernel for the alignment of direct transfers, which is the
// device's logical block where the file system adds nothing.
func sectorOf(f *os.File) int64 {
	var st unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &st)
	n := int64(st.Dio_offset_align)
	if err != nil || st.Mask&unix.STATX_DIOALIGN == 0 || n <= 0 || n > DirectAlign || n&(n-1) != 0 {
		return DirectAlign
	}
	return max(n, leastSector)
}

// leastSector is the least that Sector tells, in bytes.
const leastSector = 512

// Sector implements File.
func (o *osFile) Sector() int64 {
	o.direct.of(o.f, o.memory)
	return o.direct.sector
}

func (d *direct) close() error {
	d.once.Do(func() {}) // from now on there is none
	if d.file == nil {
		return nil
	}
	return d.file.Close()
}

// ReadDirect implements File with O_DIRECT. What that leaves, at the end of the file or
// where it can't be, is read as ever.
func (o *osFile) ReadDirect(p []byte, off int64) (n int, err error) {
	if o.memory || len(p) == 0 {
		return o.ReadAt(p, off)
	}
	if d := o.direct.of(o.f, o.memory); d != nil && alignedTo(p, off, o.direct.sector) {
		n, err = o.readDirect(d, p, off)
	}
	if n == len(p) || err != nil && !errors.Is(err, unix.EINVAL) {
		return n, err
	}
	more, err := o.ReadAt(p[n:], off+int64(n))
	return n + more, err
}

// readDirect reads through d, the second descriptor. Only what the kernel can't begin as a
// whole without waiting holds a thread, and only there do errors count.
func (o *osFile) readDirect(d *osFile, p []byte, off int64) (n int, err error) {
	err = d.call("pread", func(fd int) (err error) {
		if n, _, _ = o.direct.async.transfer(ioRead, uintptr(fd), p, off, unix.RWF_NOWAIT); n < len(p) {
			n, err = unix.Pread(fd, p, off)
		}
		return err
	})
	return max(n, 0), err
}

// WriteDirect implements File with O_DIRECT, and O_DSYNC where it shall be
// durable: one system call, and no copy. Where that can't be, it is a write, and
// a fdatasync or the begin of one.
func (o *osFile) WriteDirect(p []byte, off int64, durable bool) (int, error) {
	if d := o.direct.of(o.f, o.memory); d != nil && len(p) > 0 {
		if alignedTo(p, off, o.direct.sector) {
			n, err := o.writeDirect(d, p, off, durable)
			if !errors.Is(err, unix.EINVAL) {
				return n, err
			}
		}
	}
	n, err := o.WriteAt(p, off)
	switch {
	case err != nil:
	case durable:
		err = o.Sync()
	default:
		err = o.StartWriteback(off, int64(n))
	}
	return n, err
}

func alignedTo(p []byte, off, sector int64) bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(p)))%DirectAlign == 0 && (off|int64(len(p)))%sector == 0
}

// writeDirect writes through d, the second descriptor. Only what lengthens the file,
// or finds the kernel's queue full, holds a thread.
func (o *osFile) writeDirect(d *osFile, p []byte, off int64, durable bool) (n int, err error) {
	if o.memory {
		if n, _ = promptly(d.conn, unix.SYS_PWRITEV2, p, off, 0); n == len(p) {
			return n, nil
		}
	}
	flags := 0
	if durable {
		flags = unix.RWF_DSYNC
	}
	inside := !o.memory && o.holds(off+int64(len(p)))
	err = d.call("pwritev2", func(fd int) (err error) {
		n, err = vector(func(fd int, iovs [][]byte, off int64) (int, error) {
			if inside {
				if n, ok, err := o.direct.async.transfer(ioWrite, uintptr(fd), iovs[0], off, flags); ok {
					return n, err
				}
			}
			return unix.Pwritev2(fd, iovs, off, flags)
		}, fd, [][]byte{p}, off)
		return err
	})
	return n, err
}

// holds tells whether the file reaches to end.
func (o *osFile) holds(end int64) bool {
	if end <= o.direct.length.Load() {
		return true
	}
	n, err := o.Size()
	return err == nil && end <= n
}
