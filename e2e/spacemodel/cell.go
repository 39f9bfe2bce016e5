package main

import (
	"fmt"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/govern"
)

const (
	step = 100 * time.Millisecond
	// blockBytes is the model's unit of data. It fills whole rows with any k up to 4.
	blockBytes = 12 * layout.BlockSize

	// These times are those of the real system.
	lateAfter  = 2 * time.Second  // a writer fails over from a stalled server
	downAfter  = 3 * time.Second  // the leader marks a server down
	avoidFor   = 10 * time.Second // writers avoid a server that has failed
	sweptAfter = 2 * time.Second  // a server that has returned deletes the shards that were freed while it was down

	// settleTime is how long the writes go on after the last event, and longestWait how long a write may
	// then wait for space.
	settleTime  = 10 * time.Second
	longestWait = 2 * time.Minute
)

func withParity(blocks int, g layout.Geometry) int64 {
	return int64(blocks) * blockBytes / int64(g.K) * int64(g.Shards())
}

// server is a chunk server with one device.
type server struct {
	id                         layout.ServerID
	total, used                int64
	orphans                    int64 // the part of used that was deleted while the server was down
	away, lost                 bool
	leftAt, failsAt, returnsAt time.Duration // failsAt is when writers notice
}

// segment is a segment from its allocation until it is deleted.
type segment struct {
	id       layout.SegmentID
	volume   *volume
	geometry layout.Geometry
	servers  []*server
	length   int64    // the space that each shard takes on its device
	blocks   []*block // in the order of writing
	flushed  int      // how many of the blocks are flushed
	live     int      // blocks that the head or the snapshot refers to
	held     int      // blocks that the snapshot refers to
	isMap    bool
	sealed   bool
	retired  bool
}

func (s *segment) written() int64 { return int64(len(s.blocks)) * blockBytes / int64(s.geometry.K) }
func (s *segment) full() bool     { return s.written()+blockBytes/int64(s.geometry.K) > s.length }
func (s *segment) stored() int64  { return s.written() * int64(len(s.servers)) }

// block is one version of a block of a volume.
type block struct {
	in             *segment // nil while it fails over
	head, snapshot bool     // whether the head and the snapshot refer to it
}

// set changes where a block is and what refers to it, and keeps the segments' counts.
func (b *block) set(in *segment, head, snapshot bool) {
	count := func(n int) {
		if b.in != nil && (b.head || b.snapshot) {
			b.in.live += n
		}
		if b.in != nil && b.snapshot {
			b.in.held += n
		}
	}
	count(-1)
	*b = block{in, head, snapshot}
	count(1)
}

func (s *segment) append(b *block) {
	s.blocks = append(s.blocks, b)
	b.set(s, b.head, b.snapshot)
}

// cell is the state of one history.
type cell struct {
	scenario
	rules     rules
	clock     time.Duration
	servers   []*server
	volumes   []*volume
	lastID    layout.SegmentID
	pending   []*segment // segments that wait to be trimmed or deleted
	governor  *govern.Core
	history   []string
	violation *violation
}

func (c *cell) now() time.Time { return time.Unix(1, 0).Add(c.clock) }

func (c *cell) note(format string, args ...any) {
	line := fmt.Sprintf("%7.1f s  ", c.clock.Seconds()) + fmt.Sprintf(format, args...) + "; percent free:"
	for _, s := range c.servers {
		line += fmt.Sprintf(" %.1f", 100*float64(s.total-s.used)/float64(s.total))
	}
	c.history = append(c.history, line)
}

func (c *cell) violate(guarantee, format string, args ...any) {
	if c.violation == nil {
		c.note(format, args...)
		c.violation = &violation{guarantee, fmt.Sprintf(format, args...), c.history}
	}
}

// check runs a history, and returns the first violation or nil.
func check(s scenario, r rules) *violation {
	c := &cell{scenario: s, rules: r, governor: govern.New()}
	for i, size := range s.devices {
		c.servers = append(c.servers, &server{id: layout.ServerID(i + 1), total: size, returnsAt: -avoidFor, leftAt: -2 * avoidFor})
	}
	for i := range s.volumes {
		c.volumes = append(c.volumes, newVolume(c, i))
	}
	c.note("%v volumes: %d; they fill %d%% of the cell; quota: %t", s.geometry, len(s.volumes), s.percent, s.quota)
	c.history = append(c.history, fmt.Sprintf("           the servers have %v bytes", s.devices))
	var lastEventEnd time.Duration
	for _, e := range s.events {
		lastEventEnd = max(lastEventEnd, e.at+e.lasts)
	}
	for ; c.violation == nil && (c.clock < lastEventEnd+settleTime || c.unfinished() != ""); c.clock += step {
		for _, e := range s.events {
			c.apply(e)
		}
		c.lead()
		for _, v := range c.volumes {
			if len(c.serving(false)) > int(s.geometry.M) { // Otherwise no stripe can be written.
				v.write(c.clock < lastEventEnd+settleTime)
				v.collect()
			}
		}
		if c.clock >= lastEventEnd+settleTime+longestWait && c.unfinished() != "" {
			c.violate(c.unfinished(), "nothing has helped for %v", longestWait)
		}
	}
	return c.violation
}

