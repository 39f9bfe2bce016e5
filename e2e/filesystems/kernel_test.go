package filesystems

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/files"
	"strake/files/fusemount"
	"strake/files/mount"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/filespb"
)

// rig is a mount whose calls to the name server a test can watch, delay or fail, and a second node without a mount.
type rig struct {
	t     *testing.T
	dir   string
	other paths.Walker
	// before runs before each of the mount's calls but the routine ones. An error fails the attempt.
	before atomic.Pointer[func(*filespb.Request) error]
}

// watched is a files.Cell whose calls go through a rig.
type watched struct {
	files.Cell
	*rig
}

func (w watched) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	if before := w.before.Load(); before != nil && !routine(r) {
		if err := (*before)(r); err != nil {
			return nil, err
		}
	}
	return w.Cell.Call(ctx, address, r)
}

func newRig(t *testing.T, timeout time.Duration) *rig { return rigOf(t, timeout, true) }

// rigOf is newRig for a mount that may not share its locks.
func rigOf(t *testing.T, timeout time.Duration, shared bool) *rig {
	return rigWith(t, mount.Options{Timeout: timeout}, shared)
}

func rigWith(t *testing.T, o mount.Options, shared bool, beforeMounting ...func(*rig)) *rig {
	needFUSE(t)
	c := inprocess.Start(t, inprocess.Options{Chunkds: 3, Direct: true})
	_, err := c.Dial().CreateFileSystem(t.Context(), "fs", client.FileSystemOptions{Size: 1 << 30})
	must(t, err)
	open := func(cell files.Cell) *node.FS {
		fs, err := node.Open(t.Context(), node.Config{RT: task.Real, Log: quiet, Cell: cell, Name: layout.VolumeName{Volume: "fs"}, Owner: "a test"})
		must(t, err)
		t.Cleanup(func() { fs.Close(context.Background()) })
		return fs
	}
	r := &rig{t: t, dir: filepath.Join(t.TempDir(), "mount")}
	r.other = paths.Walker{FS: open(c.Dial().Internal().Files()), User: paths.User{UID: uint32(os.Getuid()), GID: uint32(os.Getgid())}}
	for _, prepare := range beforeMounting {
		prepare(r)
	}
	cell := c.Dial().Internal().Files()
	if !shared {
		cell = unshared{cell}
	}
	o.Options = fusemount.Options{Name: "fs", Logger: quiet, Writable: true}
	m, err := mount.Start(open(watched{cell, r}), r.dir, o)
	must(t, err)
	t.Cleanup(func() {
		r.before.Store(nil)
		must(t, m.Unmount())
		<-m.Done()
	})
	return r
}

func (r *rig) beforeEachCall(f func(*filespb.Request) error) { r.before.Store(&f) }

// beginOutage fails the mount's calls from now on. The channel is closed at the first.
func (r *rig) beginOutage() <-chan struct{} {
	called := make(chan struct{})
	signal := sync.OnceFunc(func() { close(called) })
	r.beforeEachCall(func(*filespb.Request) error {
		signal()
		return errs.New(errs.Unavailable, "", "an outage")
	})
	return called
}

func (r *rig) endOutage() { r.before.Store(nil) }

// scatter has the other node create a file with more extents than a lookup brings.
func (r *rig) scatter(name string) error {
	ctx := r.t.Context()
	h, err := r.other.Open(ctx, name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	for block := range uint64(20) {
		_, err = h.WriteAt(ctx, []byte("x"), 2*block*files.BlockSize)
	}
	return errors.Join(err, h.Close(ctx))
}

func TestAWriterThatWaitedForAnotherNodeAppendsAfterIt(t *testing.T) {
	r, ctx := rigOf(t, 0, false), t.Context()
	first, err := r.other.Open(ctx, "log", create, 0o644)
	must(t, err)
	finish := sync.OnceValue(func() error {
		_, err := first.Append(ctx, []byte("first"))
		return errors.Join(err, first.Close(ctx))
	})
	r.beforeEachCall(func(call *filespb.Request) error {
		if call.GetOpen() != nil { // the kernel has looked the file up while it was empty
			return finish()
		}
		return nil
	})
	f, err := os.OpenFile(r.dir+"/log", os.O_RDWR|os.O_APPEND, 0)
	must(t, err)
	defer f.Close()
	var cached unix.Statx_t
	must(t, unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &cached))
	if cached.Size != uint64(len("first")) {
		t.Errorf("after the open, the kernel has a size of %d", cached.Size)
	}
	_, err = f.WriteString(" second")
	must(t, err)
	if got, err := os.ReadFile(r.dir + "/log"); string(got) != "first second" {
		t.Errorf("the file has %q, %v", got, err)
	}
}

