package sim

import (
	"time"

	"strake/e2e/sim/des"
	"strake/e2e/sim/workload"
	"strake/internal/layout"
	"strake/meta/state"
)

// minFaults is the minimum number of faults in each seed. A fault that logs no event has found nothing to
// affect, at least not yet, and does not count.
const minFaults = 6

// faults injects one fault after another until the cell is healed.
func (s *Sim) faults() {
	longest := 1500 * time.Millisecond
	if s.files != nil { // nearly every fault stalls all its nodes
		longest *= 4
	}
	s.After(s.Between(100*time.Millisecond, longest), func() {
		if s.Healed {
			return
		}
		s.fault()
		s.faults()
	})
}

// fault injects one fault, chosen at random by weight.
func (s *Sim) fault() {
	kinds := [...]struct {
		weight int
		do     func()
	}{
		{14, s.faultCrash}, {10, s.faultPowerCut}, {6, s.faultPause}, {10, s.faultPartition}, {6, s.faultIsolate},
		{8, s.faultSlow}, {10, s.faultLossyNetwork}, {8, s.faultLeader}, {4, s.faultSnapshot}, {8, s.faultClientDies},
		{6, s.faultPauseClient}, {6, s.faultClock}, {8, s.faultRot}, {2, s.faultLoss}, {4, s.faultOutage}, {3, s.faultRotAndDeath}, {5, s.faultDrain}, {5, s.faultRebalance}, {4, s.faultBadWrite}, {5, s.faultPausePastSession}, {6, s.faultDiskError}, {5, s.faultHang},
		{8, s.faultLogRot}, {4, s.faultIndexRot},
	}
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	n := s.Rand.IntN(total)
	for _, k := range kinds {
		n -= k.weight
		if n < 0 {
			events := s.Log.Count
			k.do()
			if s.Log.Count > events {
				s.faulted++
			}
			s.reader.wake()
			return
		}
	}
}

func (s *Sim) anyChunk() *chunkServer { return s.chunks[s.Rand.IntN(len(s.chunks))] }

// faultCrash restarts servers: one, or several at once.
func (s *Sim) faultCrash() {
	n := 1
	if s.Chance(250) {
		n = 2 + s.Rand.IntN(len(s.chunks)-1)
		s.Rare("several servers crash at once")
	}
	for _, i := range s.Rand.Perm(len(s.chunks))[:n] {
		s.chunks[i].crash()
		s.restartLater(s.chunks[i])
	}
}

func (s *Sim) restartLater(c *chunkServer) {
	most := 5 * time.Second
	if s.Chance(250) {
		most = 20 * time.Millisecond // an immediate restart
	}
	s.After(s.Between(time.Millisecond, most), c.start)
}

func (s *Sim) faultPowerCut() {
	c := s.anyChunk()
	c.arm()
	s.After(s.Between(100*time.Millisecond, 3*time.Second), func() {
		c.crash() // does nothing if the cut has already happened
		s.restartLater(c)
	})
}

func (s *Sim) faultPause() {
	c := s.anyChunk()
	d := s.Between(50*time.Millisecond, 6*time.Second)
	s.Note("server stands still", uint64(c.number), uint64(d))
	c.Pause(d)
}

// faultPartition cuts one node off from some others, one way or both.
func (s *Sim) faultPartition() {
	nodes := metaServers + len(s.chunks) + len(s.clients)
	a, oneWay := des.Node(s.Rand.IntN(nodes)), s.Chance(400)
	part := s.Rand.Perm(nodes)[:1+s.Rand.IntN(nodes-1)]
	s.Note("partition", uint64(a), uint64(len(part)))
	s.cutOff(a, part, oneWay)
}

// faultIsolate cuts one node off from all others.
func (s *Sim) faultIsolate() {
	nodes := metaServers + len(s.chunks) + len(s.clients)
	a := des.Node(s.Rand.IntN(nodes))
	s.Note("isolation", uint64(a))
	s.cutOff(a, s.Rand.Perm(nodes), false)
}

func (s *Sim) cutOff(a des.Node, part []int, oneWay bool) {
	for _, i := range part {
		b := des.Node(i)
		if b == a {
			continue
		}
		s.net.Blocked[[2]des.Node{a, b}] = true
		if !oneWay {
			s.net.Blocked[[2]des.Node{b, a}] = true
		}
	}
	s.After(s.Between(50*time.Millisecond, 8*time.Second), func() {
		for _, i := range part {
			delete(s.net.Blocked, [2]des.Node{a, des.Node(i)})
			delete(s.net.Blocked, [2]des.Node{des.Node(i), a})
		}
	})
}

func (s *Sim) faultSlow() {
	c, d := s.anyChunk(), s.Between(time.Millisecond, 300*time.Millisecond)
	s.Note("server is slow", uint64(c.number), uint64(d))
	c.slowness = d
	s.After(s.Between(200*time.Millisecond, 5*time.Second), func() { c.slowness = 0 })
}

