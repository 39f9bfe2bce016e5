package scale

import (
	"context"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// loseServer stops a server, and waits until the others hold its shards.
func (l *leader) loseServer() {
	victim := l.chunks.servers[l.servers/2]
	lost := l.segmentsOn(victim)
	victim.dead.Store(true)
	l.await("the server is down", time.Minute, func() bool {
		s, _ := l.machine.View().Server(victim.id)
		return !s.Up
	})
	l.operatorCalls()
	l.await("the server is given up", time.Minute, func() bool {
		d, _ := l.machine.View().Device(victim.devices[0].id)
		return d.State == state.DeviceDead
	})
	began := time.Now()
	cpu := l.meter.measure(func() {
		l.await("the server is rebuilt", 2*time.Hour, func() bool { return l.replaced.Load() >= int64(len(lost)) })
	})
	took := time.Since(began)
	l.report.check("rebuild of a server at a tenth of the bandwidth", "at most 10 min", took <= 10*time.Minute,
		"%.1f min for %s", took.Minutes(), layout.SizeText(uint64(len(lost))*shardLength))
	l.report.note("the leader during the rebuild", "%.2f cores", cpu.Seconds()/took.Seconds())
	estimate, _ := l.model().RebuildServer()
	l.report.compare("rebuild time", estimate.Seconds, took.Seconds(), 1.5)
	l.checkApart(lost, victim.id)
	l.report.progress("the server is rebuilt")
}

// checkApart verifies that segments are in distinct racks, and not on the lost server.
func (l *leader) checkApart(segments []layout.SegmentID, lost layout.ServerID) {
	view := l.machine.View()
	for _, id := range segments {
		seg, _ := view.Segment(id)
		var taken [racks]bool
		for _, p := range seg.Placements {
			d, _ := view.Device(p.Device)
			if d.Server == lost || taken[d.Server%racks] {
				l.t.Fatalf("segment %d is on %v", id, seg.Placements)
			}
			taken[d.Server%racks] = true
		}
	}
}

// segmentsOn lists the segments that have a shard on one of the servers.
func (l *leader) segmentsOn(servers ...*chunkServer) (list []layout.SegmentID) {
	for _, s := range servers {
		for _, d := range s.devices {
			for seg := range l.machine.View().AllOnDevice(d.id, 0) {
				list = append(list, seg.ID)
			}
		}
	}
	return list
}

// grow adds empty servers, and watches the start of a rebalance.
func (l *leader) grow() {
	added := l.chunks.servers[l.servers:]
	for _, s := range added {
		_, err := l.Propose(l.t.Context(), state.Encode(l.registration(s.id)))
		must(l.t, err)
		l.spawn(func(ctx context.Context) { l.failUnlessStopped(ctx, s.heartbeats(ctx, l.server)) })
	}
	_, err := l.server.Rebalance(l.t.Context(), &pb.RebalanceRequest{Command: 1, Change: pb.RebalanceRequest_START})
	must(l.t, err)
	l.watchMoves("rebalance to "+layout.CountText(len(added), "new server", "new servers"), func() int { return len(l.segmentsOn(added...)) })
	l.checkApart(l.segmentsOn(added...), 0)
	_, err = l.server.Rebalance(l.t.Context(), &pb.RebalanceRequest{Command: 2, Change: pb.RebalanceRequest_STOP})
	must(l.t, err)
	l.report.progress("the rebalance is measured")
}

// drain watches the start of a server's drain.
func (l *leader) drain() {
	server := l.chunks.servers[0]
	held := l.segmentsOn(server)
	_, err := l.server.ChangeDevices(l.t.Context(), &pb.ChangeDevicesRequest{Command: 3, Server: uint64(server.id), Change: pb.ChangeDevicesRequest_DRAIN})
	must(l.t, err)
	l.watchMoves("drain of a server", func() int { return len(held) - len(l.segmentsOn(server)) })
	l.checkApart(held, 0)
	l.report.progress("the drain is measured")
}

// watchMoves reports how fast shards move, and what that costs the leader. Heartbeats wait while
// the leader plans, so a long round would have healthy servers marked down.
func (l *leader) watchMoves(what string, moved func() int) {
	const period, step = 20 * time.Second, 50 * time.Millisecond
	var longest time.Duration
	cpu := l.meter.measure(func() {
		for range period / step {
			began := processCPU()
			time.Sleep(step)
			longest = max(longest, processCPU()-began)
		}
	})
	n := moved()
	if n <= 0 {
		l.t.Errorf("%s: no shard has moved", what)
	}
	l.report.note(what, "%s/s; %.2f cores", layout.SizeText(uint64(float64(n)*shardLength/period.Seconds())), cpu.Seconds()/period.Seconds())
	if l.timed {
		l.report.check("its longest round", "under 1 s of CPU", longest < time.Second, "%.0f ms", milliseconds(longest))
	}
}
