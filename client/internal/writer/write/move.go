package write

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// fault classifies a participant's error by how the writer reacts.
type fault uint8

const (
	none            fault = iota
	retryable             // retry until the shell fails over from the server
	shardGone             // the shard accepts no more appends: abandon its segment
	deviceRestarted       // the device lost unsynced data: abandon its segments
	deviceFailed          // abandon the device's segments and avoid its server
	serverFailed          // abandon the server's segments and avoid it
	fatal                 // stop the writer
)

func faultOf(err error) fault {
	if err == nil {
		return none
	}
	switch errs.KindOf(err) {
	case errs.StaleEpoch, errs.LeaseLost, errs.Conflict, errs.InvalidArgument, errs.PermissionDenied:
		return fatal
	case errs.Overloaded, errs.Deadline, errs.Busy:
		return retryable
	case errs.NotHere, errs.StaleGeneration, errs.Sealed:
		return shardGone
	case errs.IncarnationMoved:
		return deviceRestarted
	case errs.NoSpace, errs.Corrupt:
		return deviceFailed
	}
	return serverFailed
}

// fault abandons the segments that an error affects.
func (c *Core) fault(now time.Duration, f fault, sh *shard, seg *segment) {
	switch f {
	case shardGone:
		c.abandonSegments(now, func(s *segment) bool { return s == seg })
	case deviceRestarted:
		c.abandonSegments(now, func(s *segment) bool { return s.onDevice(sh.device) })
	case deviceFailed:
		c.avoid(now, sh.device.server)
		c.abandonSegments(now, func(s *segment) bool { return s.onDevice(sh.device) })
	case serverFailed:
		c.avoid(now, sh.device.server)
		c.abandonServer(now, sh.device.server)
	}
}

// onDevice reports whether the segment has a shard on d.
func (s *segment) onDevice(d *device) bool {
	for i := range s.shards {
		if s.shards[i].device == d {
			return true
		}
	}
	return false
}

func (c *Core) avoid(now time.Duration, s *server) {
	s.avoidUntil = now + AvoidFor
	c.noteFailure(s)
}

func (c *Core) noteFailure(s *server) {
	c.failures++
	s.failure = c.failures
}

// abandonServer abandons the segments in use on a server. It drops the server's outstanding
// syncs from the round, because they cover only copies that no longer count.
func (c *Core) abandonServer(now time.Duration, v *server) {
	for i := 0; i < len(c.round); {
		if d := c.round[i]; d.server == v {
			d.sync = nil
			c.round = remove(c.round, d)
			continue
		}
		i++
	}
	c.abandonSegments(now, func(s *segment) bool { return s.onServer(v) })
}

// abandonSegments abandons the matching segments that are open, or full with unflushed stripes. Their
// unflushed stripes are displaced, and their seals will hold only the flushed ones.
func (c *Core) abandonSegments(now time.Duration, match func(*segment) bool) {
	hit := false
	for i := len(c.open) - 1; i >= 0; i-- {
		if s := c.open[i]; match(s) {
			hit = true
			c.close(s, abandoned)
		}
	}
	for _, s := range c.closed {
		if s.state == full && s.live > 0 && match(s) {
			hit = true
			s.state = abandoned
		}
	}
	if !hit {
		return
	}
	c.moves++
	if c.moves > freeMoves {
		c.pauseUntil = now + min(retryFirst<<min(c.moves-freeMoves-1, 10), retryMax)
	}
	c.displace()
}

// displace queues all unflushed stripes of abandoned segments for a move. Their copies in those segments no
// longer count, even if every participant has stored them.
func (c *Core) displace() {
	keep := c.flight[:0]
	for _, e := range c.flight {
		if e.seg.state != abandoned {
			keep = append(keep, e)
		}
	}
	clear(c.flight[len(keep):])
	c.flight = keep
	c.moving.Reset()
	for i := 0; i < c.log.Len(); i++ {
		e := *c.log.At(i)
		if e.seg != nil && e.seg.state == abandoned {
			if server, since, ok := e.blockedOn(); ok {
				e.blocker, e.blockedAt = server, since
			}
			if e.complete() && e.stripe.Header.Seq <= c.acked && !c.forMap {
				e.keptIn = e.seg
				e.keptIn.kept++
			}
			e.seg.live, e.seg.flight, e.seg = 0, 0, nil
		}
		if e.seg == nil {
			c.moving.Push(e)
		}
	}
	c.abortMap()
}

// ServerDown reports that a server is down, according to the metadata service or a failed connection.
func (c *Core) ServerDown(now time.Duration, id layout.ServerID) {
	if s := c.peers.servers[id]; s != nil && c.err == nil {
		c.avoid(now, s)
		c.abandonServer(now, s)
		c.step(now)
	}
}
