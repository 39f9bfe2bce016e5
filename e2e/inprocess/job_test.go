package inprocess

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

const (
	jobPiece  = 64 << 10
	jobVolume = 4 * mib
	// jobWindow is how long rates are measured, after they have had as long to settle.
	jobWindow = 4 * time.Second
)

// emulatedReads is a file system whose reads of job pieces take the time of an emulated device.
// Nothing else does: a store sleeping under one of its mutexes would stop fake time.
type emulatedReads struct {
	vfs.FS
	device vfs.File
}

type emulatedFile struct {
	vfs.File
	device vfs.File
}

func (e emulatedReads) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return emulatedFile{f, e.device}, nil
}

func (e emulatedReads) Create(path string) (vfs.File, error)   { return e.wrap(e.FS.Create(path)) }
func (e emulatedReads) Open(path string) (vfs.File, error)     { return e.wrap(e.FS.Open(path)) }
func (e emulatedReads) OpenRead(path string) (vfs.File, error) { return e.wrap(e.FS.OpenRead(path)) }

func (f emulatedFile) ReadAt(p []byte, off int64) (int, error) {
	f.wait(p)
	return f.File.ReadAt(p, off)
}

func (f emulatedFile) ReadDirect(p []byte, off int64) (int, error) {
	f.wait(p)
	return f.File.ReadDirect(p, off)
}

func (f emulatedFile) wait(p []byte) {
	if len(p) >= 16<<10 && len(p) <= jobPiece {
		_, _ = f.device.ReadAt(p, 0) // only its time counts
	}
}

// startEmulated starts three chunk servers whose devices read 2 MiB/s. It also returns an administrator.
func startEmulated(t *testing.T, tls bool) (*Cell, *client.Cell) {
	shape := got[vfs.ShapeSpec](t)(vfs.ParseShape("read=2MiB,latency=100us"))
	c := start(t, Options{Chunkds: 3, Direct: true, TLS: tls, Disk: func(int) (vfs.FS, error) {
		device, err := vfs.NewShape(memfs.New(memfs.Options{}), shape, nil).Create("device")
		if err == nil {
			_, err = device.WriteAt(make([]byte, jobPiece), 0)
		}
		return emulatedReads{memfs.New(memfs.Options{}), device}, err
	}})
	return c, measured(t, c)
}

// measured returns an administrator, once its writes have given the devices a capacity.
func measured(t *testing.T, c *Cell) *client.Cell {
	admin := c.Dial()
	c.Eventually("the devices report their capacity", func() error {
		if _, capacity, err := admin.Reservations(t.Context(), ""); err != nil || capacity.Total.Bytes >= 4*mib {
			return err
		}
		name := fmt.Sprint("v", time.Now().UnixNano())
		create(t, admin, name, 2*jobVolume, 2, 1)
		v := open(t, admin, name, writing)
		write(t, v, pattern(1, 2*jobVolume), 0)
		closed(t, v)
		time.Sleep(slow * time.Second) // a heartbeat
		return errors.New("not yet")
	})
	return admin
}

func reserve(t *testing.T, c *Cell, cell *client.Cell, job string, bytes int64) {
	c.Eventually("job "+job+" is admitted", func() error {
		return errOf(cell.Reserve(t.Context(), client.Reservation{Job: job, Class: "training", Rate: client.Rate{Bytes: bytes}, TTL: time.Hour}, false))
	})
}

func reservation(t *testing.T, cell *client.Cell, job string) client.Reservation {
	t.Helper()
	list, _, err := cell.Reservations(t.Context(), job)
	succeeds(t, err)
	return list[0]
}

// jobLoad keeps depth reads in flight on a volume.
type jobLoad struct {
	volume *client.Volume
	depth  int
	bytes  atomic.Int64
}

func (l *jobLoad) run(ctx context.Context, t *testing.T, seed uint64) {
	rng, p := rand.New(rand.NewPCG(seed, 0)), make([]byte, jobPiece)
	for ctx.Err() == nil {
		if _, err := l.volume.ReadAt(p, rng.Int64N(jobVolume/jobPiece)*jobPiece); err != nil {
			t.Error(err)
			return
		}
		if l.bytes.Add(jobPiece) > 64*mib {
			t.Error("the devices are not emulated") // fake time would never advance
			return
		}
	}
}

// measureLoads returns the bytes per second of each load, and calls during before they stop.
func measureLoads(t *testing.T, during func(), loads ...*jobLoad) (rates []float64) {
	ctx, stop := context.WithCancel(t.Context())
	var group sync.WaitGroup
	defer group.Wait()
	defer stop()
	for i, l := range loads {
		for n := range l.depth {
			group.Go(func() { l.run(ctx, t, uint64(i<<16+n)) })
		}
	}
	time.Sleep(jobWindow)
	for _, l := range loads {
		l.bytes.Store(0)
	}
	time.Sleep(jobWindow)
	for _, l := range loads {
		rates = append(rates, float64(l.bytes.Load())/jobWindow.Seconds())
	}
	during()
	t.Logf("bytes per second: %.0f", rates)
	return rates
}

