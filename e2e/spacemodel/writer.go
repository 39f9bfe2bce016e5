package main

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/space/govern"
)

const (
	// A writer flushes every syncAfter. With the failover rule it also flushes when movableShards shard
	// lengths of data are unflushed. Both are as in package write.
	syncAfter     = time.Second
	movableShards = 4
)

// volume is a volume with its writer.
type volume struct {
	volumeSpec
	collector
	cell   *cell
	id     layout.VolumeID
	tenant string
	quota  int64
	random *rand.Rand

	head, snapshot []*block
	stamp          uint64 // changes with the snapshot
	segments       []*segment
	written        int   // total blocks written
	stored         int64 // the space that they took

	open      *segment   // for the application's writes
	others    []*segment // further open segments of a wide writer, in round-robin order
	width     int        // as of the latest grant
	unflushed []*segment // segments with blocks that a failover would move
	displaced []*block   // blocks that wait for another segment. Nothing else is written until they have one.
	starved   bool       // a write waits for a segment that was refused
	failNext  bool       // the waiting write fails if it is refused again
	limit     int64      // bytes per second
}

func newVolume(c *cell, i int) *volume {
	v := &volume{volumeSpec: c.scenario.volumes[i], cell: c, id: layout.VolumeID(i + 1), tenant: "other",
		random: rand.New(rand.NewPCG(c.seed, uint64(i+1))), collector: newCollector(c.geometry)}
	v.head = make([]*block, v.blocks)
	if c.quota && i == 0 {
		v.tenant, v.quota = "limited", withParity(v.blocks, c.geometry)
		if v.snapshots {
			v.quota *= 2
		}
	}
	for v.written < v.blocks && v.writeBlock() { // The history begins with full volumes.
		v.flush()
	}
	return v
}

func (v *volume) scopes() [2]govern.Scope { return govern.ScopesOf(layout.Hot, v.tenant) }

func (v *volume) waiting() bool { return v.starved || len(v.displaced) > 0 }

// charged returns what counts against the tenant's quota.
func (v *volume) charged() (bytes int64) {
	for _, s := range v.segments {
		if s.sealed {
			bytes += s.stored()
		} else {
			bytes += s.length * int64(len(s.servers))
		}
	}
	return bytes
}

// write is one step of the writer. If more is false, it only finishes the write that is waiting.
func (v *volume) write(more bool) {
	if !v.failOver() {
		return
	}
	n := v.perStep
	if v.limit > 0 {
		n = min(n, int(v.limit/blockBytes)/int(time.Second/step)+1)
	}
	for ; n > 0 && (more || v.starved) && !v.blocked() && v.writeBlock(); n-- {
		if v.cell.rules.failover && v.open != nil && v.exposed() >= movableShards*v.open.length {
			v.flush()
		}
	}
	if v.cell.clock%syncAfter == 0 {
		v.flush()
	}
}

// writeBlock writes one block: the next that was never written, or else a random one.
func (v *volume) writeBlock() bool {
	v.rotateSegments()
	if v.open == nil {
		v.open = v.cell.allocate(v, request{purpose: layout.ForData})
	}
	if v.open == nil {
		v.refused()
		return false
	}
	v.starved, v.failNext = false, false
	at := v.written
	if at >= v.blocks {
		at = v.random.IntN(v.blocks)
		v.head[at].set(v.head[at].in, false, v.head[at].snapshot)
	}
	v.head[at] = &block{head: true}
	v.written++
	v.stored += withParity(1, v.open.geometry)
	v.append(&v.open, v.head[at])
	return true
}

// refused makes the write wait, or fail if the collector has said so.
func (v *volume) refused() {
	v.starved, v.woken = !v.failNext, true
	if v.failNext && v.cell.fits() {
		v.cell.violate("fits", "a write to volume %d fails for lack of space", v.id)
	}
	if v.quota == 0 && v.cell.halfEmpty(v) {
		v.cell.violate("ample", "a write to volume %d waits for space in a cell that is half empty", v.id)
	}
	v.failNext = false
}

