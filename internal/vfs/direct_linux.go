package vfs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/vfs/kio"
)

// minSector is the minimum that Sector returns, in bytes.
const minSector = 512

// directIO is what the files of one file system share for their blocking direct transfers.
type directIO struct {
	waiter    kio.Waiter
	scattered func() (*kio.Queue, error) // created on first use
	physical  sync.Map                   // physical sector sizes, as int64, by device number
}

func newDirectIO() *directIO { return &directIO{scattered: sync.OnceValues(kio.NewAIO)} }

// direct is a file's second descriptor, which bypasses the page cache. The first direct transfer
// opens it.
type direct struct {
	io     *directIO
	length atomic.Int64 // the file has at least this many bytes

	mu    sync.Mutex // held while opening
	state atomic.Pointer[directState]
}

// directState is the outcome of opening the second descriptor.
type directState struct {
	file   *osFile // nil means the file system has no direct I/O
	fd     int
	sector int64
}

// openDirect returns the second descriptor. Running out of descriptors is an error, and the next
// call tries again: buffered I/O in its place would mix with the direct I/O of other handles.
func (o *osFile) openDirect() (*directState, error) {
	if s := o.direct.state.Load(); s != nil {
		return s, nil
	}
	o.direct.mu.Lock()
	defer o.direct.mu.Unlock()
	if s := o.direct.state.Load(); s != nil {
		return s, nil
	}
	s := &directState{sector: DirectAlign}
	again, err := reopenDirect(o.f)
	if errors.Is(err, unix.EMFILE) || errors.Is(err, unix.ENFILE) {
		return s, err
	}
	if err == nil {
		s.file, _ = newOSFile(again, o.memory, nil)
		s.fd, s.sector = int(again.Fd()), max(sectorOf(again), o.direct.io.physicalSector(again))
	}
	o.direct.state.Store(s)
	return s, nil
}

// reopenDirect reopens a file through its descriptor, because its name may have been removed or reused.
func reopenDirect(f *os.File) (*os.File, error) {
	access, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0)
	if err != nil {
		return nil, err
	}
	fd, err := unix.Open(fmt.Sprintf("/proc/self/fd/%d", f.Fd()), access&unix.O_ACCMODE|unix.O_DIRECT|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, PathError("open", f.Name(), err)
	}
	return os.NewFile(uintptr(fd), f.Name()), nil
}

// sectorOf asks the kernel for the alignment of direct transfers, which is the
// device's logical block size unless the file system requires more.
func sectorOf(f *os.File) int64 {
	var st unix.Statx_t
	err := unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_DIOALIGN, &st)
	n := int64(st.Dio_offset_align)
	if err != nil || st.Mask&unix.STATX_DIOALIGN == 0 || n <= 0 || n > DirectAlign || n&(n-1) != 0 {
		return DirectAlign
	}
	return max(n, minSector)
}

// physicalSector returns the unit in which the disk below a file writes, up to DirectAlign. A 512e
// disk accepts smaller writes, but a power cut during one can damage the whole unit.
func (d *directIO) physicalSector(f *os.File) int64 {
	var st unix.Stat_t
	if unix.Fstat(int(f.Fd()), &st) != nil {
		return DirectAlign
	}
	if n, ok := d.physical.Load(st.Dev); ok {
		return n.(int64)
	}
	size := int64(DirectAlign)
	for _, queue := range []string{"queue", "../queue"} { // of a disk, or of a partition's disk
		text, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/%s/physical_block_size", unix.Major(st.Dev), unix.Minor(st.Dev), queue))
		if n, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64); err == nil && n&(n-1) == 0 {
			size = min(n, DirectAlign)
		}
	}
	d.physical.Store(st.Dev, size)
	return size
}

// Sector implements File.
func (o *osFile) Sector() int64 {
	s, _ := o.openDirect()
	return s.sector
}

// DirectFd implements the package function of the same name.
func (o *osFile) DirectFd() (int, bool) {
	s, _ := o.openDirect()
	return s.fd, s.file != nil && !o.memory
}

func (d *direct) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if s := d.state.Swap(&directState{sector: DirectAlign}); s != nil && s.file != nil {
		return s.file.Close()
	}
	return nil
}

// covers reports whether n bytes at off can be transferred directly.
func (s *directState) covers(n int, off int64) bool {
	return s.file != nil && n > 0 && (off|int64(n))%s.sector == 0
}

