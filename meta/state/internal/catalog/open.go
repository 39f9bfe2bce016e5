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
	Ancestors []Ancestor // nearest first; their stripes above Root.Covers precede the volume's own
	Clean     bool       // nothing to recover: no lower epoch left a segment unsealed
	LastSeq   layout.Seq // the cut of the last closed epoch; before recovery, the highest seq known durable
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
	// If the volume is Closed and has a holder, all unsealed segments belong to that holder.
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

// ancestors returns the ancestors' segments that a branch of origin needs to replay the log after covers,
// nearest ancestor first. Most branches need none, because they have recorded a root of their own.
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

// OpenSnapshot returns what a reader of a snapshot needs, in the form of a new branch of that snapshot.
func (t *Tables) OpenSnapshot(f *Frozen) *OpenVolume {
	v := t.Volume(f.Volume)
	o := &OpenVolume{Volume: *v, Clean: true, LastSeq: f.Seq}
	o.Volume.Root, o.Cuts = f.Map()
	o.Volume.SizeBytes, o.Volume.Holder = f.SizeBytes, 0
	o.Ancestors = t.ancestors(f.ID, o.Volume.Root.Covers)
	return o
}

// Members returns all segments of one owner in an index. Use it only where their number is bounded.
func (t *Tables) Members(x index.Set, owner uint64) (ids []layout.SegmentID) {
	x.Ascend(owner, 0, func(id uint64) bool { ids = append(ids, layout.SegmentID(id)); return true })
	return ids
}

// Reach extends Last to the newest segment in every snapshot whose seq is above the volume's root. Recovery
// may have copied stripes that such a snapshot replays into a segment that is newer than the snapshot.
func (t *Tables) Reach(v *Volume) {
	for _, id := range slices.Collect(t.SnapshotTree.BySeq.From(v.ID, uint64(v.Root.Covers)+1)) {
		f := t.SnapshotOf(id)
		f.Last = t.Last.Segment
		t.PutSnapshot(f)
	}
}

// Vouched returns the highest seq known to be durable. Snapshots count, because their stripes were flushed
// even if the segments are not yet sealed. A snapshot stops counting once its record is deleted, so that an
// operator can accept a loss below it. A removed snapshot that is still in use does count.
func (t *Tables) Vouched(v *Volume) layout.Seq {
	if f := t.Newest(v.ID); f != nil {
		return max(v.LastSeq, f.Seq)
	}
	return v.LastSeq
}
