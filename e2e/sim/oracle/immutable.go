package oracle

import (
	"slices"

	"strake/client/simclient"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

// P5: a snapshot's bytes never change, whatever is written, cleaned, rebuilt, rolled back or deleted, and
// through any crash. Its content follows from the history at the moment when the log creates it: the stripes
// up to its seq, all of them flushed. Every read of the snapshot, or of a branch that starts from it, is
// checked against that content. A segment that was freed while it was still needed shows up as a failed read.

// Snapshot is what a snapshot must hold permanently.
type Snapshot struct {
	ID      layout.SnapshotID
	Volume  *History
	Name    string
	seq     layout.Seq
	want    []uint64 // versions
	Removed bool     // removed, though a branch may still depend on it
	Gone    bool
}

// noteSnapshot records a new snapshot.
func (o *Oracle) noteSnapshot(v *state.View, e state.SnapshotCreated) {
	f, _ := v.SnapshotByID(e.Snapshot)
	h := o.Volume(f.Volume)
	o.Note("snapshot", uint64(f.ID), uint64(f.Volume), uint64(f.Seq), uint64(f.Epoch))
	n := &Snapshot{ID: f.ID, Volume: h, Name: f.Name, seq: f.Seq, want: make([]uint64, o.Blocks)}
	for b := range n.want {
		n.want[b] = h.at(layout.BlockNumber(b), f.Epoch, f.Seq)
	}
	o.Snapshots[f.ID] = n
	w := h.Writers[f.Epoch]
	if f.Seq > h.cuts[f.Epoch] && (w == nil || f.Seq > w.flushed) {
		o.Fail("P5: snapshot %d of volume %d holds seq %d of epoch %d, which is not flushed", f.ID, h.ID, f.Seq, f.Epoch)
	}
	promised := h.promised[f.Name]
	if r, ok := v.Volume(f.Volume); ok && r.Holder == 0 && w != nil {
		// Its writer is gone, so acknowledged but unflushed writes may be lost.
		promised = min(promised, w.flushed)
	}
	if f.Seq < promised && h.promisedIn[f.Name] == f.Epoch {
		o.Fail("P5: snapshot %d of volume %d ends at seq %d, but seq %d was acknowledged before it was asked for", f.ID, h.ID, f.Seq, promised)
	}
}

// SnapshotRequested records what a snapshot that is requested now must hold.
func (h *History) SnapshotRequested(name string) {
	for _, e := range sortedIDs(h.Writers) {
		h.promised[name], h.promisedIn[name] = h.Writers[e].Acked, e
	}
}

// keeps checks that a recovery cut nothing off that a snapshot holds.
func (h *History) keeps(e layout.Epoch, cut layout.Seq) {
	for _, id := range sortedIDs(h.o.Snapshots) {
		if n := h.o.Snapshots[id]; n.Volume == h && n.seq > cut && !n.Gone {
			h.o.Fail("P5: volume %d: epoch %d starts after seq %d, but snapshot %d holds seq %d", h.ID, e, cut, id, n.seq)
		}
	}
}

// branched creates the history of a volume that starts from a snapshot.
func (o *Oracle) branched(v *state.View, id layout.VolumeID, from layout.SnapshotID) {
	r, _ := v.Volume(id)
	n := o.Snapshots[from]
	o.Note("branch", uint64(id), uint64(from))
	h := newHistory(o, id, r.Name)
	h.Stamp = n.Volume.Stamp
	h.cuts[r.Epoch] = n.seq // everything earlier belongs to the snapshot
	for b, number := range n.want {
		if number == 0 {
			continue
		}
		h.blocks[b] = []version{{number: number}}
		if o.Linear != nil && b < LinearBlocks { // the register begins with what the branch inherits
			o.Linear.Write(0, BlockName(id, layout.BlockNumber(b)), number).Done(0)
		}
	}
	o.Volumes = append(o.Volumes, h)
}

// ReadSnapshot reads and checks a part of a snapshot.
func (o *Oracle) ReadSnapshot(v *simclient.Volume, first layout.BlockNumber, count layout.BlockCount) {
	n := o.Snapshots[v.Snapshot()]
	data := o.Buffer(count)
	err := v.Read(data, first)
	o.Note("read snapshot", uint64(n.ID), uint64(first), uint64(count), uint64(errs.KindOf(err)))
	if err != nil {
		if o.Healed || o.kept(n, v) && (errs.KindOf(err) == errs.NotFound || o.Unexplained(err)) {
			o.Fail("P5: snapshot %d of volume %d can't be read: %v", n.ID, n.Volume.ID, err)
		}
		return
	}
	o.checkSnapshot(n, first, data)
	o.buffers = append(o.buffers, data)
}

// kept reports whether a handle must still be able to read its snapshot. A removed snapshot is freed when its
// reader's session ends, and the reader may not know yet that it has.
func (o *Oracle) kept(n *Snapshot, v *simclient.Volume) bool {
	_, lives := o.Newest.Session(v.Session())
	return lives || !n.Removed
}

func (o *Oracle) checkSnapshot(n *Snapshot, first layout.BlockNumber, data []byte) {
	for i := 0; i < len(data); i += layout.BlockSize {
		b := first + layout.BlockNumber(i/layout.BlockSize)
		got, ok := VersionOf(data[i:i+layout.BlockSize], n.Volume.Stamp, b)
		if want := n.want[b]; !ok || got != want {
			o.Fail("P5: snapshot %d of volume %d (seq %d), block %d: got version %d (whole %v), want %d; history %v",
				n.ID, n.Volume.ID, n.seq, b, got, ok, want, n.Volume.blocks[b])
			return
		}
	}
}

// Visible lists the snapshots of a volume that can be opened by name.
func (o *Oracle) Visible(name string) (list []*Snapshot) {
	for _, id := range sortedIDs(o.Snapshots) {
		if n := o.Snapshots[id]; n.Volume.Name == name && !n.Removed {
			list = append(list, n)
		}
	}
	return list
}

// noteEvent follows the events of snapshots and branches.
func (o *Oracle) noteEvent(view *state.View, e state.Event) {
	switch e := e.(type) {
	case state.SnapshotCreated:
		o.noteSnapshot(view, e)
	case state.SnapshotRemoved:
		o.Snapshots[e.Snapshot].Removed = true
		o.Rare("a snapshot removed")
	case state.VolumeRemoved:
		o.Volume(e.Volume).Removed = true
	case state.SnapshotGone:
		o.Snapshots[e.Snapshot].Gone = true
	case state.VolumeCloned:
		o.branched(view, e.Volume, e.Snapshot)
		o.Rare("a clone made")
	case state.VolumeRolledBack:
		o.branched(view, e.Volume, e.Snapshot)
		o.Rare("a volume rolled back")
		older := slices.ContainsFunc(o.Visible(o.Volume(e.Volume).Name), func(n *Snapshot) bool { return n.ID < e.Snapshot })
		if older {
			o.Rare("a rollback under an old snapshot")
		}
	}
}
