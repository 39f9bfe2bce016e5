package chunkd

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"strake/chunkd/format"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
	"strake/proto/pb"
)

// A device that answers nothing does not fail by itself: what it holds would never be
// made again elsewhere. Should it answer after all, it is up again.
func TestADeviceThatHangsIsDownUntilItAnswers(t *testing.T) { synctest.Test(t, hangAndAnswer) }

func hangAndAnswer(t *testing.T) {
	d := deviceOn(t, memfs.New(memfs.Options{Capacity: 1 << 30}))
	p := newProber(d)
	s := &Server{devices: []*device{d}, probers: []*prober{p}}
	said := func(want string) {
		t.Helper()
		if got := s.report()[0].State; got != want {
			t.Errorf("the device is said to be %s, want %s", got, want)
		}
	}
	said("up")
	p.begin()
	time.Sleep(hungAfter / 2)
	said("up")
	time.Sleep(hungAfter)
	said("down")
	p.end()
	said("up")
}

func TestADiskThatHangsHoldsNoHeartbeatUp(t *testing.T) {
	disk := faultfs.NewFault(memfs.New(memfs.Options{Capacity: 1 << 30}))
	s := &Server{devices: []*device{deviceOn(t, disk)}}
	defer s.done.Wait()
	s.report()
	answers := make(chan struct{})
	defer close(answers)
	disk.Hook(func(faultfs.Op) error { <-answers; return nil })
	told := make(chan uint64, 1)
	s.done.Go(func() {
		s.report()
		told <- s.report()[0].TotalBytes
	})
	select {
	case total := <-told:
		if total != 1<<30 {
			t.Errorf("the device is said to have %d bytes, want what it had before", total)
		}
	case <-time.After(5 * time.Second):
		t.Error("the report waits for the disk")
	}
}

func TestADiskThatHangsHoldsNoStatusUp(t *testing.T) {
	disk := faultfs.NewFault(memfs.New(memfs.Options{Capacity: 1 << 30}))
	cfg := disks{}.config(startMetaOn(t, network.Policy{}), "a")
	cfg.FS = func(string) (vfs.FS, error) { return disk, nil }
	s := started(t, cfg)
	conn, err := s.meta.Pool().Get(s.ControlAddress())
	if err != nil {
		t.Fatal(err)
	}
	answers := make(chan struct{})
	defer close(answers)
	disk.Hook(func(faultfs.Op) error { <-answers; return nil })
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	got, err := pb.NewChunkClient(conn).ChunkStatus(ctx, &pb.ChunkStatusRequest{})
	if err != nil || got.Devices[0].TotalBytes != 1<<30 {
		t.Errorf("got %v (%v), want the size that the device had before", got, err)
	}
}

func deviceOn(t *testing.T, disk vfs.FS) *device {
	t.Helper()
	if err := store.Format(disk, format.Superblock{Cell: 1, UUID: layout.UUID{1}}); err != nil {
		t.Fatal(err)
	}
	st, err := store.Open(disk, format.Superblock{}, store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { st.Close() })
	return &device{store: st}
}
