package index

import (
	"cmp"
	"iter"
	"math"

	"github.com/tidwall/btree"

	"strake/internal/layout"
)

// Order sorts the snapshots of each volume by a number, and then by id. It copies in O(1).
type Order struct{ places *btree.BTreeG[place] }

type place struct {
	volume layout.VolumeID
	at     uint64
	id     layout.SnapshotID
}

// NewOrder returns an empty Order.
func NewOrder() Order {
	less := func(a, b place) bool {
		return cmp.Or(cmp.Compare(a.volume, b.volume), cmp.Compare(a.at, b.at), cmp.Compare(a.id, b.id)) < 0
	}
	return Order{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

// Copy returns an Order that does not change with o.
func (o Order) Copy() Order { return Order{o.places.IsoCopy()} }

// Len counts the snapshots of all volumes.
func (o Order) Len() int { return o.places.Len() }

// Add adds a snapshot at a number.
func (o Order) Add(volume layout.VolumeID, at uint64, id layout.SnapshotID) {
	o.places.Set(place{volume, at, id})
}

// Remove undoes Add.
func (o Order) Remove(volume layout.VolumeID, at uint64, id layout.SnapshotID) {
	o.places.Delete(place{volume, at, id})
}

// From iterates over a volume's snapshots at or after a number.
func (o Order) From(volume layout.VolumeID, at uint64) iter.Seq[layout.SnapshotID] {
	return func(yield func(layout.SnapshotID) bool) {
		o.places.Ascend(place{volume: volume, at: at}, func(p place) bool { return p.volume == volume && yield(p.id) })
	}
}

// Backward iterates over a volume's snapshots from the last to the first.
func (o Order) Backward(volume layout.VolumeID) iter.Seq[layout.SnapshotID] {
	return func(yield func(layout.SnapshotID) bool) {
		o.places.Descend(place{volume, math.MaxUint64, math.MaxUint64}, func(p place) bool { return p.volume == volume && yield(p.id) })
	}
}

// First returns the first snapshot of From other than except, or 0 if there is none.
func (o Order) First(volume layout.VolumeID, at uint64, except layout.SnapshotID) layout.SnapshotID {
	for id := range o.From(volume, at) {
		if id != except {
			return id
		}
	}
	return 0
}
