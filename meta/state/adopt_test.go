package state

import (
	"slices"
	"testing"

	"strake/internal/layout"
)

func TestALostShardMakesWayOnlyWhereItIsNeedless(t *testing.T) {
	s := New()
	apply := func(c Command) error { return s.Apply(s.View().Applied()+1, c).Err }
	must := func(list ...Command) {
		t.Helper()
		for _, c := range list {
			if err := apply(c); err != nil {
				t.Fatalf("%T: %v", c, err)
			}
		}
	}
	adopts := func(lost layout.Mask, want []Placement, strays ...Stray) {
		t.Helper()
		refusal := apply(AdoptShards{Segment: 1, Shards: strays})
		got, _ := s.View().Segment(1)
		if err := s.View().Check(); err != nil || got.Lost != lost || !slices.Equal(got.Placements, want) {
			t.Fatalf("%v (%v, %v): got %v, lost %b, want %v, lost %b", strays, refusal, err, got.Placements, got.Lost, want, lost)
		}
	}
	must(FormCell{Cell: 1})
	for n := byte(1); n <= 4; n++ {
		must(RegisterServer{UUID: layout.UUID{n}, DataAddress: "d", ControlAddress: "c", Domain: string('a' + rune(n)),
			Devices: []DeviceReport{{UUID: layout.UUID{n, 1}, Total: 1 << 30, Incarnation: 1}}})
	}
	g, one, shard := layout.Geometry{K: 2, M: 1}, []layout.SegmentID{1}, ShardSeal{Count: 1, Length: 4096}
	must(CreateVolume{ID: 1, Name: "v", SizeBytes: 1 << 20, Geometry: g}, OpenSession{ID: 2, Owner: "writer"},
		AcquireLease{ID: 3, Session: 1, Volume: VolumeRef{ID: 1}},
		AllocateSegments{ID: 4, Session: 1, Volume: 1, Epoch: 1, Count: 1,
			Placed: []PlacedSegment{{Geometry: g, ShardLength: 1 << 20, Devices: []layout.DeviceID{1, 2, 3}}}},
		OpenSegments{Segments: one},
		SealSegments{Volume: 1, Epoch: 1, Seals: []Seal{{Segment: 1, First: 1, Last: 1, Count: 1, Shards: []ShardSeal{shard, shard, shard}}}},
		MarkFinalized{Segments: one})

	before, first, second := []Placement{at(1, 1), at(2, 1), at(3, 1)}, stray(1, 1, 2), stray(2, 2, 2)
	adopts(0, before, first, second) // a sound shard stays
	must(MarkLost{Shards: []ShardAt{{1, 0, 1}, {1, 1, 1}, {1, 2, 1}}})
	adopts(0b111, before, first) // and so does one whose good blocks may be needed
	adopts(0b001, []Placement{at(3, 1), at(1, 2), at(2, 2)}, first, second)
	adopts(0, []Placement{at(4, 2), at(1, 2), at(2, 2)}, stray(0, 4, 2))
}

func at(d layout.DeviceID, g layout.Generation) Placement { return Placement{Device: d, Generation: g} }

func stray(shard layout.ShardIndex, d layout.DeviceID, g layout.Generation) Stray {
	return Stray{Shard: shard, At: at(d, g)}
}
