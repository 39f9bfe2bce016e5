package checkpoint_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/checkpoint"
)

// as returns the fixture of another job that uses the same run.
func (f *fixture) as(job string) *fixture {
	other := *f
	other.cell = f.cell.ForJob(job, "")
	return &other
}

// saveOld saves a step as releases did that recorded no job and made @published no tag.
func (f *fixture) saveOld(step int64) checkpoint.Info {
	f.Helper()
	info := f.save(step, 3)
	snapshots, _, err := f.cell.Snapshots(f.Context(), info.ID, 0, 0, false)
	f.check(err)
	for _, s := range snapshots {
		if !strings.HasSuffix(s.Name, "@manifest") {
			f.check(f.cell.RemoveSnapshot(f.Context(), s.Name))
		}
	}
	_, err = f.cell.CreateSnapshots(f.Context(), info.ID+"@published")
	f.check(err)
	return info
}

func (f *fixture) wantSteps(listed, removed string) {
	f.Helper()
	var gotListed, gotRemoved []int64
	live, err := checkpoint.List(f.Context(), f.cell, f.run)
	f.check(err)
	gone, err := checkpoint.ListRemoved(f.Context(), f.cell, f.run)
	f.check(err)
	for _, c := range live {
		gotListed = append(gotListed, c.Step)
	}
	for _, c := range gone {
		gotRemoved = append(gotRemoved, c.Step)
	}
	if fmt.Sprint(gotListed) != listed || fmt.Sprint(gotRemoved) != removed {
		f.Fatalf("listed %v and removed %v, want %s and %s", gotListed, gotRemoved, listed, removed)
	}
}

func (f *fixture) hold(step int64) {
	f.Helper()
	_, err := checkpoint.Hold(f.Context(), f.cell, f.run, step)
	f.check(err)
}

func TestKeepSparesHigherStepsUntilTheRunPassesThem(t *testing.T) {
	f := start(t)
	for _, step := range []int64{10, 20, 11} {
		f.save(step, 1)
	}
	f.prune(1, 10)
	f.wantSteps("[20 11]", "[]")
	f.save(21, 1)
	f.prune(1, 20, 11)
	f.wantVolumes(2)
}

func TestSavesOfAProcessAreOrderedByTheirCalls(t *testing.T) {
	f := start(t)
	save := func(step int64, process string, call uint64) {
		s, err := checkpoint.BeginAs(t.Context(), f.cell, f.run, step, checkpoint.Caller{Job: "job", Process: process, Call: call})
		f.check(err)
		_, err = s.Commit(t.Context(), []int64{0}, nil)
		f.check(err)
		_, err = checkpoint.PruneWith(t.Context(), f.cell, f.run, checkpoint.PruneOptions{Keep: 1, After: s.ID()})
		f.check(err)
	}
	save(5, "first", 9)
	save(6, "first", 8) // step 5 is lower, but was called later
	f.wantSteps("[6 5]", "[]")
	save(7, "restarted", 1)
	f.wantSteps("[7]", "[]")
}

func TestASaveAtOrBelowTheStepOfOtherProcessesIsRefused(t *testing.T) {
	f, ctx := start(t), t.Context()
	save := func(step int64, process string, o checkpoint.BeginOptions) error {
		o.By = checkpoint.Caller{Job: "job", Process: process}
		s, err := checkpoint.BeginWith(ctx, f.cell, f.run, step, o)
		if err == nil {
			_, err = s.Commit(ctx, []int64{0}, nil)
		}
		return err
	}
	var plain checkpoint.BeginOptions
	for _, step := range []int64{50, 40, 50} {
		f.check(save(step, "first", plain))
	}
	for _, process := range []string{"second", ""} {
		f.wantKind(save(10, process, plain), client.ErrExists)
		f.wantKind(save(50, process, plain), client.ErrExists)
	}
	f.wantSteps("[40 50]", "[]")

	unfinished, err := checkpoint.BeginAs(ctx, f.cell, f.run, 60, checkpoint.Caller{Process: "first"})
	f.check(err)
	f.check(unfinished.Close(ctx))
	f.check(save(60, "second", plain))
	f.check(save(40, "first", plain))
	f.check(save(45, "second", checkpoint.BeginOptions{Peers: []string{"first"}}))
	f.check(save(10, "third", checkpoint.BeginOptions{Overwrite: true}))

	f.check(f.open(40).Close())
	f.wantKind(save(41, "fourth", plain), client.ErrExists)
	f.check(save(41, "", plain))
	f.wantSteps("[50 60 40 45 10 41]", "[]")
}

