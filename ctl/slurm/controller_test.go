package slurm

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/network/memnet"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/node/agent"
)

// These tests run on fake time, with a real cell. Those in e2e/slurm have a real Slurm.

const (
	mib                  = 1 << 20
	alice, bob, stranger = 70001, 70002, 70003
	speechGroup          = 80002 // bob's
)

// queue is a Scheduler whose jobs the test sets.
type queue struct {
	mu   sync.Mutex
	jobs map[JobID]Job
	down error
}

func (*queue) Owner(context.Context) (string, error) { return "0a0a0a", nil }

func (*queue) Cluster(context.Context) (string, error) { return "lab", nil }

func (q *queue) Jobs(context.Context, JobID) (map[JobID]Job, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.down != nil {
		return nil, q.down
	}
	return maps.Clone(q.jobs), nil
}

func (q *queue) SetAdminComment(_ context.Context, id JobID, text string) error {
	q.change(id, func(j *Job) { j.AdminComment = text })
	return nil
}

func (*queue) Groups(_ context.Context, uid uint32) ([]uint32, error) {
	return map[uint32][]uint32{bob: {speechGroup}}[uid], nil
}

func (q *queue) change(id JobID, change func(*Job)) {
	q.mu.Lock()
	defer q.mu.Unlock()
	job := q.jobs[id]
	change(&job)
	q.jobs[id] = job
}

// diskClock lets disks take time only during calibration, which never ends otherwise.
type diskClock struct{ calibrating atomic.Bool }

func (*diskClock) Now() time.Time { return time.Now() }

func (c *diskClock) Sleep(d time.Duration) {
	if c.calibrating.Load() {
		time.Sleep(d)
	}
}

type fixture struct {
	*testing.T
	Controller
	queue    *queue
	cluster  *inprocess.Cell
	admin    *client.Cell
	capacity int64
	cellDown atomic.Bool
}

func run(t *testing.T, test func(f *fixture)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		clock := &diskClock{}
		disk := func(int) (vfs.FS, error) {
			return vfs.NewShape(memfs.New(memfs.Options{Capacity: 1 << 40}), vfs.ShapeSpec{Read: 60 * mib, Write: 60 * mib, IOPS: 4000}, clock), nil
		}
		f := &fixture{T: t, queue: &queue{jobs: map[JobID]Job{}}, cluster: inprocess.Start(t, inprocess.Options{Network: memnet.New(), Chunkds: 3, Disk: disk})}
		f.admin = f.cluster.Dial()
		f.Site = Site{Slurm: f.queue, Dial: f.dial, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
			Tenants: []agent.TenantUsers{{Tenant: "vision", Users: []uint32{alice}}, {Tenant: "speech", Groups: []uint32{speechGroup}}}}
		clock.calibrating.Store(true)
		_, err := f.admin.Calibrate(t.Context(), 0, 100*time.Millisecond)
		clock.calibrating.Store(false)
		f.ok(err)
		f.cluster.Eventually("all devices are measured", func() error {
			_, c, err := f.admin.Reservations(t.Context(), "")
			if f.capacity = c.Total.Bytes; c.Unmeasured > 0 || f.capacity == 0 {
				return fmt.Errorf("%+v", c)
			}
			return err
		})
		test(f)
	})
}

func (f *fixture) dial(ctx context.Context, tenant string) (*client.Cell, error) {
	if f.cellDown.Load() {
		return nil, errs.New(errs.Unavailable, "", "no server answers")
	}
	return client.Dial(ctx, f.cluster.Config(client.Config{Tenant: tenant}))
}

func (f *fixture) ok(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// submit queues a job, and returns the result of its stage-in.
func (f *fixture) submit(id JobID, uid uint32, settings string, args ...any) <-chan error {
	f.queue.change(id, func(j *Job) {
		*j = Job{ID: id, State: pending, UID: uid, GID: uid, Priority: 1, Directives: "#STRAKE " + fmt.Sprintf(settings, args...)}
	})
	result := make(chan error, 1)
	go func() {
		_, err := f.StageIn(f.Context(), id)
		result <- err
	}()
	return result
}

func (f *fixture) setState(id JobID, state string) {
	f.queue.change(id, func(j *Job) { j.State = state })
}

func (f *fixture) awaitComment(id JobID, text string) {
	f.Helper()
	f.cluster.Eventually("the job says why it waits", func() error {
		if job, _ := f.job(f.Context(), id); !strings.Contains(job.AdminComment, text) {
			return fmt.Errorf("got %q, want %q", job.AdminComment, text)
		}
		return nil
	})
}

func (f *fixture) volume(name string) {
	f.Helper()
	_, err := f.admin.CreateVolume(f.Context(), name, client.VolumeOptions{Size: 64 * mib})
	f.ok(err)
}

// holds compares the names of all reservations and volumes.
func (f *fixture) holds(want ...string) {
	f.Helper()
	reservations, _, err := f.admin.Reservations(f.Context(), "")
	f.ok(err)
	volumes, err := f.admin.Volumes(f.Context(), "", false)
	f.ok(err)
	var got []string
	for _, r := range reservations {
		got = append(got, r.Job)
	}
	for _, v := range volumes {
		got = append(got, v.Name)
	}
	if slices.Sort(got); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		f.Fatalf("the cell has %q, want %q", got, want)
	}
}