func TestNoOrderOfAnotherNodesCreationsAndRemovalsGivesESTALE(t *testing.T) {
	open := func(flags int) func(string) error {
		return func(path string) error {
			f, err := os.OpenFile(path, flags, 0o644)
			if err != nil {
				return err
			}
			return f.Close()
		}
	}
	calls := map[string]struct {
		do      func(path string) error
		allowed error
	}{
		"create":          {open(os.O_RDWR | os.O_CREATE), nil},
		"create unshared": {open(os.O_RDWR | os.O_CREATE), nil},
		"read":            {open(os.O_RDONLY), syscall.ENOENT},
		"chmod":           {func(path string) error { return os.Chmod(path, 0o600) }, syscall.ENOENT},
		"truncate":        {func(path string) error { return os.Truncate(path, 1) }, syscall.ENOENT},
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := rigOf(t, 0, name != "create unshared")
			// Bit n of a schedule says that the other node creates or removes the file before the mount's nth call.
			for schedule := range 1 << 5 {
				name, remaining := fmt.Sprint(schedule), atomic.Int64{}
				remaining.Store(int64(schedule))
				r.beforeEachCall(func(*filespb.Request) error {
					if remaining.Swap(remaining.Load()>>1)&1 == 0 || r.other.Remove(t.Context(), name) == nil {
						return nil
					}
					r.scatter(name) // it fails if the mount has been faster
					return nil
				})
				if err := call.do(r.dir + "/" + name); err != nil && !errors.Is(err, call.allowed) {
					t.Errorf("schedule %05b: %v", schedule, err)
				}
			}
		})
	}
}

func TestAnOpenRestartsUnderItsOwnNameAfterTheFileWasSeenUnderAnother(t *testing.T) {
	r, ctx := rigOf(t, 0, false), t.Context()
	var mode atomic.Uint32
	change := func(inode uint64) error {
		_, err := r.other.FS.SetAttr(ctx, &filespb.SetAttr{Inode: inode, Mode: new(0o600 | mode.Add(1)%0o100)})
		return err
	}
	must(t, r.scatter("log"))
	var old unix.Stat_t
	must(t, unix.Stat(r.dir+"/log", &old))
	must(t, change(old.Ino)) // the kernel will ask for the attributes between its lookup and its open

	var rotated atomic.Bool
	r.beforeEachCall(func(call *filespb.Request) error {
		if open := call.GetOpen(); open.GetWrite() {
			return change(open.Inode) // no first attempt has the exact attributes
		}
		if call.GetGetAttr().GetInode() != old.Ino || rotated.Swap(true) {
			return nil
		}
		err := r.other.FS.Rename(ctx, files.RootInode, "log", files.RootInode, "log.1", false)
		return errors.Join(err, r.scatter("log"), unix.Stat(r.dir+"/log.1", new(unix.Stat_t)))
	})
	f, err := os.OpenFile(r.dir+"/log", os.O_WRONLY, 0)
	must(t, err)
	must(t, f.Close())
	if !rotated.Load() {
		t.Error("the open made no call at which the file could be renamed")
	}
}

