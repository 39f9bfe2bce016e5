package space

import (
	"cmp"
	"math/rand/v2"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

// maxSegments bounds the segments that a forecast moves one by one. With more, it moves an even
// sample of them, each of which stands for several.
const maxSegments = 2048

// leavingSegment is a segment with shards on devices that are draining or dead.
type leavingSegment struct {
	devices []layout.DeviceID  // by shard
	length  layout.ShardOffset // length of its longest shard, times the number of segments it represents
	tier    layout.Tier
}

// leavingShards returns the segments whose shards the rebuild will move. It leaves out those that
// are rewritten as a whole.
func (f *forecast) leavingShards() []leavingSegment {
	var ids []layout.SegmentID
	var list []leavingSegment
	for d := range f.view.AllDevices() {
		if !leaves(deviceIn(f.cluster, d.ID)) {
			continue
		}
		var inSealed uint64
		for s := range f.view.AllOnDevice(d.ID, 0) {
			ids = append(ids, s.ID)
			if sealed(s) {
				inSealed += uint64(s.Seal.Shards[s.Geometry.K].Length)
			}
		}
		list = append(list, f.unsealedOn(&d, inSealed)...)
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	stride := len(ids)/maxSegments + 1
	for i := 0; i < len(ids); i += stride {
		s, _ := f.view.Segment(ids[i])
		was, _ := f.view.Volume(s.Volume)
		v := f.planned(&was)
		if _, scanned := f.growth[v.ID]; !sealed(&s) || !f.view.Needed(&s) || scanned && f.rewrites(&v, &s) {
			continue
		}
		one := leavingSegment{length: s.Seal.Shards[s.Geometry.K].Length * layout.ShardOffset(stride), tier: v.Tier}
		for _, p := range s.Placements {
			one.devices = append(one.devices, p.Device)
		}
		list = append(list, one)
	}
	return list
}

// unsealedOn returns what a device holds in addition to its sealed shards. Only the device knows that
// amount, and only as a total, so the forecast moves it in equal pieces that any server may take.
func (f *forecast) unsealedOn(d *state.Device, inSealed uint64) []leavingSegment {
	const pieces = 64
	used := d.Used
	if figures, heard := f.g.alive.Usage(d.ID); heard {
		used = figures.Used
	}
	stale := d.State == state.DeviceDown || d.State == state.DeviceDead // it keeps its last report after a rebuild
	if stale || used < inSealed+pieces {
		return nil
	}
	piece := leavingSegment{devices: []layout.DeviceID{d.ID}, length: layout.ShardOffset((used - inSealed) / pieces), tier: d.Tier}
	return slices.Repeat([]leavingSegment{piece}, pieces)
}

// leaves reports whether the shards of a device will move. A dead device is not in the cluster, so d is nil
// for it.
func leaves(d *placement.Device) bool { return d == nil || d.State == state.DeviceDraining }

// evacuate returns the cluster after the leaving shards have moved, and the bytes on draining devices
// that found no room. One shard can go only to the servers that hold no other shard of its segment,
// which a total of free space does not show. So this asks the real placement, shard by shard.
//
// A shard can take the only space where a later shard would fit, so the outcome depends on the order.
// evacuate tries a few random orders, and returns the first outcome that leaves a shard without room.
func evacuate(cluster placement.Cluster, segments []leavingSegment) (after placement.Cluster, unplaceable uint64) {
	const orders = 4
	if len(segments) == 0 {
		return cluster, 0
	}
	source := rand.New(rand.NewPCG(1, 1))
	segments = slices.Clone(segments)
	var placer *placement.Placer
	for try := 0; try < orders && unplaceable == 0; try++ {
		source.Shuffle(len(segments), func(i, j int) { segments[i], segments[j] = segments[j], segments[i] })
		placer = placer.Renew(cluster)
		after, unplaceable = moveInOrder(cluster, placer, segments, source)
	}
	return after, unplaceable
}

func moveInOrder(cluster placement.Cluster, placer *placement.Placer, segments []leavingSegment, source placement.Source) (_ placement.Cluster, unplaceable uint64) {
	cluster.Devices = slices.Clone(cluster.Devices)
	for _, s := range segments {
		s.devices = slices.Clone(s.devices)
		for shard, old := range s.devices {
			from := deviceIn(cluster, old)
			if !leaves(from) {
				continue
			}
			to, err := substitute(placer, s.substitution(cluster, shard), source)
			if err == nil {
				s.devices[shard] = to
				deviceIn(cluster, to).Used += uint64(s.length)
			} else if from != nil && errs.KindOf(err) == errs.NoSpace {
				unplaceable += uint64(s.length)
			}
		}
	}
	return cluster, unplaceable
}

// substitution asks for another device for a shard, as the rebuild does. The rebuild may also use
// half of the reserve, which serves as a margin in case its random choices differ from these.
func (s *leavingSegment) substitution(cluster placement.Cluster, shard int) placement.Substitution {
	req := placement.Substitution{Tier: s.tier, Length: s.length, KeepReserve: true}
	for i, id := range s.devices {
		if i == shard {
			continue
		}
		req.Others = append(req.Others, id)
		if d := deviceIn(cluster, id); d != nil && !cluster.Single {
			req.AvoidServers = append(req.AvoidServers, d.Server)
		}
	}
	return req
}

// substitute falls back to the other tiers, as the rebuild does.
func substitute(placer *placement.Placer, req placement.Substitution, source placement.Source) (_ layout.DeviceID, refusal error) {
	for range layout.Tiers {
		device, err := placer.Substitute(req, source)
		if err == nil {
			return device, nil
		}
		if errs.KindOf(refusal) != errs.NoSpace {
			refusal = err
		}
		req.Tier = (req.Tier + 1) % layout.Tier(len(layout.Tiers))
	}
	return 0, refusal
}

// deviceIn returns a device of a cluster, or nil if it is dead.
func deviceIn(cluster placement.Cluster, id layout.DeviceID) *placement.Device {
	i, found := slices.BinarySearchFunc(cluster.Devices, id, func(d placement.Device, id layout.DeviceID) int { return cmp.Compare(d.ID, id) })
	if !found {
		return nil
	}
	return &cluster.Devices[i]
}