// append adds a block to an open segment, and ends the segment if it is full.
func (v *volume) append(open **segment, b *block) {
	s := *open
	s.append(b)
	if !slices.Contains(v.unflushed, s) {
		v.unflushed = append(v.unflushed, s)
	}
	if s.full() {
		*open = nil
	}
}

// exposed returns the payload that a failover would move.
func (v *volume) exposed() (bytes int64) {
	for _, s := range v.unflushed {
		bytes += int64(len(s.blocks)-s.flushed) * blockBytes
	}
	return bytes
}

// blocked reports whether stripes wait for a segment, or for a server that has stalled.
func (v *volume) blocked() bool {
	return len(v.displaced) > 0 || slices.ContainsFunc(v.unflushed, func(s *segment) bool {
		return slices.ContainsFunc(s.servers, func(on *server) bool { return on.away })
	})
}

// flush makes all stripes durable if it can, and seals the segments that have ended.
func (v *volume) flush() bool {
	if v.blocked() {
		return false
	}
	for _, s := range v.unflushed {
		s.flushed = len(s.blocks)
		if s != v.open && s != v.cold && !slices.Contains(v.others, s) {
			v.seal(s)
		}
	}
	v.unflushed = nil
	return true
}

// end ends an open segment. It is sealed once its stripes are flushed.
func (v *volume) end(open **segment) {
	if s := *open; s != nil && !slices.Contains(v.unflushed, s) {
		v.seal(s)
	}
	*open = nil
}

func (v *volume) seal(s *segment) {
	s.sealed = true
	v.cell.pending = append(v.cell.pending, s)
	if len(s.blocks) == 0 {
		v.retire(s)
	}
}

// retire marks a segment for deletion by the leader.
func (v *volume) retire(s *segment) {
	s.retired = true
	v.segments = slices.DeleteFunc(v.segments, func(other *segment) bool { return other == s })
	if !slices.Contains(v.cell.pending, s) {
		v.cell.pending = append(v.cell.pending, s)
	}
}

// failOver abandons the segments on servers that have failed, and writes their unflushed stripes
// again. It reports whether all have found room.
func (v *volume) failOver() bool {
	waited := len(v.displaced)
	failed := func(s *segment) bool {
		return s != nil && slices.ContainsFunc(s.servers, func(on *server) bool { return on.away && v.cell.clock >= on.failsAt })
	}
	for _, open := range append(v.openForWrites(), &v.cold, &v.pages) {
		if failed(*open) {
			v.end(open)
		}
	}
	for _, s := range v.unflushed {
		if failed(s) {
			for _, b := range s.blocks[s.flushed:] {
				b.set(nil, b.head, b.snapshot)
				v.displaced = append(v.displaced, b)
			}
			s.blocks = s.blocks[:s.flushed]
			v.seal(s)
		}
	}
	v.unflushed = slices.DeleteFunc(v.unflushed, failed)
	if len(v.displaced) > waited && len(v.others) > 0 { // The segments that are still open have later stripes.
		v.others, v.open = append(v.others, v.open), nil
	}
	for ; len(v.displaced) > 0; v.displaced = v.displaced[1:] {
		if v.open == nil {
			v.open = v.cell.allocate(v, request{purpose: layout.ForData})
		}
		if v.open == nil {
			length := layout.ShardOffset(len(v.displaced) * blockBytes / int(v.cell.geometry.K))
			v.open = v.cell.allocate(v, request{purpose: layout.ForNeed, length: length, failover: true})
		}
		if v.open == nil {
			v.noteOnce(fmt.Sprintf("has no room for %d KiB that must fail over", len(v.displaced)*blockBytes>>10))
			return false
		}
		v.append(&v.open, v.displaced[0])
	}
	return true
}

// setSnapshot takes the volume's snapshot, or removes it.
func (v *volume) setSnapshot(take bool) {
	v.stamp++
	if take {
		v.snapshot = slices.Clone(v.head)
	}
	for _, b := range v.snapshot {
		if b != nil {
			b.set(b.in, b.head, take)
		}
	}
}