func TestOtherNodesNeverSeeARewrittenFileEmpty(t *testing.T) {
	dir := mounts(t)
	must(t, os.WriteFile(dir+"/a/f", []byte("old"), 0o644))
	f, err := os.Create(dir + "/a/f")
	must(t, err)
	defer f.Close()
	_, err = f.WriteString("new")
	must(t, err)
	if got, err := os.ReadFile(dir + "/b/f"); string(got) != "old" && string(got) != "new" {
		t.Errorf("before the close, the other node reads %q, %v", got, err)
	}
	must(t, f.Close())
	must(t, os.Truncate(dir+"/a/f", 0))
	if got, err := os.ReadFile(dir + "/b/f"); len(got) != 0 || err != nil {
		t.Errorf("after a truncation by path, the other node reads %q, %v", got, err)
	}
}

// appendAsynchronously submits one write by Linux AIO, and waits for it.
func appendAsynchronously(fd uintptr, data []byte) error {
	type controlBlock struct {
		_             [2]uint64 // data, key and flags
		opcode, _     uint16
		fd            uint32
		buffer, bytes uint64
		_             [3]uint64 // the offset, which an append ignores, and more flags
	}
	const opcodeWrite = 1
	var queue uintptr
	if _, _, errno := unix.Syscall(unix.SYS_IO_SETUP, 1, uintptr(unsafe.Pointer(&queue)), 0); errno != 0 {
		return errno
	}
	defer unix.Syscall(unix.SYS_IO_DESTROY, queue, 0, 0)
	block := &controlBlock{opcode: opcodeWrite, fd: uint32(fd), buffer: uint64(uintptr(unsafe.Pointer(&data[0]))), bytes: uint64(len(data))}
	var pinned runtime.Pinner
	defer pinned.Unpin()
	pinned.Pin(block)
	if _, _, errno := unix.Syscall(unix.SYS_IO_SUBMIT, queue, 1, uintptr(unsafe.Pointer(&block))); errno != 0 {
		return errno
	}
	var event struct{ data, block, result, result2 int64 }
	for errno := unix.EINTR; errno == unix.EINTR; {
		_, _, errno = unix.Syscall6(unix.SYS_IO_GETEVENTS, queue, 1, 1, uintptr(unsafe.Pointer(&event)), 0, 0)
	}
	if event.result != int64(len(data)) {
		return fmt.Errorf("the write returned %d", event.result)
	}
	return nil
}

func TestThePiecesOfAnAsynchronousAppendLandInOrder(t *testing.T) {
	dir := mounts(t)
	data, err := unix.Mmap(-1, 0, 8*mib, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
	must(t, err)
	defer unix.Munmap(data)
	copy(data, pattern(1, len(data)))
	for _, direct := range []int{unix.O_DIRECT, 0} {
		name := fmt.Sprint(direct)
		f, err := os.OpenFile(dir+"/a/"+name, os.O_WRONLY|os.O_CREATE|os.O_APPEND|direct, 0o644)
		must(t, err)
		must(t, errors.Join(appendAsynchronously(f.Fd(), data), appendAsynchronously(f.Fd(), data), f.Close()))
		if got, err := os.ReadFile(dir + "/b/" + name); !bytes.Equal(got, bytes.Repeat(data, 2)) {
			t.Errorf("with flags %#o, the file has %d bytes that are not those written: %v", direct, len(got), err)
		}
	}
}

func TestAMapOfAnAppendedFileSeesTheOtherDescriptorsWrites(t *testing.T) {
	const program = `
import mmap, os, sys
writer = os.open(sys.argv[1] + "/a/f", os.O_WRONLY | os.O_CREAT)
os.write(writer, b"old" * 2000)
appender = os.open(sys.argv[1] + "/a/f", os.O_RDWR | os.O_APPEND)
m = mmap.mmap(appender, 4096)
assert m[:3] == b"old"
os.pwrite(writer, b"new", 0)
assert m[:3] == b"new"
m[3:6] = b"map"
m.flush()
assert open(sys.argv[1] + "/b/f", "rb").read(9) == b"newmapold"`
	if out, err := exec.Command(python(t), "-c", program, mounts(t)).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}