func TestAHeldCheckpointIsNeitherCountedNorRemovedNorReplaced(t *testing.T) {
	for _, old := range []bool{false, true} {
		t.Run(fmt.Sprint("old=", old), func(t *testing.T) {
			f, ctx := start(t), t.Context()
			save := func(step int64) checkpoint.Info { return f.save(step, 3) }
			if old {
				save = f.saveOld
			}
			f.save(1, 1)
			held := save(2)
			f.check(f.open(2).Close()) // an old save does not say that it is this process's
			running, sizes := f.write(2, 1)
			buffered, _ := f.write(2, 1)
			_, err := buffered.CommitBuffered(ctx, []int64{10}, nil, 1)
			f.check(err)
			f.hold(checkpoint.Latest)
			f.hold(2)

			_, err = checkpoint.Begin(ctx, f.cell, f.run, 2)
			f.wantKind(err, client.ErrBusy)
			_, err = running.Commit(ctx, sizes, nil)
			f.wantKind(err, client.ErrBusy)
			f.check(running.Close(ctx))
			if state, err := checkpoint.FinishRank(ctx, f.cell, buffered.ID(), 0); state != checkpoint.Gone || err != nil {
				t.Fatalf("a buffered save of the held step is %s, %v", state, err)
			}
			_, err = checkpoint.Remove(ctx, f.cell, f.run, 2)
			f.wantKind(err, client.ErrBusy)
			if !old { // this is how an earlier release begins a removal
				f.wantKind(f.cell.RemoveSnapshot(ctx, held.ID+"@published"), client.ErrBusy)
			}
			f.save(3, 1)
			f.prune(2)
			f.prune(1, 1)
			f.verify(f.open(2), held)

			f.check(checkpoint.Release(ctx, f.cell, f.run, 2))
			f.prune(1, 2)
			f.wantKind(checkpoint.Release(ctx, f.cell, f.run, 2), client.ErrNotFound)
		})
	}
}

func TestAnotherJobsCheckpointsCanBeUndeleted(t *testing.T) {
	f, ctx := start(t), t.Context()
	first, second := f.as("first"), f.as("second")
	old, freed, replaced := first.saveOld(1), first.save(2, 3), first.save(3, 3)
	replacement := second.save(3, 1)
	first.prune(0) // it may not free its own at once, since another job has replaced it
	removal, err := checkpoint.PruneWith(ctx, second.cell, f.run, checkpoint.PruneOptions{Keep: 1})
	if err != nil || !slices.Equal(removal.Undeletable, []int64{1, 2}) || len(removal.Warnings) != 1 {
		t.Fatalf("got %+v, %v", removal, err)
	}
	f.wantSteps("[3]", "[1 2 3]")

	f.wantKind(checkpoint.Undelete(ctx, f.cell, f.run, replaced.ID, false), client.ErrExists)
	for _, info := range []checkpoint.Info{replaced, freed, old} {
		f.check(checkpoint.Undelete(ctx, f.cell, f.run, info.ID, true))
		f.verify(f.open(info.Step), info)
	}
	f.wantSteps("[1 2 3]", "[3]")
	f.check(checkpoint.Purge(ctx, f.cell, f.run, replacement.ID))
	f.wantKind(checkpoint.Undelete(ctx, f.cell, f.run, replacement.ID, true), client.ErrNotFound)
	f.wantVolumes(9)
}

func TestAnInterruptedRemovalOrUndeleteLosesNothing(t *testing.T) {
	f, ctx := start(t), t.Context()
	info := f.save(1, 3)
	f.check(f.cell.RemoveVolume(ctx, info.ID, false)) // the first step of a removal
	f.save(2, 1)
	_, err := f.cell.UndeleteVolume(ctx, info.ID+".r0", 0) // the first step of an undelete
	f.check(err)
	f.prune(1)
	f.wantSteps("[2]", "[1]")

	removed, err := f.cell.Volumes(ctx, "", true)
	f.check(err)
	for _, v := range removed { // as with `strake volume undelete`
		_, err := f.cell.UndeleteVolume(ctx, v.Name, 0)
		f.check(err)
	}
	f.verify(f.open(1), info)
}

func TestACommitThatLeavesOutARankIsRefused(t *testing.T) {
	f := start(t)
	save, sizes := f.write(1, 3)
	_, err := save.Commit(t.Context(), sizes[:2], nil)
	f.wantKind(err, client.ErrInvalidArgument)
	f.wantListed()
}
