package layout

import (
	"fmt"
	"math/bits"
	"strconv"
	"strings"
)

// Geometry is a segment's shape: K data shards and M parity shards,
// 1 <= K <= 16, 1 <= M <= 4.
type Geometry struct {
	K, M uint8
}

// Shards is k+m.
func (g Geometry) Shards() int { return int(g.K) + int(g.M) }

// String returns "k+m".
func (g Geometry) String() string { return fmt.Sprintf("%d+%d", g.K, g.M) }

// Valid reports whether K and M are in range.
func (g Geometry) Valid() bool {
	return g.K >= 1 && g.K <= MaxData && g.M >= 1 && g.M <= MaxParity
}

// IsParity reports whether shard s holds parity.
func (g Geometry) IsParity(s ShardIndex) bool { return uint8(s) >= g.K }

// ParityMask has the bit of every parity shard set.
func (g Geometry) ParityMask() Mask { return (1<<g.M - 1) << g.K }

// DataMask has the bit of every data shard set.
func (g Geometry) DataMask() Mask { return 1<<g.K - 1 }

// Mask is a set of shards of one segment; bit i stands for shard i.
type Mask uint32

// Has reports whether s is in the set.
func (m Mask) Has(s ShardIndex) bool { return m>>s&1 == 1 }

// With adds s to the set.
func (m Mask) With(s ShardIndex) Mask { return m | 1<<s }

// Without removes s from the set.
func (m Mask) Without(s ShardIndex) Mask { return m &^ (1 << s) }

// Count is the number of shards in the set.
func (m Mask) Count() int { return bits.OnesCount32(uint32(m)) }

// Nth returns the n-th shard of the set in ascending order, counted from 0. ok is false when the set
// has no more than n members.
func (m Mask) Nth(n int) (s ShardIndex, ok bool) {
	for ; m != 0; m &= m - 1 {
		if n == 0 {
			return ShardIndex(bits.TrailingZeros32(uint32(m))), true
		}
		n--
	}
	return 0, false
}

// Rank counts the members below s.
func (m Mask) Rank(s ShardIndex) int { return (m & (1<<s - 1)).Count() }

// Shape describes the layout of one stripe in its segment: which data shards take part and how many bytes each
// participant holds. A stripe without payload (discard, write-zeroes) has Unit 0 and one data shard.
type Shape struct {
	Unit uint32 // bytes per participant; a multiple of BlockSize
	Data Mask   // data shards that hold bytes; never empty
}

// ShapeFor returns the shape of a stripe of n payload blocks. A stripe from the builder has 0 <= n <= k x
// MaxUnit/BlockSize, but one that moved to a narrower segment may have more. The unit is the payload divided by k,
// rounded up to whole blocks. Only the data shards that hold bytes take part. They start at seq mod k, which spreads
// narrow stripes over the shards.
func (g Geometry) ShapeFor(n BlockCount, seq Seq) Shape {
	k := BlockCount(g.K)
	unitBlocks := (n + k - 1) / k
	units := BlockCount(1)
	if unitBlocks > 0 {
		units = (n + unitBlocks - 1) / unitBlocks
	}
	start := BlockCount(seq) % k
	var data Mask
	for i := BlockCount(0); i < units; i++ {
		data = data.With(ShardIndex((start + i) % k))
	}
	return Shape{Unit: uint32(unitBlocks * BlockSize), Data: data}
}

// Participants are the shards that store the stripe's header: its data shards
// and every parity shard.
func (g Geometry) Participants(s Shape) Mask { return s.Data | g.ParityMask() }

// UnitBlocks is the unit in blocks.
func (s Shape) UnitBlocks() BlockCount { return BlockCount(s.Unit / BlockSize) }

// DataBytes returns the total size of the data units, including the padding of the last.
func (s Shape) DataBytes() uint64 { return uint64(s.Unit) * uint64(s.Data.Count()) }

// Locate returns the data shard that holds payload block i of a stripe, and the block's index in that shard's unit.
// Payload fills the data shards of the mask in ascending order. i must be below UnitBlocks x Data.Count().
func (s Shape) Locate(i BlockCount) (shard ShardIndex, blockInUnit BlockCount) {
	shard, _ = s.Data.Nth(int(i / s.UnitBlocks()))
	return shard, i % s.UnitBlocks()
}

// Replaces reports whether a segment must be rewritten after its volume's geometry was changed to g. A segment that
// differs only by a smaller K may have been narrowed because servers were missing. It is rewritten only if it dates
// from before the change.
func (g Geometry) Replaces(segment Geometry, before bool) bool {
	return segment != g && (before || segment.M != g.M || segment.K > g.K)
}

// DefaultGeometries lists the geometries that a volume can get by default, the widest first.
func DefaultGeometries() []Geometry {
	return []Geometry{{K: 4, M: 2}, {K: 2, M: 2}, {K: 2, M: 1}, {K: 1, M: 1}}
}

// DefaultGeometry returns the widest of DefaultGeometries that fits a number of servers, or else the narrowest.
func DefaultGeometry(servers int) Geometry {
	for _, g := range DefaultGeometries() {
		if g.Shards() <= servers {
			return g
		}
	}
	return Geometry{K: 1, M: 1}
}

// ParseGeometry parses K+M.
func ParseGeometry(text string) (g Geometry, _ error) {
	k, m, _ := strings.Cut(text, "+")
	data, badK := strconv.ParseUint(strings.TrimSpace(k), 10, 8)
	parity, badM := strconv.ParseUint(strings.TrimSpace(m), 10, 8)
	g = Geometry{K: uint8(data), M: uint8(parity)}
	if badK != nil || badM != nil || !g.Valid() {
		return g, fmt.Errorf("%.20q is not a geometry such as 4+2, with 1 to %d data and 1 to %d parity shards", text, MaxData, MaxParity)
	}
	return g, nil
}
