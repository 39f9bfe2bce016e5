package space

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"sort"
	"testing"

	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/state"
)

var randomCells = flag.Uint64("cells", 60, "how many random cells each test of fit against placement tries")

// The tests place long shards while there is room, to be quick, and end with short ones.
const longShard, shortShard = 256 << 20, 4 << 20

// trial is a random uneven cell, which the real placement fills.
type trial struct {
	*testing.T
	rnd     *rand.Rand
	cluster placement.Cluster
	placer  *placement.Placer
}

// eachCell runs a test on cells of 3 to 12 servers with 1 to 3 devices of 4 to 16 GiB. Servers have
// hosts of their own, in one rack or in several, or share hosts. Half of the cells are partly full.
func eachCell(t *testing.T, test func(*trial)) {
	t.Parallel()
	for seed := range *randomCells {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			c := &trial{T: t, rnd: rand.New(rand.NewPCG(seed, 1))}
			shape, aged := c.rnd.IntN(4), c.rnd.IntN(2) == 0
			for server := range layout.ServerID(3 + c.rnd.IntN(10)) {
				domain := fmt.Sprintf("z/r/h%d", server)
				switch shape {
				case 1:
					domain = fmt.Sprintf("z/r%d/h%d", c.rnd.IntN(5), server)
				case 2:
					domain = fmt.Sprintf("z/r/h%d", c.rnd.IntN(4))
				}
				for range 1 + c.rnd.IntN(3) {
					d := placement.Device{ID: layout.DeviceID(len(c.cluster.Devices) + 1), Server: server + 1, Domain: domain,
						Total: (1 + c.rnd.Uint64N(4)) << 32, State: state.DeviceUp, Up: true}
					if aged {
						d.Used = c.rnd.Uint64N(d.Total / 10 * 9)
					}
					c.cluster.Devices = append(c.cluster.Devices, d)
				}
			}
			test(c)
			if t.Failed() {
				t.Logf("the cell has %d servers on %d hosts", c.cell().Servers(), len(c.cluster.Hosts().Names))
			}
		})
	}
}

func (c *trial) cell(promised ...fit.Load) fit.Cell {
	cell := TierOf(c.cluster, layout.Hot)
	cell.Promised = promised
	return cell
}

// geometry returns a random one for which the cell has servers enough.
func (c *trial) geometry() layout.Geometry {
	return c.cell().Geometry(layout.Geometry{K: uint8(1 + c.rnd.IntN(6)), M: uint8(1 + c.rnd.IntN(2))})
}

// largest returns the largest load that the cell accepts.
func (c *trial) largest(g layout.Geometry) uint64 {
	cell := c.cell()
	return uint64(sort.Search(1<<20, func(mib int) bool { return !cell.Fits(fit.Load{Geometry: g, Bytes: uint64(mib+1) << 20}) })) << 20
}

// tails is the most that is lost because a device has less than the shortest shard left.
func (c *trial) tails(g layout.Geometry) uint64 {
	return shortShard * uint64(len(c.cluster.Devices)*g.Shards())
}

// segment places one segment at its full width, with shards of at most a length. It returns nil if there is no room.
func (c *trial) segment(g layout.Geometry, length uint64) *leavingSegment {
	c.placer = c.placer.Renew(c.cluster)
	req := placement.Request{Geometry: g, ShardLength: layout.ShardOffset(min(max(length, shortShard), longShard))}
	devices, placed, err := c.placer.PlaceShorter(&req, 0, c.rnd)
	if err != nil || placed != g {
		return nil
	}
	for _, id := range devices {
		deviceIn(c.cluster, id).Used += uint64(req.ShardLength)
	}
	return &leavingSegment{devices: devices, length: req.ShardLength}
}

// write places up to so many bytes, and returns how many found room.
func (c *trial) write(g layout.Geometry, bytes uint64) (placed uint64) {
	for placed < bytes {
		s := c.segment(g, (bytes-placed)/uint64(8*g.Shards()))
		if s == nil {
			break
		}
		placed += uint64(s.length) * uint64(g.Shards())
	}
	return placed
}