// unfinished returns the guarantee whose work is not done yet, or "".
func (c *cell) unfinished() string {
	for _, v := range c.volumes {
		if v.waiting() {
			return "progress"
		}
	}
	if c.fits() && len(c.degraded()) > 0 {
		return "rebuild"
	}
	return ""
}

// halfEmpty reports whether all servers serve, and data and garbage take less than half of their space.
// It includes a volume that is still being filled, and so is not listed yet.
func (c *cell) halfEmpty(own *volume) bool {
	var total, stored int64
	for _, s := range c.servers {
		total += s.total
		stored += s.orphans
	}
	volumes := c.volumes
	if !slices.Contains(volumes, own) {
		volumes = append(slices.Clip(volumes), own)
	}
	for _, v := range volumes {
		for _, s := range v.segments {
			stored += s.stored()
		}
	}
	for _, s := range c.pending {
		if s.retired {
			stored += s.stored()
		}
	}
	return len(c.serving(true)) == len(c.servers) && stored < total/2
}

// apply begins or ends an event if its time has come.
func (c *cell) apply(e event) {
	begins, ends := c.clock == e.at, c.clock == e.at+e.lasts
	if !begins && !ends {
		return
	}
	if e.kind == snapshot {
		c.volumes[e.of].setSnapshot(begins)
		c.note("volume %d has a snapshot: %t", e.of+1, begins)
		return
	}
	switch s := c.servers[e.of]; {
	case begins && e.kind == stall:
		s.away, s.leftAt, s.failsAt = true, c.clock, c.clock+lateAfter
		c.note("server %d stalls", s.id)
	case begins:
		s.away, s.leftAt, s.failsAt = true, c.clock, c.clock
		c.note("server %d dies", s.id)
	case e.kind == lose:
		s.lost = true
		c.note("server %d is given up", s.id)
	default:
		s.away, s.returnsAt = false, c.clock
		c.note("server %d returns", s.id)
	}
}

// down reports whether the leader knows that a server is away.
func (c *cell) down(s *server) bool { return s.lost || s.away && c.clock >= s.leftAt+downAfter }

// avoided reports whether writers keep new segments off a server.
func (c *cell) avoided(s *server) bool {
	return s.away || s.returnsAt > s.failsAt && c.clock < s.failsAt+avoidFor
}

// serving returns the servers that are not away. If avoid is set, it also leaves out those that writers avoid.
func (c *cell) serving(avoid bool) []*server {
	return slices.DeleteFunc(slices.Clone(c.servers), func(s *server) bool { return s.away || avoid && c.avoided(s) })
}

// free deletes the retired segments and trims the sealed ones. Trimming needs all servers of a
// segment. Deleting does not wait for those that are known to be down.
func (c *cell) free() {
	c.pending = slices.DeleteFunc(c.pending, func(s *segment) bool {
		if slices.ContainsFunc(s.servers, func(on *server) bool { return on.away && !on.lost && !(s.retired && c.down(on)) }) {
			return false
		}
		freed := s.pendingFree()
		s.length -= freed
		for _, on := range s.servers {
			if on.away {
				on.orphans += freed
			} else {
				on.used -= freed
			}
		}
		return true
	})
	for _, s := range c.servers {
		if !s.away && c.clock >= s.returnsAt+sweptAfter {
			s.used, s.orphans = s.used-s.orphans, 0
		}
	}
}

// pendingFree returns the space that a pending segment will free on each of its devices.
func (s *segment) pendingFree() int64 {
	if s.retired {
		return s.length
	}
	return s.length - s.written()
}

// degraded returns the sealed segments that have a shard on a lost server.
func (c *cell) degraded() (list []*segment) {
	if !slices.ContainsFunc(c.servers, isLost) {
		return nil
	}
	for _, v := range c.volumes {
		for _, s := range v.segments {
			if s.sealed && slices.ContainsFunc(s.servers, isLost) {
				list = append(list, s)
			}
		}
	}
	return list
}

func isLost(s *server) bool { return s.lost }

// rebuildsPerStep is about 100 MiB/s.
const rebuildsPerStep = 10

// rebuild copies some lost shards to the emptiest other servers.
func (c *cell) rebuild() {
	done := 0
	for _, s := range c.degraded() {
		targets := c.withRoom(backpressure.RebuildFloor, s.length, func(to *server) bool { return !to.away && !slices.Contains(s.servers, to) })
		if len(targets) > 0 && done < rebuildsPerStep {
			s.servers[slices.IndexFunc(s.servers, isLost)] = targets[0]
			targets[0].used += s.length
			done++
		}
	}
}
