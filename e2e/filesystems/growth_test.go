package filesystems

import (
	"errors"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"strake/files"
	"strake/internal/skiptest"
	"strake/proto/filespb"
)

// A thread whose stat finds that a file has grown zeroes the rest of the last page. Here it first has to wait for a read of that
// page, and a write gets the page before it.
func TestAStatThatFindsANewSizeDoesNotZeroAWrite(t *testing.T) {
	t.Run("alone", func(t *testing.T) { raceStatAndWrite(t, func(*os.File) {}) })

	// A call that fails does not raise the kernel's size, and the mount must not think that it has.
	t.Run("after a failed fallocate", func(t *testing.T) {
		raceStatAndWrite(t, func(f *os.File) {
			if err := unix.Fallocate(int(f.Fd()), 0, 0, files.MaxFileBytes+1); !errors.Is(err, unix.EFBIG) {
				t.Fatalf("got %v, want EFBIG", err)
			}
		})
	})
}

// raceStatAndWrite calls prepare on the open file before another node extends it.
func raceStatAndWrite(t *testing.T, prepare func(*os.File)) {
	r, page := newRig(t, 0), os.Getpagesize()
	r.appendElsewhere("file", strings.Repeat(".", page)+"first ")
	f, err := os.OpenFile(r.dir+"/file", os.O_RDWR, 0)
	must(t, err)
	defer f.Close()
	lastPage, err := unix.Mmap(int(f.Fd()), int64(page), page, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	defer unix.Munmap(lastPage)
	prepare(f)
	r.appendElsewhere("file", "second ")
	grownSize := page + len("first second ")

	statter, writer := realTimeThread(t, 1), realTimeThread(t, 2)
	readDone, resumeRead := r.holdRead(f, int64(page))
	defer resumeRead()
	statDone := statter(func() { _, _ = os.Stat(f.Name()) })
	for !statDone.Load() && kernelSize(t, f) != uint64(grownSize) {
		runtime.Gosched()
	}
	// The first write after a stat sleeps in a request for the file's capabilities, which would let the other thread go first.
	_, err = f.WriteAt([]byte("."), 0)
	must(t, err)
	writeDone := writer(func() {
		resumeRead()
		for !resident(lastPage) && !readDone.Load() {
		}
		_, err = f.WriteAt([]byte("third"), int64(grownSize))
	})
	for !writeDone.Load() || !statDone.Load() || !readDone.Load() {
		runtime.Gosched()
	}
	must(t, err)
	must(t, f.Sync())
	stored, err := os.ReadFile(f.Name())
	must(t, err)
	if got := string(stored[page:]); got != "first second third" {
		t.Errorf("the last page has %q", got)
	}
}

// holdRead starts a read through the pages, and returns when that waits for the name server with its page locked. The file must
// be open for reading and writing, because only then does the mount ask the name server.
func (r *rig) holdRead(f *os.File, offset int64) (done *atomic.Bool, resume func()) {
	held, resumed := make(chan struct{}), make(chan struct{})
	var called atomic.Bool
	r.beforeEachCall(func(*filespb.Request) error {
		if first := !called.Swap(true); first {
			close(held)
			<-resumed
		}
		return nil
	})
	done = new(atomic.Bool)
	go func() {
		defer done.Store(true)
		for !called.Load() { // The mount does not ask again within milliseconds of the open.
			_ = unix.Fadvise(int(f.Fd()), offset, 0, unix.FADV_DONTNEED)
			_, _ = f.ReadAt(make([]byte, 1), offset)
		}
	}()
	<-held
	return done, sync.OnceFunc(func() { close(resumed) })
}

// realTimeThread returns a function that starts one task on a thread with a real-time priority. All such threads share a
// processor, so one of them runs only while those with higher priorities sleep.
func realTimeThread(t *testing.T, priority uint32) (start func(task func()) (done *atomic.Bool)) {
	var allowed, one unix.CPUSet
	must(t, unix.SchedGetaffinity(0, &allowed))
	if allowed.Count() < 2 {
		skiptest.Unsupported(t, skiptest.Kernel, "the mount needs a second processor")
	}
	for cpu := 0; one.Count() == 0; cpu++ {
		if allowed.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	refusal, tasks, done := make(chan error), make(chan func(), 1), new(atomic.Bool)
	t.Cleanup(func() { close(tasks) })
	go func() {
		runtime.LockOSThread() // The thread ends with this goroutine.
		defer done.Store(true)
		_ = unix.SchedSetaffinity(0, &one) // It is one of the allowed processors.
		refusal <- unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: priority}, 0)
		if task := <-tasks; task != nil {
			task()
		}
	}()
	if err := <-refusal; err != nil {
		skiptest.Unsupported(t, skiptest.Kernel, "it needs real-time priorities: "+err.Error())
	}
	return func(task func()) *atomic.Bool {
		tasks <- task
		return done
	}
}
