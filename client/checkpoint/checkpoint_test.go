package checkpoint_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
)

// fixture is a run in a cell of its own.
type fixture struct {
	*testing.T
	servers *inprocess.Cell
	cell    *client.Cell
	run     string
}

func start(t *testing.T) *fixture {
	t.Parallel()
	servers := inprocess.Start(t, inprocess.Options{Chunkds: 3})
	return &fixture{T: t, servers: servers, cell: servers.Dial(), run: "run1"}
}

func (f *fixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) wantKind(err error, kind client.Kind) {
	f.Helper()
	if !errors.Is(err, kind) {
		f.Fatalf("got %v, want an error of kind %v", err, kind)
	}
}

// payload is what a rank saves. Rank 1 has nothing to save.
func payload(id string, rank int) []byte {
	if rank == 1 {
		return nil
	}
	return bytes.Repeat(fmt.Appendf(nil, "%s %d;", id, rank), 100)
}

// write begins a save and writes the ranks in parallel.
func (f *fixture) write(step int64, ranks int) (*checkpoint.Save, []int64) {
	f.Helper()
	save, err := checkpoint.Begin(f.Context(), f.cell, f.run, step)
	f.check(err)
	sizes := make([]int64, ranks)
	var group errgroup.Group
	group.SetLimit(8)
	for rank := range ranks {
		p := payload(save.ID(), rank)
		if sizes[rank] = int64(len(p)); len(p) > 0 {
			group.Go(func() error {
				v, err := f.startRank(f.cell, save.ID(), rank, p)
				if err != nil {
					return err
				}
				return v.Close()
			})
		}
	}
	f.check(group.Wait())
	return save, sizes
}

func (f *fixture) startRank(cell *client.Cell, id string, rank int, p []byte) (*client.Volume, error) {
	name, err := checkpoint.CreateRankVolume(f.Context(), cell, id, rank, int64(len(p)))
	if err != nil {
		return nil, err
	}
	v, err := cell.Open(f.Context(), name, client.OpenOptions{Write: true})
	if err == nil {
		_, err = v.WriteAt(p, 0)
	}
	return v, err
}

func (f *fixture) save(step int64, ranks int) checkpoint.Info {
	f.Helper()
	save, sizes := f.write(step, ranks)
	info, err := save.Commit(f.Context(), sizes, []byte(save.ID()))
	f.check(err)
	f.check(save.Close(f.Context()))
	return info
}

func (f *fixture) open(step int64) *checkpoint.Checkpoint {
	f.Helper()
	c, err := checkpoint.Open(f.Context(), f.cell, f.run, step)
	f.check(err)
	return c
}

// verify reads all of an open checkpoint and closes it.
func (f *fixture) verify(c *checkpoint.Checkpoint, want checkpoint.Info) {
	f.Helper()
	metadata := make([]byte, c.MetadataBytes)
	f.check(c.ReadMetadata(f.Context(), metadata))
	if c.Info() != want || string(metadata) != want.ID {
		f.Fatalf("opened %+v with metadata %q, want %+v", c.Info(), metadata, want)
	}
	for i, rank := range c.Ranks {
		got := make([]byte, rank.Bytes)
		if rank.Bytes > 0 {
			v, err := f.cell.OpenSnapshot(f.Context(), rank.Snapshot)
			f.check(err)
			_, err = v.ReadAt(got, 0)
			f.check(errors.Join(err, v.Close()))
		}
		if !bytes.Equal(got, payload(want.ID, i)) {
			f.Fatalf("rank %d holds other data than it saved", i)
		}
	}
	f.check(c.Close())
}

func (f *fixture) prune(keep int, want ...int64) {
	f.Helper()
	got, err := checkpoint.Prune(f.Context(), f.cell, f.run, keep)
	if err != nil || !slices.Equal(got, want) {
		f.Fatalf("keep=%d removed steps %v, %v; want %v", keep, got, err, want)
	}
}

func (f *fixture) wantListed(want ...checkpoint.Info) {
	f.Helper()
	got, err := checkpoint.List(f.Context(), f.cell, f.run)
	if err != nil || !slices.Equal(got, want) {
		f.Fatalf("listed %+v, %v; want %+v", got, err, want)
	}
}

// wantVolumes also checks that no removed volume keeps its space for an undelete.
func (f *fixture) wantVolumes(want int) {
	f.Helper()
	live, err := f.cell.Volumes(f.Context(), "", false)
	f.check(err)
	removed, err := f.cell.Volumes(f.Context(), "", true)
	f.check(err)
	if len(live) != want || len(removed) != 0 {
		f.Fatalf("%d volumes and %d removed ones, want %d and 0", len(live), len(removed), want)
	}
}

func TestMoreRanksThanASnapshotGroupArePublishedAtOnce(t *testing.T) {
	f := start(t)
	f.run = "team/" + strings.Repeat("r", 63)
	save, sizes := f.write(checkpoint.MaxStep, 70)
	f.wantListed()
	info, err := save.Commit(t.Context(), sizes, []byte(save.ID()))
	f.check(err)
	f.wantListed(info)
	f.verify(f.open(checkpoint.Latest), info)

	volumes, err := f.cell.Volumes(t.Context(), "team", false)
	f.check(err)
	if len(volumes) != 70 || slices.ContainsFunc(volumes, func(v client.VolumeInfo) bool { return v.Class != "checkpoint" }) {
		t.Fatalf("want a manifest and 69 ranks in class checkpoint, got %+v", volumes)
	}
}

