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
	Administrator = 3 // the client that creates snapshots and clones, and rolls volumes back
	// maxSnapshots is the maximum number of snapshots that a volume has at a time.
	maxSnapshots = 5
)

// administer does one operation of an administrator.
func (x *Script) administer() {
	switch n := x.o.Rand.IntN(100); {
	case n < 30:
		x.takeSnapshot()
	case n < 60:
		x.readSnapshot()
	case n < 70:
		x.dropSnapshot()
	case n < 78:
		x.rollBack()
	default:
		x.useClone()
	}
	x.Sleep(20*time.Millisecond, 900*time.Millisecond)
}

// anyVolume chooses a volume that exists.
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

func (x *Script) takeSnapshot() {
	h := x.anyVolume()
	if len(x.o.Visible(h.Name)) >= maxSnapshots {
		x.dropSnapshot()
		return
	}
	x.o.Requested++
	name := fmt.Sprintf("s%d", x.o.Requested)
	h.SnapshotRequested(name)
	err := x.Client.Cell.CreateSnapshot(h.Name, name)
	x.o.Note("create snapshot", uint64(h.ID), uint64(x.o.Requested), uint64(errs.KindOf(err)))
}

func (x *Script) dropSnapshot() {
	n := x.anySnapshot()
	if n == nil {
		return
	}
	if list := x.o.Visible(n.Volume.Name); x.o.Rolling && len(list) > 1 {
		n = list[1]
	}
	err := x.Client.Cell.RemoveSnapshot(n.Volume.Name, n.Name)
	x.o.Note("remove snapshot", uint64(n.ID), uint64(errs.KindOf(err)))
}

// readSnapshot opens a snapshot and reads parts of it, sometimes repeatedly.
func (x *Script) readSnapshot() {
	n := x.anySnapshot()
	if n == nil {
		return
	}
	v, err := x.Client.Cell.OpenSnapshot(n.Volume.Name, n.Name)
	x.o.Note("open snapshot", uint64(n.ID), uint64(errs.KindOf(err)))
	if err != nil {
		x.cantOpen(n, err)
		return
	}
	x.o.Rare("a snapshot read")
	for again := true; again; again = x.o.Chance(600) {
		count := 1 + x.o.Rand.IntN(x.o.Blocks/2)
		first := layout.BlockNumber(x.o.Rand.IntN(x.o.Blocks - count + 1))
		x.o.ReadSnapshot(v, first, layout.BlockCount(count))
		x.Sleep(0, time.Second)
		if x.o.Chance(100) {
			_ = x.Client.Cell.RemoveSnapshot(n.Volume.Name, n.Name) // its reader can continue
		}
		if x.o.Snapshots[v.Snapshot()].Removed {
			x.o.Rare("a removed snapshot read on")
		}
		if !x.Client.Cell.Holds(v) {
			break // its session has ended, so the snapshot may be freed
		}
	}
	_ = v.Close() // closing a snapshot does not fail
}

// cantOpen checks why a snapshot could not be opened.
func (x *Script) cantOpen(n *oracle.Snapshot, err error) {
	if x.o.Unexplained(err) || errs.KindOf(err) == errs.NotFound && !n.Removed {
		x.o.Fail("P5: snapshot %d of volume %d can't be opened: %v", n.ID, n.Volume.ID, err)
	}
}

func (x *Script) rollBack() {
	h := x.anyVolume()
	list := x.o.Visible(h.Name)
	if len(list) == 0 {
		return
	}
	n := list[x.o.Rand.IntN(len(list))]
	err := x.Client.Cell.RollbackVolume(h.Name, n.Name, x.o.Chance(600))
	x.o.Note("roll back", uint64(h.ID), uint64(n.ID), uint64(errs.KindOf(err)))
}

// useClone creates the clone, works with it, or removes it.
func (x *Script) useClone() {
	h := x.o.Named(Names[Clone])
	if h == nil || h.Removed {
		n := x.anySnapshot()
		if n == nil || n.Volume.Name == Names[Clone] {
			return
		}
		err := x.Client.Cell.CloneVolume(n.Volume.Name, n.Name, Names[Clone])
		x.o.Note("clone", uint64(n.ID), uint64(errs.KindOf(err)))
		return
	}
	switch x.o.Rand.IntN(10) {
	case 0:
		if x.open[Clone].v != nil {
			x.close(Clone)
		}
		err := x.Client.Cell.RemoveVolume(h.Name)
		x.o.Note("remove clone", uint64(h.ID), uint64(errs.KindOf(err)))
		return
	case 1, 2:
		err := x.Client.Cell.FlattenVolume(h.Name)
		x.o.Note("flatten", uint64(h.ID), uint64(errs.KindOf(err)))
		return
	}
	for range 1 + x.o.Rand.IntN(8) {
		x.do(Clone)
		x.Sleep(0, 5*time.Millisecond)
	}
}