func TestWhatIsAcceptedIsPlacedAndWhatIsRefusedHadLittleToSpare(t *testing.T) {
	eachCell(t, func(c *trial) {
		g := c.geometry()
		accepted := c.largest(g)
		placed := c.write(g, accepted)
		if placed+c.tails(g) < accepted {
			c.Errorf("%d MiB of %v were accepted, and %d placed", accepted>>20, g, placed>>20)
		}
		placed += c.write(g, 1<<50)
		// The margin for cells in which shards share hosts is wider. See package fit.
		spare := 0.5
		if hosts := len(c.cluster.Hosts().Names); hosts < c.cell().Servers() {
			spare = 3
		}
		if float64(placed) > float64(accepted)*(1+spare)+float64(c.tails(g)) {
			c.Errorf("more than %d MiB of %v were refused, but %d fit", accepted>>20, g, placed>>20)
		}
	})
}

func TestAReservationCanBeWrittenInFullWhateverOthersWrite(t *testing.T) {
	eachCell(t, func(c *trial) {
		var reserved []fit.Load
		for range 2 {
			g := c.geometry()
			if load := (fit.Load{Geometry: g, Bytes: c.rnd.Uint64N(c.largest(g) + 1)}); c.cell(reserved...).Fits(load) {
				reserved = append(reserved, load)
			}
		}
		// Two other volumes take all that they are granted, an eighth of their room at a time.
		for others := []layout.Geometry{c.geometry(), c.geometry()}; len(others) > 0; {
			i := c.rnd.IntN(len(others))
			g := others[i]
			length := c.cell(reserved...).Room(g) / int64(8*g.Shards())
			if length < shortShard || c.segment(g, uint64(length)) == nil {
				others = slices.Delete(others, i, i+1)
			}
		}
		for _, load := range reserved {
			// A reservation is nine eighths of the data. The volume needs half of the extra to collect garbage.
			needed := load.Bytes / 18 * 17
			if placed := c.write(load.Geometry, needed); placed+c.tails(load.Geometry) < needed {
				c.Errorf("%d MiB of %v were reserved, and %d could be written", load.Bytes>>20, load.Geometry, placed>>20)
			}
		}
	})
}

func TestADrainThatIsAcceptedFinishesAndOneThatIsRefusedWouldFillTheCell(t *testing.T) {
	eachCell(t, func(c *trial) {
		leaving := layout.ServerID(1 + c.rnd.IntN(c.cell().Servers()))
		g := c.cell().Without(leaving).Geometry(layout.Geometry{K: uint8(1 + c.rnd.IntN(6)), M: 1})
		var segments []leavingSegment
		for left := c.cell().Room(g) / 100 * int64(60+c.rnd.IntN(40)); left > 0; {
			s := c.segment(g, longShard/4)
			if s == nil {
				break
			}
			segments = append(segments, *s)
			left -= int64(s.length) * int64(g.Shards())
		}
		for i := range c.cluster.Devices {
			if d := &c.cluster.Devices[i]; d.Server == leaving {
				d.State = state.DeviceDraining
			}
		}
		_, unplaceable := evacuate(c.cluster, segments)
		if unplaceable == 0 && !c.drains(segments, 0) {
			c.Errorf("the drain of server %d was accepted, and did not finish", leaving)
		}
		if unplaceable > 0 && c.drains(segments, 10) {
			c.Errorf("the drain of server %d was refused, and finished with a tenth of each device to spare", leaving)
		}
	})
}

// drains moves the shards as the rebuild would, in another order than evacuate and without so many
// percent of each device. It reports whether all found a place.
func (c *trial) drains(segments []leavingSegment, spare uint64) bool {
	cluster := placement.Cluster{Devices: slices.Clone(c.cluster.Devices)}
	for i := range cluster.Devices {
		cluster.Devices[i].Other += cluster.Devices[i].Total / 100 * spare
	}
	placer := placement.New(cluster)
	for _, i := range c.rnd.Perm(len(segments)) {
		for shard, id := range segments[i].devices {
			if !leaves(deviceIn(cluster, id)) {
				continue
			}
			req := segments[i].substitution(cluster, shard)
			req.KeepReserve = false
			if _, err := placer.Substitute(req, c.rnd); err != nil {
				return false
			}
		}
	}
	return true
}
