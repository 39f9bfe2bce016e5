package filestress

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"golang.org/x/sys/unix"
)

// task tells a process what to do in one scene.
type task struct {
	Worker, Node   int
	Workers, Nodes int
	Dir            string
	Seed, Round    uint64
	CachesNames    bool
	Scene          int
}

// worker does one task.
type worker struct {
	task
	history
	rand *rand.Rand

	mixture
	written uint64 // counts the stamps of writes
	stored  int    // counts the stamps of stores
}

func work(t task) history {
	w := &worker{task: t, rand: rand.New(rand.NewPCG(t.Seed, t.Round<<24|uint64(t.Scene)<<16|uint64(t.Worker)))}
	scenes()[t.Scene].work(w)
	return w.history
}

// timed runs a call, and returns when it ran and its error number.
func timed(call func() error) (span, unix.Errno) {
	start := now()
	errno, _ := call().(unix.Errno)
	return span{start, now()}, errno
}

// expect records a fault unless a call succeeded or failed in one of the given ways. It returns false if it
// has recorded a fault.
func (w *worker) expect(what string, errno unix.Errno, allowed ...unix.Errno) (succeededOrAllowed bool) {
	if errno == 0 || slices.Contains(allowed, errno) {
		return true
	}
	w.fault("%s failed with %s", what, unix.ErrnoName(errno))
	return false
}

func (w *worker) fault(format string, args ...any) {
	w.Faults = append(w.Faults, fmt.Sprintf("process %d on node %d: ", w.Worker, w.Node)+fmt.Sprintf(format, args...))
}

// must runs a call that must succeed, and returns when it ran.
func (w *worker) must(what string, call func() error) span {
	at, errno := timed(call)
	w.expect(what, errno)
	return at
}

// openFile opens a file of the scene. After a fault, it returns a descriptor with which all calls fail.
func (w *worker) openFile(name string, flags int) (fd int) {
	w.must("the open of "+name, func() (err error) {
		fd, err = w.openPath(w.Dir+"/"+name, flags)
		return err
	})
	return fd
}

func (w *worker) closeFile(fd int) span {
	return w.must("close", func() error { return unix.Close(fd) })
}

// readAt returns some bytes of a file, or fewer at its end.
func (w *worker) readAt(fd int, offset int64, length int) []byte {
	data, n := make([]byte, length), 0
	w.must("read", func() (err error) {
		n, err = unix.Pread(fd, data, offset)
		return err
	})
	return data[:max(n, 0)]
}

// writeAt writes some bytes, and returns when that ran.
func (w *worker) writeAt(fd int, offset int64, data []byte) span {
	return w.must("write", func() error {
		n, err := unix.Pwrite(fd, data, offset)
		if err == nil && n < len(data) {
			w.fault("a write of %d bytes returned %d", len(data), n)
		}
		return err
	})
}

// sizeOf returns the size of a file, by fstat or by a seek to its end.
func (w *worker) sizeOf(fd int) int64 {
	var st unix.Stat_t
	if w.rand.IntN(2) == 0 {
		w.must("fstat", func() error { return unix.Fstat(fd, &st) })
		return st.Size
	}
	w.must("lseek", func() (err error) {
		st.Size, err = unix.Seek(fd, 0, unix.SEEK_END)
		return err
	})
	return st.Size
}

// mapFile returns a shared, writable map of a file's first bytes, or nil after a fault.
func (w *worker) mapFile(fd, length int) (mapped []byte) {
	w.must("mmap", func() (err error) {
		mapped, err = unix.Mmap(fd, 0, length, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
		return err
	})
	return mapped
}

func (w *worker) unmap(mapped []byte) { w.must("munmap", func() error { return unix.Munmap(mapped) }) }
