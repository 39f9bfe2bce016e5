package chunkd

import (
	"context"
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
)

// faulty puts a Fault over one directory of a configuration.
func faulty(cfg *Config, dir string) *faultfs.Fault {
	below := cfg.FS
	disk, _ := below(dir)
	fault := faultfs.NewFault(disk)
	cfg.FS = func(name string) (vfs.FS, error) {
		if name == dir {
			return fault, nil
		}
		return below(name)
	}
	return fault
}

func TestAHungDiskDoesNotHoldUpTheStartAndJoinsLater(t *testing.T) {
	for name, hangs := range map[string]func(faultfs.Op) bool{
		"reading the superblock": func(faultfs.Op) bool { return true },
		"opening the store":      func(op faultfs.Op) bool { return op.Kind == faultfs.OpSync },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m, d := startMeta(t), disks{}
				if err := started(t, d.config(m, "a", "b")).Close(); err != nil {
					t.Fatal(err)
				}
				cfg, responds := d.config(m, "a", "b"), make(chan struct{})
				cfg.DiskTimeout = diskWait
				faulty(&cfg, "a").Hook(func(op faultfs.Op) error {
					if hangs(op) {
						<-responds
					}
					return nil
				})
				ctx, cancel := context.WithCancel(t.Context())
				result := make(chan error, 1)
				go func() { result <- Run(ctx, cfg) }()
				if beat := <-m.beats; len(beat.Devices) != 1 || beat.Devices[0].Path != "b" || len(beat.Unused) != 1 || !strings.Contains(beat.Unused[0].Reason, "does not respond") {
					t.Errorf("heartbeat %v", beat)
				}
				close(responds)
				for len((<-m.beats).Devices) < 2 {
				}
				cancel()
				if err := <-result; err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestRunFailsOnceAllDevicesHaveFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := startMeta(t), disks{}
		cfg := d.config(m, "a", "b")
		a, b := faulty(&cfg, "a"), faulty(&cfg, "b")
		m.set(func() { m.probes = true })
		result := make(chan error, 1)
		go func() { result <- Run(t.Context(), cfg) }()
		failSyncs := func(op faultfs.Op) error {
			if op.Kind == faultfs.OpSync || op.Kind == faultfs.OpWrite {
				return syscall.EIO
			}
			return nil
		}
		<-m.beats
		a.Hook(failSyncs)
		for (<-m.beats).Devices[0].State != "down" {
		}
		<-m.beats // it runs on with the other
		b.Hook(failSyncs)
		if err := <-result; !errors.Is(err, syscall.EIO) || !strings.Contains(err.Error(), "all devices have failed") {
			t.Errorf("got %v", err)
		}
	})
}

// A copy can pass the check just before its original registers.
func TestARefusedRegistrationLeavesTheIncarnation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := startMeta(t), disks{}
		if err := started(t, d.config(m, "a")).Close(); err != nil {
			t.Fatal(err)
		}
		m.set(func() { m.refuses = true })
		if _, err := Start(t.Context(), d.config(m, "a")); !errors.Is(err, errs.Conflict) {
			t.Fatalf("got %v", err)
		}
		if super, err := store.Inspect(d["a"]); err != nil || super.Incarnation != 1 {
			t.Errorf("incarnation %d (%v), want 1", super.Incarnation, err)
		}
		m.set(func() { m.refuses = false })
		if got := started(t, d.config(m, "a")).devices[0].store.Incarnation(); got != 3 {
			t.Errorf("incarnation %d, want 3: 2 was used", got)
		}
	})
}

func TestTheOpenFileLimitIsNeverOverbooked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, devices := range []int{1, 3, maxDevices} {
			for limit := 16; limit < 1<<20; limit += limit / 4 {
				b, err := divideFiles(limit, devices)
				if err == nil && (ownFiles+devices*b.device+b.data+b.control > limit || b.device < store.LeastFiles || b.data < 16 || b.control < 8) {
					t.Errorf("%d devices in %d descriptors: %+v", devices, limit, b)
				}
			}
			if b, err := divideFiles(ampleFiles(devices), devices); err != nil || b.device != store.MostFiles {
				t.Errorf("%d devices at the recommended limit: %+v, %v", devices, b, err)
			}
		}
		cfg := disks{}.config(startMeta(t), "a")
		cfg.OpenFiles = 64
		if _, err := Start(t.Context(), cfg); !errors.Is(err, errs.InvalidArgument) || !strings.Contains(errs.HintOf(err), "ulimit -n") {
			t.Errorf("64 descriptors: got %v", err)
		}
	})
}

func TestADeviceRemembersTheLatestRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := startMeta(t), disks{}
		m.set(func() { m.restored = 77 })
		s := started(t, d.config(m, "a"))
		for (<-m.beats).Restored != 77 {
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		<-m.registered
		m.set(func() { m.restored = 0 })
		started(t, d.config(m, "a"))
		if got := (<-m.registered).Restored; got != 77 {
			t.Errorf("it registers with restore %d, want 77", got)
		}
	})
}

func FuzzDecodeNumber(f *testing.F) {
	f.Add(encodeNumber(1 << 50))
	f.Fuzz(func(t *testing.T, b []byte) {
		if n := decodeNumber(b); n != 0 && string(encodeNumber(n)) != string(b) {
			t.Errorf("%q is read as %d", b, n)
		}
	})
}
