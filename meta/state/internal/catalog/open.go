package catalog

import (
	"slices"

	"strake/internal/layout"
	"strake/meta/state/internal/index"
)

// OpenVolume is what a client needs to open a volume.
type OpenVolume struct {
	Volume    Volume     // with Root
	Cuts      []Cut      // those above Root.Covers
	Segments  []Segment  // unsealed, or data with stripes above Root.Covers; in id order
	Ancestors []Ancestor // whose stripes above Root.Covers come first, nearest first
	Clean     bool       // nothing to recover: no lower epoch left a segment unsealed
	LastSeq   layout.Seq // the cut of the last closed epoch; before a recovery: how far the log stands for sure
}

// Ancestor is a branch that a volume or snapshot descends from. Its stripes up to Limit are
// part of the log.
type Ancestor struct {
	Volume   layout.VolumeID
	Limit    layout.Seq
	Segments []Segment // unsealed, or data with stripes above Root.Covers and at or below Limit; in id order
}

// Open returns what a client needs to open the volume.
func (t *Tables) Open(v *Volume) *OpenVolume {
	// What is unsealed in a closed epoch with a holder is the holder's own.
	o := &OpenVolume{Volume: *v, Clean: v.Closed && (v.Holder != 0 || v.Unsealed == 0), LastSeq: v.LastCut()}
	if v.Purged {
		o.Volume.Root.Page = nil // its head is empty
	}
	if !v.Closed {
		o.LastSeq = t.Vouched(v)
	}
	for _, c := range v.Cuts {
		if c.Seq > v.Root.Covers {
			o.Cuts = append(o.Cuts, c)
		}
	}
	o.Ancestors = t.ancestors(v.Origin, v.Root.Covers)
	ids := t.Members(t.Unsealed, uint64(v.ID))
	more := t.Members(t.Replayed, uint64(v.ID))
	for len(ids)+len(more) > 0 {
		from := &ids
		if len(ids) == 0 || len(more) > 0 && more[0] < ids[0] {
			from = &more
		}
		o.Segments = append(o.Segments, *t.Segment((*from)[0]))
		*from = (*from)[1:]
	}
	return o
}

// ancestors returns what a branch that began at a snapshot needs of its ancestors
// to replay the log after covers, nearest first. Most need nothing: their root
// is their own.
func (t *Tables) ancestors(origin layout.SnapshotID, covers layout.Seq) (list []Ancestor) {
	for origin != 0 {
		f, _ := t.Snapshots.Get(origin)
		if f.Seq <= covers {
			break
		}
		list = append(list, t.ancestor(f, covers))
		v, _ := t.Volumes.Get(f.Volume)
		origin = v.Origin
	}
	return list
}

// ancestor returns the segments of a snapshot's branch that hold stripes above
// covers and at or below its seq.
func (t *Tables) ancestor(f *Frozen, covers layout.Seq) Ancestor {
	a := Ancestor{Volume: f.Volume, Limit: f.Seq}
	t.ByVolume.Ascend(uint64(f.Volume), uint64(max(f.First, 1))-1, func(id uint64) bool {
		if id > uint64(f.Last) {
			return false
		}
		s := t.Segment(layout.SegmentID(id))
		switch {
		case s.Map || s.State == Dropped || s.State == Allocated:
		case s.State != Open && (s.Seal.Last <= covers || s.Seal.First > f.Seq || s.Retired != 0 && s.Retired <= uint64(f.Root.Covers)):
		default:
			a.Segments = append(a.Segments, *s)
		}
		return true
	})
	return a
}

// OpenSnapshot returns what a reader of a snapshot needs: as of a branch that began
// at it.
func (t *Tables) OpenSnapshot(f *Frozen) *OpenVolume {
	v := t.Volume(f.Volume)
	o := &OpenVolume{Volume: *v, Clean: true, LastSeq: f.Seq}
	o.Volume.Root, o.Cuts = f.Map()
	o.Volume.SizeBytes, o.Volume.Holder = f.SizeBytes, 0
	o.Ancestors = t.ancestors(f.ID, o.Volume.Root.Covers)
	return o
}

// Members returns the segments of one owner of an index that is bounded.
func (t *Tables) Members(x index.Set, owner uint64) (ids []layout.SegmentID) {
	x.Ascend(owner, 0, func(id uint64) bool { ids = append(ids, layout.SegmentID(id)); return true })
	return ids
}

// Reach has snapshots that replay what a recovery may have copied look for it up to
// the newest segment: the copies of stripes that they hold lie in one that is younger
// than they are.
func (t *Tables) Reach(v *Volume) {
	for _, id := range slices.Collect(t.SnapshotTree.BySeq.From(v.ID, uint64(v.Root.Covers)+1)) {
		f := t.SnapshotOf(id)
		f.Last = t.Last.Segment
		t.PutSnapshot(f)
	}
}

// Vouched is how far a volume's log stands for sure: its snapshots were flushed, in
// segments that may not be sealed yet. A removed snapshot vouches for
// nothing any more, so that a loss that reaches below it can be accepted.
func (t *Tables) Vouched(v *Volume) layout.Seq {
	if f := t.Newest(v.ID); f != nil {
		return max(v.LastSeq, f.Seq)
	}
	return v.LastSeq
}