// The jobs share one session, as they do behind an agent. The volume's data is on two devices, so an
// even share would be 1.33 MiB/s, and one by reads in flight 0.67.
func TestTwoJobsOfOneTenantGetTheirReservationsBesideAGreedyThird(t *testing.T) {
	long(t) // it counts on the usual heartbeat interval, which race builds stretch
	bubble(t, func(t *testing.T) {
		c, _ := startEmulated(t, true)
		withTenants(t, c, "acme")
		acme := c.DialAs(c.PolicyOf(identity.Client, "trainer", "acme"))
		create(t, acme, "v", jobVolume, 2, 1)
		v := open(t, acme, "v", writing)
		write(t, v, pattern(1, jobVolume), 0)
		closed(t, v)
		reserved := []int64{2 * mib, 5 * mib / 4}
		var loads []*jobLoad
		for i, depth := range []int{8, 8, 32} {
			job := fmt.Sprint("job-", i)
			if i < len(reserved) {
				reserve(t, c, acme, job, reserved[i])
			}
			loads = append(loads, &jobLoad{volume: open(t, acme.ForJob(job, ""), "v", client.OpenOptions{}), depth: depth})
		}
		var shown client.Reservation
		rates := measureLoads(t, func() { shown = reservation(t, acme, "job-0") }, loads...)
		for i, want := range reserved {
			if part := rates[i] / float64(want); part < 0.9 {
				t.Errorf("job %d got %.2f of its reservation, want at least 0.9", i, part)
			}
		}
		if part := float64(shown.Delivered.Bytes) / rates[0]; !shown.Bound || part < 0.5 || part > 2 {
			t.Errorf("the cell shows %+v for a job that read %.0f bytes per second", shown, rates[0])
		}
	})
}

func TestATenantCannotUseAnotherTenantsJob(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _ := startEmulated(t, true)
		withTenants(t, c, "acme", "rival")
		acme := c.DialAs(c.PolicyOf(identity.Client, "trainer", "acme"))
		rival := c.DialAs(c.PolicyOf(identity.Client, "rival", "rival"))
		createTagged(t, acme, "v", "t", pattern(1, jobPiece))
		succeeds(t, errOf(acme.ShareTag(t.Context(), "v@t", "rival")))
		reserve(t, c, acme, "run", mib)
		reserve(t, c, rival, "own", mib)
		var handles []*client.Volume
		for _, job := range []string{"run", "acme/run", "own"} {
			handles = append(handles, open(t, rival.ForJob(job, ""), "acme/v@t", client.OpenOptions{}))
			rival.ForJob(job, "").ReportStall(time.Second)
		}
		c.Eventually("the rival's own job shows its reads and its stall", func() error {
			for _, v := range handles {
				holds(t, v, pattern(1, jobPiece), 0)
			}
			if r := reservation(t, rival, "own"); !r.Bound || r.Stall != time.Second {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		if r := reservation(t, acme, "run"); r.Bound || r.Stall != 0 {
			t.Errorf("another tenant changed the job: %+v", r)
		}
	})
}

func TestAJobsWritesCountAndCloseReportsItsLastStall(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, admin := startEmulated(t, false)
		trainer := c.Dial().ForJob("run", "")
		create(t, trainer, "v", mib, 2, 1)
		v := open(t, trainer, "v", writing)
		write(t, v, pattern(1, block), 0)
		reserve(t, c, admin, "run", mib) // after the job has connected
		c.Eventually("the job's writes are delivered", func() error {
			write(t, v, pattern(1, block), 0)
			flush(t, v)
			if r := reservation(t, admin, "run"); r.Delivered.Bytes == 0 {
				return fmt.Errorf("%+v", r)
			}
			return nil
		})
		trainer.ReportStall(time.Second)
		trainer.ForJob("not UTF-8: \xff", "").ReportStall(time.Second)
		succeeds(t, trainer.Close())
		if r := reservation(t, admin, "run"); r.Stall != time.Second {
			t.Errorf("stalled for %v, want 1s", r.Stall)
		}
	})
}

func TestReadsFromTheServersCacheCountForTheirJobAndClass(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Direct: true, ReadCache: 8 * mib})
		admin := measured(t, c)
		reserve(t, c, admin, "run", mib)
		trainer, data := c.Dial().ForJob("run", "training"), pattern(1, jobPiece)
		create(t, trainer, "v", mib, 2, 1)
		v := open(t, trainer, "v", writing)
		write(t, v, data, 0)
		closed(t, v)
		v = open(t, trainer, "v", client.OpenOptions{})
		// tenASecond reads for a while, and returns what the servers have counted since their start.
		tenASecond := func(seconds int) (bytes, turns uint64) {
			for range 10 * seconds {
				holds(t, v, data, 0)
				time.Sleep(100 * time.Millisecond)
			}
			for _, server := range sure(admin.Figures(t.Context())) {
				for _, f := range server.Classes {
					if f.Class != uint32(layout.ClassTraining) {
						continue
					}
					bytes += f.ReadBytes
					for _, n := range f.Service {
						turns += n
					}
				}
			}
			return bytes, turns
		}
		bytesBefore, turnsBefore := tenASecond(1)
		if bytes, turns := tenASecond(30); bytes-bytesBefore != 300*jobPiece || turns != turnsBefore {
			t.Errorf("the class has read %d bytes in %d turns at the devices, want %d in none", bytes-bytesBefore, turns-turnsBefore, 300*jobPiece)
		}
		if r := reservation(t, admin, "run"); !r.Bound || r.Delivered.Bytes < 5*jobPiece || r.Served.Bytes < 5*jobPiece {
			t.Errorf("a job that reads %d bytes a second has %+v", 10*jobPiece, r)
		}
	})
}

func TestAClassesDSCPCanBeCleared(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 1}), t.Context()
		cell := c.Dial()
		class := got[client.Class](t)(cell.Class(ctx, "training"))
		class.DSCP = 34
		class = got[client.Class](t)(cell.SetClass(ctx, class))
		if class.DSCP != 34 {
			t.Fatalf("got DSCP %d, want 34", class.DSCP)
		}
		class.DSCP = 0
		if class = got[client.Class](t)(cell.SetClass(ctx, class)); class.DSCP != 0 {
			t.Errorf("could not clear DSCP %d", class.DSCP)
		}
	})
}