func (s *Sim) faultLossyNetwork() {
	k := des.Kind(s.Rand.IntN(int(des.Kinds)))
	s.Note("weather", uint64(k))
	s.net.Faults[k] = des.Faults{Lose: s.Rand.IntN(300), Duplicate: s.Rand.IntN(300), Delay: s.Rand.IntN(500)}
	s.After(s.Between(100*time.Millisecond, 4*time.Second), func() { s.net.Faults[k] = des.Faults{} })
}

// faultLeader deposes the metadata leader. A new one is elected either at once or after a while.
func (s *Sim) faultLeader() {
	d := time.Duration(0)
	if s.Chance(600) {
		d = s.Between(0, 6*time.Second)
	}
	s.meta.stepDown()
	s.Note("leader gone")
	s.After(d, func() {
		if s.meta.leader < 0 {
			s.meta.elect(s.Rand.IntN(metaServers))
		}
	})
}

func (s *Sim) faultSnapshot() { s.meta.replicas[s.Rand.IntN(metaServers)].restart() }

func (s *Sim) faultClientDies() {
	p := s.clients[s.Rand.IntN(len(s.clients))]
	s.Note("client dies", uint64(p.Number))
	p.Kill()
	s.After(s.Between(10*time.Millisecond, 8*time.Second), p.Start)
}

func (s *Sim) faultPauseClient() {
	p := s.clients[s.Rand.IntN(len(s.clients))]
	d := s.Between(20*time.Millisecond, 10*time.Second)
	s.Note("client stands still", uint64(p.Number), uint64(d))
	p.Pause(d)
}

// faultPausePastSession pauses a writer for so long that it has lost its session when it resumes.
func (s *Sim) faultPausePastSession() {
	p := s.clients[s.Rand.IntN(workload.Rival)]
	d := s.Between(sessionTTL, 3*sessionTTL)
	s.Note("client stands still for long", uint64(p.Number), uint64(d))
	p.Pause(d)
}

// faultClock makes the clock of a client, a chunk server or the metadata leader jump ahead or fall behind. No
// clock runs backwards, because all decisions use monotonic clocks.
func (s *Sim) faultClock() {
	roles := [...]*des.Process{&s.clients[s.Rand.IntN(len(s.clients))].Process, &s.anyChunk().Process, &s.meta.term.on.Process}
	p := roles[s.Rand.IntN(len(roles))]
	if s.Chance(500) {
		d := s.Between(time.Millisecond, 20*time.Second)
		s.Note("clock jumps", uint64(p.Node), uint64(d))
		s.Rare("a clock jumped ahead")
		p.Skew += d
		return
	}
	d := s.Between(time.Millisecond, 8*time.Second)
	s.Note("clock stops", uint64(p.Node), uint64(d))
	s.Rare("a clock fell behind")
	p.StopClock(d)
}

// faultDrain drains a device for a while, and sometimes further devices after it, like an administrator who
// services servers in turn. Shards then return to devices that held them before, and a client that was paused
// in the meantime asks for their old generations.
func (s *Sim) faultDrain() {
	n := 1
	if s.Chance(500) {
		n = 2 + s.Rand.IntN(3)
	}
	s.drain(s.Rand.Perm(len(s.chunks))[:n])
}

func (s *Sim) drain(turns []int) {
	if len(turns) == 0 || s.Healed || s.meta.leader < 0 || !s.chunks[turns[0]].serving {
		return
	}
	c := s.chunks[turns[0]]
	s.Note("drain", uint64(c.number))
	s.changeDevice(c, state.DrainDevice)
	s.After(s.Between(2*time.Second, 10*time.Second), func() {
		s.changeDevice(c, state.UndrainDevice)
		s.drain(turns[1:])
	})
}

// faultRebalance starts a rebalance, as an administrator would.
func (s *Sim) faultRebalance() {
	if s.meta.leader < 0 {
		return
	}
	s.Note("rebalance")
	id := state.CommandID(s.Rand.Uint64() | 1)
	s.meta.submit(state.Rebalance{ID: id, On: true}, func(r state.Result) {
		if r.Err == nil {
			s.Rare("a rebalance begun")
		}
	})
}

// changeDevice submits a device change, and retries until it succeeds.
func (s *Sim) changeDevice(c *chunkServer, change state.DeviceChange) {
	id := state.CommandID(s.Rand.Uint64() | 1)
	var try func()
	try = func() {
		over := false
		s.meta.submit(state.ChangeDevices{ID: id, Devices: []layout.DeviceID{c.device}, Change: change}, func(r state.Result) { over = r.Err == nil })
		s.After(time.Second, func() {
			if !over {
				try()
			}
		})
	}
	try()
}

// faultOutage takes a server down for so long that its shards are rebuilt, or almost that long.
func (s *Sim) faultOutage() {
	c := s.anyChunk()
	s.Note("server away for long", uint64(c.number))
	c.crash()
	s.After(s.Between(rebuildAfter/2, 3*rebuildAfter), c.start)
}
