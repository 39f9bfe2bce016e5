package topology

import "math/bits"

// Crowding is the set of a spacing's limits that one shard breaks by being where it is. A larger value is worse:
// a broken cap outweighs a shared domain, and a wide level outweighs a narrow one.
//
// Domains nest, so a segment that does not have the best spacing of some places always has a shard that would be
// less crowded on one of them. Moves that each lower a shard's crowding therefore end, and end at that spacing.
type Crowding uint8

// OverCap returns the crowding of a shard whose domain at a level has m other shards of the segment.
func OverCap(l Level) Crowding { return 0x80 >> l }

// Shares returns the crowding of a shard whose domain at a level has another shard of the segment.
func Shares(l Level) Crowding { return 0x08 >> l }

// OnHosts returns the part of a crowding that concerns hosts and servers, and not zones or racks.
func (c Crowding) OnHosts() Crowding {
	return c & (OverCap(Host) | OverCap(Server) | Shares(Host) | Shares(Server))
}

// Level returns the level of the weightiest limit in a crowding that is not empty.
func (c Crowding) Level() Level { return Level(bits.LeadingZeros8(uint8(c)) % Levels) }

// Crowding returns the limits of a spacing that a shard at a place would break, beside a segment's other shards.
func (t *Tree) Crowding(s Spacing, others []int, place int) (c Crowding) {
	for l := range Level(Levels) {
		n := t.Sharing(l, others, place)
		if n == 0 {
			break // The narrower domains lie within this one.
		}
		if s.Caps(l) && n >= s.Most {
			c |= OverCap(l)
		}
		if l >= s.Apart {
			c |= Shares(l)
		}
	}
	return c
}
