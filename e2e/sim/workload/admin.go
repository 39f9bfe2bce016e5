package workload

import (
	"fmt"
	"time"

	"strake/e2e/sim/oracle"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Names are the volumes' names; the last is the administrator's clone.
var Names = [...]string{"v0", "v1", "clone"}

const (
	Clone         = 2
	Administrator = 3 // the client that makes snapshots, clones and rollbacks
	// mostSnapshots of a volume stand at a time.
	mostSnapshots = 5
)

// administer does one operation of an administrator.
func (x *Script) administer() bool {
	var ok bool
	switch n := x.o.Rand.IntN(100); {
	case n < 30:
		ok = x.takeSnapshot()
	case n < 60:
		ok = x.lookAtSnapshot()
	case n < 70:
		ok = x.dropSnapshot()
	case n < 78:
		ok = x.rollBack()
	default:
		ok = x.useClone()
	}
	return ok && x.Sleep(20*time.Millisecond, 900*time.Millisecond)
}

// anyVolume chooses a volume that is there.
func (x *Script) anyVolume() *oracle.History {
	if h := x.o.Named(Names[x.o.Rand.IntN(len(Names))]); h != nil {
		return h
	}
	return x.o.Named(Names[x.o.Rand.IntN(Clone)])
}

func (x *Script) anySnapshot() *oracle.Snapshot {
	list := x.o.Visible(x.anyVolume().Name)
	if len(list) == 0 {
		return nil
	}
	return list[x.o.Rand.IntN(len(list))]
}

func (x *Script) takeSnapshot() bool {
	h := x.anyVolume()
	if len(x.o.Visible(h.Name)) >= mostSnapshots {
		return x.dropSnapshot()
	}
	x.o.Requested++
	name := fmt.Sprintf("s%d", x.o.Requested)
	h.SnapshotRequested(name)
	err := x.Client.Cell.CreateSnapshot(x.Fiber, h.Name, name)
	x.o.Note("create snapshot", uint64(h.ID), uint64(x.o.Requested), uint64(errs.KindOf(err)))
	return !x.dead()
}

func (x *Script) dropSnapshot() bool {
	n := x.anySnapshot()
	if n == nil {
		return true
	}
	err := x.Client.Cell.RemoveSnapshot(x.Fiber, n.Volume.Name, n.Name)
	x.o.Note("remove snapshot", uint64(n.ID), uint64(errs.KindOf(err)))
	return !x.dead()
}

// lookAtSnapshot opens a snapshot and reads of it, at times again and again.
func (x *Script) lookAtSnapshot() bool {
	n := x.anySnapshot()
	if n == nil {
		return true
	}
	v, err := x.Client.Cell.OpenSnapshot(x.Fiber, n.Volume.Name, n.Name)
	if x.dead() {
		return false
	}
	x.o.Note("open snapshot", uint64(n.ID), uint64(errs.KindOf(err)))
	if err != nil {
		return x.cantOpen(n, err)
	}
	x.o.Rare("a snapshot read")
	for again := true; again; again = x.o.Chance(600) {
		count := 1 + x.o.Rand.IntN(x.o.Blocks/2)
		first := layout.BlockNumber(x.o.Rand.IntN(x.o.Blocks - count + 1))
		if !x.o.ReadSnapshot(x.Fiber, v, first, layout.BlockCount(count)) || !x.Sleep(0, time.Second) {
			return false
		}
		if x.o.Chance(100) {
			_ = x.Client.Cell.RemoveSnapshot(x.Fiber, n.Volume.Name, n.Name) // who reads it goes on
		}
		if x.o.Snapshots[v.Snapshot()].Removed {
			x.o.Rare("a removed snapshot read on")
		}
		if !x.Client.Cell.Holds(v) {
			break // its session is over, and the snapshot may go with it
		}
	}
	return v.Close(x.Fiber) == nil && !x.dead()
}

// cantOpen checks why a snapshot could not be opened.
func (x *Script) cantOpen(n *oracle.Snapshot, err error) bool {
	if x.o.Unexplained(err) || errs.KindOf(err) == errs.NotFound && !n.Removed {
		x.o.Fail("P5: snapshot %d of volume %d can't be opened: %v", n.ID, n.Volume.ID, err)
	}
	return true
}

func (x *Script) rollBack() bool {
	h := x.anyVolume()
	list := x.o.Visible(h.Name)
	if len(list) == 0 {
		return true
	}
	n := list[x.o.Rand.IntN(len(list))]
	err := x.Client.Cell.RollbackVolume(x.Fiber, h.Name, n.Name, x.o.Chance(600))
	x.o.Note("roll back", uint64(h.ID), uint64(n.ID), uint64(errs.KindOf(err)))
	return !x.dead()
}

// useClone makes the clone, works with it, or lets it go.
func (x *Script) useClone() bool {
	h := x.o.Named(Names[Clone])
	if h == nil || h.Removed {
		n := x.anySnapshot()
		if n == nil || n.Volume.Name == Names[Clone] {
			return true
		}
		err := x.Client.Cell.CloneVolume(x.Fiber, n.Volume.Name, n.Name, Names[Clone])
		x.o.Note("clone", uint64(n.ID), uint64(errs.KindOf(err)))
		return !x.dead()
	}
	switch x.o.Rand.IntN(10) {
	case 0:
		if x.open[Clone].v != nil && !x.close(Clone) {
			return false
		}
		err := x.Client.Cell.RemoveVolume(x.Fiber, h.Name)
		x.o.Note("remove clone", uint64(h.ID), uint64(errs.KindOf(err)))
		return !x.dead()
	case 1, 2:
		err := x.Client.Cell.FlattenVolume(x.Fiber, h.Name)
		x.o.Note("flatten", uint64(h.ID), uint64(errs.KindOf(err)))
		return !x.dead()
	}
	for range 1 + x.o.Rand.IntN(8) {
		if !x.do(Clone) || !x.Sleep(0, 5*time.Millisecond) {
			return false
		}
	}
	return true
}