func (f *fixture) sync() Changes {
	f.Helper()
	done, err := f.Sync(f.Context())
	f.ok(err)
	return done
}

func TestAJobWaitsForTheCellAndThenForBandwidth(t *testing.T) {
	run(t, func(f *fixture) {
		f.ok(<-f.submit(1, alice, "bandwidth=%d", f.capacity*2/3))
		f.cellDown.Store(true)
		second := f.submit(2, bob, "bandwidth=%d", f.capacity*2/3)
		f.awaitComment(2, "no server answers")
		f.cellDown.Store(false)
		f.awaitComment(2, "is free")
		if _, err := f.PreRun(f.Context(), 2); errs.KindOf(err) != errs.NoSpace {
			f.Fatalf("pre-run without a reservation: %v", err)
		}
		_, err := f.Teardown(f.Context(), 1, false)
		f.ok(err)
		f.ok(<-second)
		_, err = f.PreRun(f.Context(), 2)
		f.ok(err)
		f.holds("speech/slurm.lab.2")
		if job, _ := f.job(f.Context(), 2); job.AdminComment != "" {
			f.Errorf("the comment %q remains", job.AdminComment)
		}
		f.ok(<-f.submit(2, bob, "iops=100 class=inference")) // Slurm has lost its state, and used the ID again
	})
}

func TestAStageInThatSlurmHasLostEndsWithItsJob(t *testing.T) {
	run(t, func(f *fixture) {
		result := f.submit(1, alice, "bandwidth=%d", 2*f.capacity)
		f.awaitComment(1, "whole capacity")
		f.setState(1, "CANCELLED")
		if err := <-result; errs.KindOf(err) != errs.Canceled {
			f.Fatal(err)
		}
	})
}

func TestStageInFailsIfWaitingCannotHelp(t *testing.T) {
	run(t, func(f *fixture) {
		f.volume("vision/faces")
		_, err := f.admin.CreateSnapshots(f.Context(), "vision/faces@v1")
		f.ok(err)
		quota, classes := uint64(100*mib), []string{"training"}
		_, err = f.admin.CreateTenant(f.Context(), "vision", client.TenantChange{QuotaBytes: &quota, Classes: &classes})
		f.ok(err)
		for _, c := range []struct {
			uid      uint32
			settings string
			want     errs.Kind
		}{
			{alice, "dataset=faces@v1", errs.OK},
			{alice, "dataset=faces@v2 bandwidth=1MiB", errs.NotFound},
			{bob, "dataset=faces@v1", errs.NotFound},
			{bob, "dataset=vision/faces@v1 bandwidth=1MiB", errs.NotFound},
			{stranger, "bandwidth=1MiB", errs.PermissionDenied},
			{alice, "class=nonesuch", errs.NotFound},
			{alice, "class=inference", errs.PermissionDenied},
			{alice, "scratch=1GiB", errs.TooLarge},
		} {
			if err := <-f.submit(1, c.uid, "%s", c.settings); errs.KindOf(err) != c.want {
				f.Errorf("user %d, %s: got %v, want %v", c.uid, c.settings, err, c.want)
			}
		}
		f.holds("vision/faces")
		result := f.submit(2, alice, "scratch=64MiB")
		f.awaitComment(2, "quota has no room")
		f.ok(f.admin.RemoveVolume(f.Context(), "vision/faces", true))
		f.ok(<-result)
	})
}

func TestAJobGetsNoNodesForScratchThatTheCellCannotHold(t *testing.T) {
	run(t, func(f *fixture) {
		f.ok(<-f.submit(1, alice, "scratch=1GiB"))
		result := f.submit(2, alice, "bandwidth=1MiB scratch=1PiB")
		f.awaitComment(2, "scratch of 1.0 PiB is more than the cell's whole capacity")
		f.holds()
		f.setState(2, "CANCELLED")
		if err := <-result; errs.KindOf(err) != errs.Canceled {
			f.Fatal(err)
		}
	})
}

