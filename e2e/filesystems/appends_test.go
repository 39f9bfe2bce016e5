package filesystems

import (
	"errors"
	"os"
	"sync/atomic"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/e2e/filestress"
	"strake/internal/skiptest"
	"strake/proto/filespb"
)

// appendElsewhere has the other node append to a file, and close it.
func (r *rig) appendElsewhere(name, text string) {
	r.t.Helper()
	h, err := r.other.Open(r.t.Context(), name, os.O_WRONLY|os.O_CREATE, 0o644)
	must(r.t, err)
	_, err = h.Append(r.t.Context(), []byte(text))
	must(r.t, errors.Join(err, h.Close(r.t.Context())))
}

// kernelSize returns the size at which the kernel would end a read, without asking the mount.
func kernelSize(t *testing.T, f *os.File) uint64 {
	t.Helper()
	var cached unix.Statx_t
	must(t, unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &cached))
	return cached.Size
}

func TestTheKernelsSizeCoversAnAppendThatFollowsAnotherNodes(t *testing.T) {
	r := newRig(t, 0)
	needDirectAppends(t)
	r.appendElsewhere("log", "")
	f, err := os.OpenFile(r.dir+"/log", os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	defer f.Close()
	for lines := uint64(2); lines <= 100; lines += 2 {
		r.appendElsewhere("log", "b\n")
		_, err = f.WriteString("a\n")
		must(t, err)
		if size := kernelSize(t, f); size != 2*lines {
			t.Fatalf("after %d lines of 2 bytes, the kernel has a size of %d", lines, size)
		}
	}
}

func TestAnAppendNeverEntersThePagesOfAnotherNodesBytes(t *testing.T) {
	r, page := newRig(t, 0), os.Getpagesize()
	r.appendElsewhere("log", "")
	needDirectAppends(t)
	f, err := os.OpenFile(r.dir+"/log", os.O_RDWR|os.O_APPEND, 0)
	must(t, err)
	defer f.Close()
	mapped := mapFirstPage(t, f)
	defer unix.Munmap(mapped)
	r.appendElsewhere("log", "first")

	var cached atomic.Bool
	r.beforeEachCall(func(call *filespb.Request) error {
		if call.GetOpen().GetWrite() { // The append asks for the write lease, and does not know its place yet.
			cached.Store(resident(mapped))
		}
		return nil
	})
	_, err = f.Write(pattern(1, page))
	must(t, err)
	if cached.Load() {
		t.Error("the kernel had the append in its first page, where a read would find it as soon as the size rose")
	}
}

func TestAReaderOfAFileThatItsNodeAppendsToKeepsNoPages(t *testing.T) {
	r := newRig(t, 0)
	needDirectAppends(t)
	r.appendElsewhere("log", "a line")
	appender, err := os.OpenFile(r.dir+"/log", os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	defer appender.Close()
	reader, err := os.Open(r.dir + "/log")
	must(t, err)
	defer reader.Close()
	mapped := mapFirstPage(t, reader)
	defer unix.Munmap(mapped)
	_, err = reader.Read(make([]byte, 100))
	must(t, err)
	if resident(mapped) {
		t.Error("the kernel has the last page, whose zeros a read would find if an append raised the size meanwhile")
	}
}

// A read that holds the last page would find its zeros, if an append raised the size without writing into that page.
func TestAnAppendWritesIntoThePagesOfAnEarlierReader(t *testing.T) {
	r := newRig(t, 0)
	must(t, os.WriteFile(r.dir+"/log", []byte("first "), 0o644))
	reader, err := os.Open(r.dir + "/log")
	must(t, err)
	defer reader.Close()
	appender, err := os.OpenFile(r.dir+"/log", os.O_WRONLY|os.O_APPEND, 0)
	must(t, err)
	defer appender.Close()

	// A pipe keeps the page that it was given, as a read does between its two steps.
	var pipe [2]int
	must(t, unix.Pipe(pipe[:]))
	defer unix.Close(pipe[0])
	defer unix.Close(pipe[1])
	const want = "first second"
	mapped := mapFirstPage(t, reader)
	defer unix.Munmap(mapped)
	part := unix.Iovec{Base: &mapped[0]}
	part.SetLen(len(want))
	_, err = unix.Vmsplice(pipe[1], []unix.Iovec{part}, 0)
	must(t, err)

	_, err = appender.WriteString("second")
	must(t, err)
	held := make([]byte, len(want))
	_, err = unix.Read(pipe[0], held)
	must(t, err)
	if string(held) != want {
		t.Errorf("the page that the reader held has %q", held)
	}
}

func needDirectAppends(t *testing.T) {
	t.Helper()
	if !filestress.KernelSince(6, 6) {
		skiptest.Unsupported(t, skiptest.Kernel, "before Linux 6.6, appends go through the pages")
	}
}

func mapFirstPage(t *testing.T, f *os.File) []byte {
	t.Helper()
	mapped, err := unix.Mmap(int(f.Fd()), 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	return mapped
}

// resident reports whether the kernel may hold valid content for a mapped page. It does not touch the page.
func resident(page []byte) bool {
	var flags byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&page[0])), uintptr(len(page)), uintptr(unsafe.Pointer(&flags)))
	return errno != 0 || flags&1 != 0
}
