package vfs_test

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/skiptest"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/kio"
	"strake/internal/vfs/memfs"
)

func eachEngine(t *testing.T, test func(t *testing.T, e *vfs.Engine)) {
	for _, kind := range []vfs.EngineKind{vfs.EngineUring, vfs.EngineAIO, vfs.EngineThreads} {
		t.Run(string(kind), func(t *testing.T) {
			e, err := vfs.NewEngine(kind)
			if err != nil {
				skiptest.Missing(t, "%v", err)
			}
			test(t, e)
		})
	}
}

// patterned returns a file of so many blocks, each unlike the others, and its bytes.
func patterned(t *testing.T, fsys vfs.FS, blocks int) (vfs.File, []byte) {
	t.Helper()
	f, err := fsys.Create("f")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	data := vfs.AlignedBytes(blocks * 4096)
	for i := range data {
		data[i] = byte(i>>12 + i>>20 + i)
	}
	if _, err := f.WriteDirect(data, 0, false); err != nil {
		t.Fatal(err)
	}
	return f, data
}

func readOne(e *vfs.Engine, f vfs.File, p []byte, off int64) (n int, err error) {
	done := make(chan struct{})
	e.Submit(&vfs.Read{File: f, Buf: p, Off: off, Done: func(got int, failed error) func() {
		n, err = got, failed
		return func() { close(done) }
	}})
	<-done
	return n, err
}

func TestAnEngineCompletesMoreReadsThanItsQueueHolds(t *testing.T) {
	const blocks, submitters = 3 * kio.Depth, 3
	eachEngine(t, func(t *testing.T, e *vfs.Engine) {
		f, want := patterned(t, openOS(t), blocks)
		_, direct := vfs.DirectFd(f)
		most := runtime.NumGoroutine() + 20
		var pending sync.WaitGroup
		for range submitters {
			got, reads := vfs.AlignedBytes(len(want)), make([]*vfs.Read, blocks)
			for i := range reads {
				p := got[i*4096:][:4096]
				reads[i] = &vfs.Read{File: f, Buf: p, Off: int64(i * 4096), Done: func(n int, err error) func() {
					defer pending.Done()
					if n != len(p) || err != nil || !bytes.Equal(p, want[i*4096:][:4096]) {
						t.Errorf("block %d: %d bytes, %v, or the wrong ones", i, n, err)
					}
					if n := runtime.NumGoroutine(); direct && e.Kind() != vfs.EngineThreads && n > most {
						t.Errorf("%d goroutines, want none for each read", n)
					}
					return nil
				}}
			}
			pending.Add(blocks)
			go e.Submit(reads...)
		}
		pending.Wait()
	})
}

func TestAnEngineReadsLikeReadDirect(t *testing.T) {
	eachEngine(t, func(t *testing.T, e *vfs.Engine) {
		for _, fsys := range []vfs.FS{openOS(t), memfs.New(memfs.Options{})} {
			f, want := patterned(t, fsys, 4)
			for _, c := range []struct {
				skew, off, length, n int
				err                  error
			}{{0, 4096, 8192, 8192, nil}, {0, 8192, 16384, 8192, io.EOF}, {0, 16384, 4096, 0, io.EOF}, {1, 4096, 4096, 4096, nil}, {0, 5, 100, 100, nil}} {
				p := vfs.AlignedBytes(c.skew + c.length)[c.skew:]
				if n, err := readOne(e, f, p, int64(c.off)); n != c.n || err != c.err || !bytes.Equal(p[:n], want[c.off:][:n]) {
					t.Errorf("%T, %+v: got %d bytes, %v", fsys, c, n, err)
				}
			}
		}
	})
}

// badDescriptor is a file whose direct descriptor the kernel refuses.
type badDescriptor struct{ vfs.File }

func (badDescriptor) DirectFd() (int, bool) { return 1 << 30, true }

func TestAnEngineReportsErrorsAndRepeatsWhatTheKernelRefuses(t *testing.T) {
	eachEngine(t, func(t *testing.T, e *vfs.Engine) {
		fault := faultfs.NewFault(openOS(t))
		f, want := patterned(t, fault, 1)
		p := vfs.AlignedBytes(4096)
		if _, err := readOne(e, badDescriptor{f}, p, 0); err != nil || !bytes.Equal(p, want) {
			t.Errorf("a refused read was not repeated: %v", err)
		}
		fault.FailAt(fault.Ops()+1, syscall.EIO)
		if _, err := readOne(e, f, p, 0); !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v, want the injected error", err)
		}
	})
}

// refuseOnThisThread makes a system call fail as a container's seccomp profile would.
func refuseOnThisThread(call uint32) error {
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: call, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return err
	}
	program := &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(program))); errno != 0 {
		return errno
	}
	return nil
}

func TestAutoFallsBackWhereAnEngineIsRefused(t *testing.T) {
	runtime.LockOSThread() // for good, so that the thread ends with the test
	for _, c := range []struct {
		call          uint32
		refused, next vfs.EngineKind
	}{{unix.SYS_IO_SETUP, vfs.EngineAIO, vfs.EngineUring}, {unix.SYS_IO_URING_SETUP, vfs.EngineUring, vfs.EngineThreads}} {
		if err := refuseOnThisThread(c.call); err != nil {
			skiptest.Missing(t, "no seccomp: %v", err)
		}
		if _, err := vfs.NewEngine(c.refused); !errors.Is(err, errs.InvalidArgument) {
			t.Errorf("forcing %s: got %v, want an error", c.refused, err)
		}
		if e, err := vfs.NewEngine(vfs.EngineAuto); err != nil || e.Kind() != c.next {
			t.Errorf("without %s: got %v, %v; want %s", c.refused, e, err, c.next)
		}
	}
	if _, err := vfs.NewEngine("spdk"); !errors.Is(err, errs.InvalidArgument) {
		t.Errorf("an unknown engine: got %v", err)
	}
}

func TestScatteredWritesLandAtTheirOffsets(t *testing.T) {
	const blocks = 2 * (kio.Depth + 10)
	f, want := patterned(t, openOS(t), blocks)
	var extents []vfs.Extent
	for i := 0; i < blocks; i += 2 {
		p := want[i*4096:][:4096]
		p[0], p[4095] = ^p[0], ^p[4095]
		if i == 2 {
			p = append(make([]byte, 1, 4097), p...)[1:] // unaligned memory, which the kernel refuses
		}
		extents = append(extents, vfs.Extent{Buf: p, Off: int64(i * 4096)})
	}
	if err := vfs.WriteScattered(f, extents); err != nil {
		t.Fatal(err)
	}
	got := make([]byte, len(want))
	if _, err := f.ReadDirect(got, 0); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file differs from what was written, %v", err)
	}
}
