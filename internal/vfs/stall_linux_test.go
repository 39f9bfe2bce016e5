package vfs_test

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/skiptest"
	"strake/internal/vfs"
)

// The environment of the process that reads the stalled drive.
const stalledDirEnv, stalledWayEnv = "STRAKE_TEST_STALLED_DIR", "STRAKE_TEST_STALLED_WAY"

var stalledWays = []string{"ReadAt", "ReadDirect", string(vfs.EngineUring), string(vfs.EngineAIO), "inline"}

// TestAStalledDriveDoesNotStopGarbageCollection reads a file whose extent tree is not in memory
// from ext4 on a drive that does not answer. The kernel then waits even in calls that promise not
// to. If the Go scheduler were not told of such a call, a collection would stop the whole process.
func TestAStalledDriveDoesNotStopGarbageCollection(t *testing.T) {
	if dir := os.Getenv(stalledDirEnv); dir != "" {
		readStalledDrive(t, dir, os.Getenv(stalledWayEnv))
		return
	}
	drive, dir := mountStallable(t)
	for _, way := range stalledWays {
		t.Run(way, func(t *testing.T) {
			child := exec.Command(os.Args[0], "-test.run=^TestAStalledDriveDoesNotStopGarbageCollection$")
			child.Env = append(os.Environ(), stalledDirEnv+"="+dir, stalledWayEnv+"="+way, "GOMAXPROCS=2")
			in, _ := child.StdinPipe()
			pipe, _ := child.StdoutPipe()
			if err := child.Start(); err != nil {
				t.Fatal(err)
			}
			defer child.Wait()
			defer in.Close()
			out := bufio.NewScanner(pipe)
			if !out.Scan() || out.Text() != "open" {
				skiptest.Missing(t, "cannot read this way here: %v", out.Text())
			}
			stalled, resume := drive.stall()
			defer resume()
			fmt.Fprintln(in, "read")
			<-stalled
			fmt.Fprintln(in, "collect")
			_ = pipe.(*os.File).SetReadDeadline(time.Now().Add(20 * time.Second)) // only ends a failure
			if !out.Scan() || out.Text() != "collected" {
				t.Errorf("the process is frozen: %q, %v", out.Text(), out.Err())
			}
		})
	}
}

// readStalledDrive takes its steps as lines arrive on standard input.
func readStalledDrive(t *testing.T, dir, way string) {
	fsys, err := vfs.NewOS(dir)
	if err != nil {
		t.Fatal(err)
	}
	f, err := fsys.OpenRead(way)
	if err != nil {
		t.Fatal(err)
	}
	read := map[string]func([]byte, int64) (int, error){"ReadAt": f.ReadAt, "ReadDirect": f.ReadDirect}[way]
	goesOn := func() {}
	if way == "inline" {
		read, goesOn = inlineReader(t, f)
	}
	if read == nil {
		e, err := vfs.NewEngine(vfs.EngineKind(way))
		if err != nil {
			t.Fatal(err)
		}
		read = func(p []byte, off int64) (int, error) { return readOne(e, f, p, off) }
	}
	f.Sector()
	in := bufio.NewScanner(os.Stdin)
	fmt.Println("open")
	in.Scan()
	go read(vfs.AlignedBytes(4096), 0)
	in.Scan()
	runtime.GC()
	goesOn()
	fmt.Println("collected")
	in.Scan()
}

// inlineReader returns a read through a busy engine, and a function that waits until the reader or its
// replacement can do other work.
func inlineReader(t *testing.T, stalled vfs.File) (read func([]byte, int64) (int, error), goesOn func()) {
	e, err := vfs.NewEngine(vfs.EngineAIO)
	if err != nil {
		t.Fatal(err)
	}
	healthy, _ := patterned(t, openOS(t), 1)
	done, free := make(chan struct{}, 1), make(chan struct{}, 1)
	notify := func() { free <- struct{}{} }
	submit := func(f vfs.File, p []byte) {
		if e.SubmitInline(notify, &vfs.Read{File: f, Buf: p, Done: func(int, error) func() { done <- struct{}{}; return nil }}) {
			notify()
		}
	}
	last := make(chan struct{})
	return func(p []byte, _ int64) (int, error) {
		for range 100 {
			submit(healthy, p)
			_, _ = <-done, <-free
		}
		close(last)
		submit(stalled, p)
		return 0, nil
	}, func() { _, _ = <-last, <-free }
}

// stallable is a disk image, served through FUSE so that its reads can be held up.
type stallable struct {
	fs.Inode
	image []byte

	mu   sync.Mutex
	hold func() // guarded by mu; called by each read
}

func (s *stallable) Getattr(_ context.Context, _ fs.FileHandle, out *fuse.AttrOut) syscall.Errno {
	out.Mode, out.Size = 0o444, uint64(len(s.image))
	return 0
}

func (s *stallable) Open(context.Context, uint32) (fs.FileHandle, uint32, syscall.Errno) {
	return nil, fuse.FOPEN_DIRECT_IO, 0
}

func (s *stallable) Read(_ context.Context, _ fs.FileHandle, p []byte, off int64) (fuse.ReadResult, syscall.Errno) {
	s.mu.Lock()
	hold := s.hold
	s.mu.Unlock()
	if hold != nil {
		hold()
	}
	return fuse.ReadResultData(p[:copy(p, s.image[min(off, int64(len(s.image))):])]), 0
}

// stall holds up all reads until resume. stalled is closed by the first.
func (s *stallable) stall() (stalled chan struct{}, resume func()) {
	stalled, resumed := make(chan struct{}), make(chan struct{})
	first := sync.OnceFunc(func() { close(stalled) })
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hold = func() { first(); <-resumed }
	return stalled, func() { close(resumed) }
}

// mountStallable mounts ext4 with a fragmented file for each way of reading.
func mountStallable(t *testing.T) (drive *stallable, dir string) {
	if os.Geteuid() != 0 {
		skiptest.Missing(t, "mounting needs root")
	}
	run := func(name string, args ...string) {
		if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
			skiptest.Missing(t, "%s: %v: %s", name, err, out)
		}
	}
	files, image, served, dir := t.TempDir(), filepath.Join(t.TempDir(), "image"), t.TempDir(), t.TempDir()
	sparse := make([]byte, 16*8192)
	for at := 0; at < len(sparse); at += 8192 { // mkfs leaves holes for the blocks of zeros
		sparse[at] = 1
	}
	for _, way := range stalledWays {
		if err := os.WriteFile(filepath.Join(files, way), sparse, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run("mkfs.ext4", "-q", "-b", "4096", "-O", "^has_journal", "-d", files, image, "4M")
	drive, root := &stallable{}, &fs.Inode{}
	var err error
	if drive.image, err = os.ReadFile(image); err != nil {
		t.Fatal(err)
	}
	server, err := fs.Mount(served, root, &fs.Options{MountOptions: fuse.MountOptions{DirectMount: true}, OnAdd: func(ctx context.Context) {
		root.AddChild("image", root.NewPersistentInode(ctx, drive, fs.StableAttr{}), false)
	}})
	if err != nil {
		skiptest.Missing(t, "no FUSE: %v", err)
	}
	t.Cleanup(func() {
		if server.Unmount() != nil { // the loop device lets go of the image asynchronously
			_ = syscall.Unmount(served, syscall.MNT_DETACH)
		}
	})
	run("mount", "-o", "loop,ro", filepath.Join(served, "image"), dir)
	t.Cleanup(func() { run("umount", dir) })
	return drive, dir
}