func TestACheckpointCountsTowardsAQuotaByItsSize(t *testing.T) {
	f := start(t)
	f.run = "team/run"
	_, err := f.cell.CreateTenant(t.Context(), "team", client.TenantChange{QuotaBytes: new(uint64(2 << 20))})
	f.check(err)
	for step, metadata := range [][]byte{[]byte("small"), bytes.Repeat([]byte("large"), 200_000)} {
		save, sizes := f.write(int64(step), 3)
		_, err = save.Commit(t.Context(), sizes, metadata)
		f.check(err)
		got := make([]byte, len(metadata))
		if f.check(f.open(int64(step)).ReadMetadata(t.Context(), got)); !bytes.Equal(got, metadata) {
			t.Errorf("the metadata of step %d differs", step)
		}
	}
	save, sizes := f.write(2, 1)
	if _, err = save.Commit(t.Context(), sizes, make([]byte, 2<<20)); !strings.Contains(fmt.Sprint(err), "quota") {
		t.Errorf("metadata beyond the quota: %v", err)
	}
}

func TestADeadSaveIsNeverListedAndTheNextSaveFreesIt(t *testing.T) {
	f := start(t)
	first := f.save(1, 1)
	dead, sizes := f.write(2, 3)
	straggler, err := f.startRank(f.servers.Dial(), dead.ID(), 3, []byte("late"))
	f.check(err)
	_, err = dead.Commit(t.Context(), append(sizes, 0, 4096), nil)
	f.wantKind(err, client.ErrNotFound) // rank 4 never wrote
	f.check(dead.Close(t.Context()))
	f.wantListed(first)
	f.verify(f.open(checkpoint.Latest), first)

	third := f.save(3, 1)
	f.wantListed(first, third)
	f.wantVolumes(4)
	if straggler.Close() == nil {
		t.Fatal("the rank of the dead save was not fenced")
	}
}

func TestASaveThatLostItsLeaseCannotCommit(t *testing.T) {
	f := start(t)
	save, sizes := f.write(1, 1)
	v, err := f.servers.Dial().Open(t.Context(), save.ID(), client.OpenOptions{Write: true, Force: true})
	f.check(err)
	f.check(v.Close())
	if _, err := save.Commit(t.Context(), sizes, nil); err == nil {
		t.Fatal("the commit succeeded")
	}
	_ = save.Close(t.Context()) // it reports the lost lease again
	f.wantListed()
	f.prune(0)
	f.wantVolumes(0)
}

func TestPruneSparesLoadsAndSavesInProgress(t *testing.T) {
	f := start(t)
	first := f.save(1, 3)
	load := f.open(1)
	f.save(2, 1)
	third := f.save(3, 1)
	running, sizes := f.write(4, 1)

	f.prune(1, 2)
	f.wantListed(first, third)
	_, err := checkpoint.Remove(t.Context(), f.cell, f.run, 1)
	f.wantKind(err, client.ErrBusy)
	f.verify(load, first)

	fourth, err := running.Commit(t.Context(), sizes, []byte(running.ID()))
	f.check(err)
	f.prune(1, 1, 3)
	f.verify(f.open(checkpoint.Latest), fourth)
	f.wantVolumes(2)
}

func TestALoadSurvivesARemovalThatMissedIt(t *testing.T) {
	f := start(t)
	info := f.save(1, 1)
	load := f.open(1)
	f.check(f.cell.RemoveSnapshot(t.Context(), info.ID+"@published"))
	_, err := checkpoint.OpenID(t.Context(), f.cell, info.ID)
	f.wantKind(err, client.ErrNotFound)
	f.prune(0)
	f.verify(load, info)
	f.prune(0)
	f.wantVolumes(0)
}

func TestTheMostRecentSaveWins(t *testing.T) {
	f := start(t)
	f.save(10, 1)
	high := f.save(20, 1)
	again := f.save(10, 1)
	f.wantListed(high, again)
	f.verify(f.open(checkpoint.Latest), again)
	f.verify(f.open(20), high)

	steps, err := checkpoint.Remove(t.Context(), f.cell, f.run, 10)
	if err != nil || !slices.Equal(steps, []int64{10}) {
		t.Fatalf("removed %v, %v; want step 10", steps, err)
	}
	f.wantListed(high)
}

func TestRunsAndOtherVolumesAreIndependent(t *testing.T) {
	f := start(t)
	_, err := f.cell.CreateVolume(t.Context(), "run1", client.VolumeOptions{Size: 4096})
	f.check(err)
	f.save(1, 1)
	f.run = "run1.s1"
	other := f.save(1, 1)
	_, err = checkpoint.Remove(t.Context(), f.cell, "run1", checkpoint.All)
	f.check(err)
	f.run = ""
	f.wantListed(other)
	f.wantVolumes(3)
}

func TestBadRequestsAreRefused(t *testing.T) {
	f := start(t)
	ctx := t.Context()
	for name, step := range map[string]int64{"": 1, "Run": 1, "run@1": 1, "low": -1, "high": checkpoint.MaxStep + 1} {
		_, err := checkpoint.Begin(ctx, f.cell, name, step)
		f.wantKind(err, client.ErrInvalidArgument)
	}
	_, err := checkpoint.CreateRankVolume(ctx, f.cell, "run1", 0, 1)
	f.wantKind(err, client.ErrInvalidArgument)
	_, err = checkpoint.Prune(ctx, f.cell, "run1", -1)
	f.wantKind(err, client.ErrInvalidArgument)
	_, err = checkpoint.Open(ctx, f.cell, "run1", checkpoint.Latest)
	f.wantKind(err, client.ErrNotFound)
	_, err = checkpoint.Remove(ctx, f.cell, "run1", 7)
	f.wantKind(err, client.ErrNotFound)

	save, _ := f.write(1, 1)
	for _, sizes := range [][]int64{nil, {-1}, {1 << 20}} {
		_, err = save.Commit(ctx, sizes, nil)
		f.wantKind(err, client.ErrInvalidArgument)
	}
	f.wantListed()
}
