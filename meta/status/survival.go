package status

import (
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/fleet/readiness"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/repair"
	"strake/meta/state"
	"strake/proto/pb"
)

// inlineSegments is the number of segments up to which each status scans them all.
const inlineSegments = 5000

// shape is the failure domains of the devices that are not dead.
type shape struct {
	devices []placement.Device
	index   map[layout.DeviceID]int // in devices, and in tree
	tree    *topology.Tree
	cutOff  []layout.ServerID // the servers whose links are faulty
	unready map[layout.DeviceID]bool
	waiting string // what those devices wait for; see waitText
}

// awaiting leaves out devices that are not ready.
func (s *shape) awaiting(waits []readiness.Wait) *shape {
	s.unready, s.waiting = map[layout.DeviceID]bool{}, waitText(waits)
	for _, w := range waits {
		s.unready[w.Device] = true
	}
	return s
}

func shapeOf(cluster placement.Cluster, cutOff []layout.ServerID) *shape {
	s := &shape{devices: cluster.Devices, cutOff: cutOff, index: make(map[layout.DeviceID]int, len(cluster.Devices))}
	places := make([]topology.Place, len(s.devices))
	for i, d := range s.devices {
		s.index[d.ID], places[i] = i, topology.Place{Server: d.Server, Path: d.Domain}
	}
	s.tree = topology.New(places)
	return s
}

// reachable reports whether the shards of a device can be read.
func (s *shape) reachable(i int) bool {
	d := &s.devices[i]
	return d.Up && d.State != state.DeviceDown && !slices.Contains(s.cutOff, d.Server) && !s.unready[d.ID]
}

// sameOutage reports whether two shapes have the same devices, and the same ones are reachable.
func (s *shape) sameOutage(other *shape) bool {
	return slices.Equal(s.cutOff, other.cutOff) && maps.Equal(s.unready, other.unready) && slices.EqualFunc(s.devices, other.devices, func(a, b placement.Device) bool {
		return a.ID == b.ID && a.Domain == b.Domain && a.Up == b.Up && (a.State == state.DeviceDown) == (b.State == state.DeviceDown)
	})
}

// survival is the result of a scan of all segments that are needed.
type survival struct {
	shape    *shape
	segments int
	now      topology.Tolerance // of the weakest segment, counting only readable shards
	// crowded counts the segments that have more than m shards in one zone or rack.
	crowded map[crowdedKey]int
}

type crowdedKey struct {
	level    topology.Level
	tier     layout.Tier
	geometry layout.Geometry
}

func scanSurvival(view *state.View, sh *shape, reports *repair.Reports) *survival {
	found := &survival{shape: sh, crowded: map[crowdedKey]int{}}
	var all, readable []int
	for _, id := range view.VolumeIDs() {
		v, _ := view.Volume(id)
		for s := range view.AllOfVolume(id) {
			if !view.Needed(s) {
				continue
			}
			all, readable = all[:0], readable[:0]
			lost := reports.Lost(s)
			for shard, p := range s.Placements {
				i, known := sh.index[p.Device]
				if known {
					all = append(all, i)
				}
				if known && sh.reachable(i) && !lost.Has(layout.ShardIndex(shard)) {
					readable = append(readable, i)
				}
			}
			found.add(v.Tier, s.Geometry, all, readable)
		}
	}
	return found
}

func (s *survival) add(tier layout.Tier, g layout.Geometry, all, readable []int) {
	tree := s.shape.tree
	own := tree.Tolerance(readable, len(readable)-int(g.K))
	if s.segments == 0 {
		s.now = own
	}
	s.segments, s.now = s.segments+1, s.now.Least(own)
	for l := range topology.Host {
		if own[l] == 0 && tree.Named(l) && tree.Most(l, all) > int(g.M) {
			s.crowded[crowdedKey{l, tier, g}]++
		}
	}
}

// survivalCache runs the scans of a large cell in the background, because they take seconds. The zero value is ready.
type survivalCache struct {
	mu      sync.Mutex
	last    *survival // guarded by mu
	next    time.Time // guarded by mu: the earliest start of the next scan of the same outage
	running bool      // guarded by mu
}

// of returns a scan of a view, or in a large cell an earlier one with the same outage. It returns nil if there is none yet.
func (c *survivalCache) of(view *state.View, sh *shape, reports *repair.Reports) *survival {
	if view.Counts().Segments <= inlineSegments {
		return scanSurvival(view, sh, reports)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	current := c.last != nil && c.last.shape.sameOutage(sh)
	if !c.running && (!current || time.Now().After(c.next)) {
		c.running = true
		go c.renew(view, sh, reports)
	}
	if !current {
		return nil
	}
	return c.last
}

func (c *survivalCache) renew(view *state.View, sh *shape, reports *repair.Reports) {
	began := time.Now()
	found := scanSurvival(view, sh, reports)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last, c.next, c.running = found, time.Now().Add(scanPauseFactor*time.Since(began)), false
}

// checkSurvival adds to a status how many failure domains the cell can lose now. It warns if data would not
// survive the loss of a zone or a rack.
func (rp *Reporter) checkSurvival(view *state.View, o *overview, r *pb.StatusReply, c *conditions) {
	found := rp.survivals.of(view, o.shape, &rp.Reports)
	rp.checkDomains(view, o.shape, found, c)
	if found == nil {
		r.CanLoseText = "not known yet, because the segments are still being surveyed"
		return
	}
	if found.segments == 0 {
		return
	}
	awaited := func(s state.Server) bool { return s.Up && rp.Alive.Present(s.ID) && !rp.Alive.Up(s.ID) }
	if r.ServersDown > 0 && slices.ContainsFunc(view.Servers(), awaited) {
		r.CanLoseText = "not known yet, because some servers have not reported to the new metadata leader"
		return
	}
	tree, tolerance := o.shape.tree, found.now
	if r.SegmentsAtRisk > 0 { // The scan of a large cell may be older than a shard's loss.
		tolerance = topology.Tolerance{}
	}
	r.CanLose, r.CanLoseText = tree.ByName(tolerance), tree.Describe(tolerance)+o.shape.waiting
	r.MetadataCovered, r.MetadataCoverText = metadataCover(view, r.Members, widestSurvived(tree, tolerance))
}

// widestSurvived returns the widest named level at which the data survives the loss of a domain, and at least Host.
func widestSurvived(tree *topology.Tree, tolerance topology.Tolerance) topology.Level {
	for l := range topology.Host {
		if tree.Named(l) && tolerance[l] > 0 {
			return l
		}
	}
	return topology.Host
}