func alignedMemory(p []byte) bool {
	return uintptr(unsafe.Pointer(unsafe.SliceData(p)))%DirectAlign == 0
}

func alignedTo(p []byte, off, sector int64) bool {
	return alignedMemory(p) && (off|int64(len(p)))%sector == 0
}

// ReadDirect implements File with O_DIRECT.
func (o *osFile) ReadDirect(p []byte, off int64) (n int, err error) {
	if o.memory {
		return o.ReadAt(p, off)
	}
	s, err := o.openDirect()
	if err != nil {
		return 0, err
	}
	if !s.covers(len(p), off) {
		return o.ReadAt(p, off)
	}
	if alignedMemory(p) {
		n, err = o.readDirect(s, p, off)
	} else {
		bounce := AlignedBytes(len(p))
		n, err = o.readDirect(s, bounce, off)
		copy(p, bounce[:n])
	}
	if errors.Is(err, unix.EINVAL) {
		return o.ReadAt(p, off)
	}
	return n, err
}

// readDirect reads aligned bytes. It holds a thread only if the kernel's queue is full.
func (o *osFile) readDirect(s *directState, p []byte, off int64) (n int, err error) {
	for n < len(p) {
		var more int
		err = s.file.call("pread", func(fd int) (err error) {
			var ok bool
			more, ok, err = o.direct.io.waiter.Do(kio.Op{Fd: fd, Buf: p[n:], Off: off + int64(n)}, 0)
			if !ok {
				more, err = unix.Pread(fd, p[n:], off+int64(n))
			}
			return err
		})
		if err != nil {
			return n, err
		}
		n += more
		if more == 0 || int64(more)%s.sector != 0 {
			return n, io.EOF
		}
	}
	return n, nil
}

// WriteDirect implements File with O_DIRECT, plus O_DSYNC for a durable write. That takes one system call and no
// copy. If direct I/O is not possible, it does a buffered write, followed by fdatasync or by starting write-back.
func (o *osFile) WriteDirect(p []byte, off int64, durable bool) (int, error) {
	s, err := o.openDirect()
	if err != nil {
		return 0, err
	}
	if s.covers(len(p), off) {
		if !alignedMemory(p) {
			p = append(AlignedBytes(len(p))[:0], p...)
		}
		if n, err := o.writeDirect(s.file, p, off, durable); !errors.Is(err, unix.EINVAL) {
			return n, err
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

// writeDirect writes through d, the second descriptor. It blocks a thread only if the write extends the file, or
// if the kernel's queue is full.
func (o *osFile) writeDirect(d *osFile, p []byte, off int64, durable bool) (n int, err error) {
	if o.memory {
		n = tryRawTransfer(d.conn, unix.SYS_PWRITEV2, p, off)
		if n == len(p) {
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
				if n, ok, err := o.direct.io.waiter.Do(kio.Op{Fd: fd, Write: true, Buf: iovs[0], Off: off}, flags); ok {
					return n, err
				}
			}
			return unix.Pwritev2(fd, iovs, off, flags)
		}, fd, [][]byte{p}, off)
		return err
	})
	return n, err
}

// WriteScattered implements the package function of the same name. If the kernel refuses an extent or writes only
// part of it, that extent is retried on its own.
func (o *osFile) WriteScattered(extents []Extent) error {
	fd, ok := o.DirectFd()
	if !ok || len(extents) < 2 {
		return writeEach(o, extents)
	}
	queue, err := o.direct.io.scattered()
	if err != nil {
		return writeEach(o, extents)
	}
	var (
		pending sync.WaitGroup
		again   []Extent
		failed  error
	)
	ops := make([]*kio.Op, len(extents))
	for i, e := range extents {
		ops[i] = &kio.Op{Fd: fd, Write: true, Buf: e.Buf, Off: e.Off, Done: func(n int, errno syscall.Errno) func() {
			if errno == unix.EIO {
				failed = PathError("write", o.f.Name(), errno)
			} else if n < len(e.Buf) {
				again = append(again, e)
			}
			pending.Done()
			return nil
		}}
	}
	pending.Add(len(ops))
	queue.Submit(ops...)
	pending.Wait()
	if failed != nil {
		return failed
	}
	return writeEach(o, again)
}

// holds reports whether the file is at least end bytes long.
func (o *osFile) holds(end int64) bool {
	if end <= o.direct.length.Load() {
		return true
	}
	n, err := o.Size()
	return err == nil && end <= n
}