func TestAClusterLeavesTheScratchOfAnotherWithItsName(t *testing.T) {
	run(t, func(f *fixture) {
		const theirs = "vision/slurm.lab.1.n1.0b0b0b"
		f.volume(theirs)
		f.volume("vision/slurm.lab.1.n1.0a0a0a")
		_, err := f.Sync(f.Context())
		f.ok(err)
		_, err = f.Teardown(f.Context(), 1, true)
		f.ok(err)
		f.holds(theirs)
	})
	config := "ClusterName = lab\nSlurmctldHost[0]        = %s\nSlurmctldHost[1]        = %s\nSlurmctldPort           = 6817\n"
	if one := ownerOf(fmt.Sprintf(config, "a", "b")); one == ownerOf(fmt.Sprintf(config, "c", "b")) || one != ownerOf(fmt.Sprintf(config, "a", "c")) {
		t.Error("the owner does not depend on exactly the primary controller")
	}
}

func TestTeardownWaitsForTheJobAndFencesItsNode(t *testing.T) {
	run(t, func(f *fixture) {
		const scratch = "vision/slurm.lab.1.n1"
		f.ok(<-f.submit(1, alice, "bandwidth=1MiB scratch=64MiB"))
		f.volume(scratch)
		f.volume("vision/slurm.lab.11.n1")
		node := f.cluster.Dial()
		defer node.Abandon()
		writer, err := node.Open(f.Context(), scratch, client.OpenOptions{Write: true})
		f.ok(err)
		f.setState(1, completing)
		result := make(chan error, 1)
		go func() {
			_, err := f.Teardown(f.Context(), 1, false)
			result <- err
		}()
		time.Sleep(10 * time.Second)
		_, err = writer.WriteAt(make([]byte, 4096), 0)
		f.ok(err)
		f.ok(writer.Flush(f.Context()))
		f.setState(1, "NODE_FAIL")
		f.ok(<-result)
		f.holds("vision/slurm.lab.11.n1")
		_, err = f.Teardown(f.Context(), 11, true) // a job that Slurm has forgotten
		f.ok(err)
		f.holds()
		if removed, err := f.admin.Volumes(f.Context(), "", true); err != nil || len(removed) > 0 {
			f.Errorf("scratch is kept for undelete: %v, %v", removed, err)
		}
	})
}

func TestSyncFreesOnlyWhatIsOverAndRestoresWhatRuns(t *testing.T) {
	for name, first := range map[string]string{"certificate for all tenants": "", "certificate for two": "vision"} {
		t.Run(name, func(t *testing.T) { run(t, func(f *fixture) { testSync(f, first) }) })
	}
}

func testSync(f *fixture, first string) {
	f.Dial = func(ctx context.Context, tenant string) (*client.Cell, error) {
		return f.dial(ctx, cmp.Or(tenant, first))
	}
	var all []string
	kept := []string{"speech/slurm.other.5.n1", "speech/data"}
	for i, state := range []string{running, pending, "SUSPENDED", "A_NEW_STATE", "COMPLETED", "", "held"} {
		id := JobID(i + 1)
		f.ok(<-f.submit(id, bob, "bandwidth=1MiB"))
		name := "speech/" + jobName("lab", id)
		f.volume(name + ".n1")
		if f.setState(id, state); state == "held" {
			f.queue.change(id, func(j *Job) { j.State, j.Priority = pending, 0 })
		}
		if all = append(all, name, name+".n1"); i < 4 {
			kept = append(kept, name, name+".n1")
		}
	}
	f.volume(kept[0])
	f.volume(kept[1])

	f.queue.down = errs.New(errs.Unavailable, "", "slurmctld is down")
	if _, err := f.Sync(f.Context()); err == nil {
		f.Error("it succeeded without Slurm")
	}
	f.holds(append(all, kept[:2]...)...)

	f.queue.down = nil
	f.ok(f.admin.EndReservation(f.Context(), "speech/slurm.lab.1"))
	if done := f.sync(); len(done.Restored) != 1 || len(done.Released) != 3 || len(done.Removed) != 3 || len(done.Renewed) != 0 {
		f.Errorf("%+v", done)
	}
	f.holds(kept...)

	_, err := f.admin.RenewReservation(f.Context(), "speech/slurm.lab.2", 4*time.Second)
	f.ok(err)
	for range 3 {
		time.Sleep(2 * time.Second)
		f.sync()
	}
	f.holds(kept...)
}

func TestSyncIsNotMisledByAReusedIDOrAUsersClone(t *testing.T) {
	run(t, func(f *fixture) {
		f.ok(<-f.submit(1, alice, "bandwidth=1MiB scratch=64MiB"))
		f.volume("vision/slurm.lab.1.n1")
		_, err := f.admin.CreateSnapshots(f.Context(), "vision/slurm.lab.1.n1@end")
		f.ok(err)
		_, err = f.admin.CloneVolume(f.Context(), "vision/slurm.lab.1.n1@end", "vision/slurm.lab.1.results")
		f.ok(err)
		f.queue.change(1, func(j *Job) { *j = Job{ID: 1, State: running, UID: bob} })
		f.sync()
		f.sync()
		f.holds("vision/slurm.lab.1.results")
	})
}
