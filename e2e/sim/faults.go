package sim

import (
	"time"

	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/meta/state"
)

// leastFaults happen in each seed. One that leaves no event found nothing to harm, or not
// yet, and does not count.
const leastFaults = 6

// faults makes one fault after another until the cell is healed.
func (s *Sim) faults() {
	s.after(s.between(100*time.Millisecond, 1500*time.Millisecond), func() {
		if s.healed {
			return
		}
		s.fault()
		s.faults()
	})
}

// fault chooses one.
func (s *Sim) fault() {
	kinds := [...]struct {
		weight int
		do     func()
	}{
		{14, s.faultCrash}, {10, s.faultPowerCut}, {6, s.faultPause}, {10, s.faultPartition}, {6, s.faultIsolate},
		{8, s.faultSlow}, {10, s.faultWeather}, {8, s.faultLeader}, {4, s.faultSnapshot}, {8, s.faultClientDies},
		{6, s.faultClientSleeps}, {6, s.faultClock}, {8, s.faultRot}, {2, s.faultLoss}, {4, s.faultOutage}, {3, s.faultRotAndDeath}, {5, s.faultDrain}, {5, s.faultRebalance}, {4, s.faultBadWrite}, {5, s.faultDeposedSleeper}, {6, s.faultDiskError}, {5, s.faultHang},
		{8, s.faultLogRot}, {4, s.faultIndexRot},
	}
	total := 0
	for _, k := range kinds {
		total += k.weight
	}
	n := s.rand.IntN(total)
	for _, k := range kinds {
		if n -= k.weight; n < 0 {
			events := s.log.n
			if k.do(); s.log.n > events {
				s.faulted++
			}
			return
		}
	}
}

func (s *Sim) anyChunk() *chunkServer { return s.chunks[s.rand.IntN(len(s.chunks))] }

// faultCrash restarts servers: one, or several at once.
func (s *Sim) faultCrash() {
	n := 1
	if s.chance(250) {
		n = 2 + s.rand.IntN(len(s.chunks)-1)
		s.rare("several servers crash at once")
	}
	for _, i := range s.rand.Perm(len(s.chunks))[:n] {
		s.chunks[i].crash()
		s.restartLater(s.chunks[i])
	}
}

func (s *Sim) restartLater(c *chunkServer) {
	most := 5 * time.Second
	if s.chance(250) {
		most = 20 * time.Millisecond // a process that is started again at once
	}
	s.after(s.between(time.Millisecond, most), c.start)
}

func (s *Sim) faultPowerCut() {
	c := s.anyChunk()
	c.arm()
	s.after(s.between(100*time.Millisecond, 3*time.Second), func() {
		c.crash() // unless the cut came
		s.restartLater(c)
	})
}

func (s *Sim) faultPause() {
	c := s.anyChunk()
	d := s.between(50*time.Millisecond, 6*time.Second)
	s.note("server stands still", uint64(c.number), uint64(d))
	c.pause(d)
}

// faultPartition cuts one node off from some others, one way or both.
func (s *Sim) faultPartition() {
	nodes := metaServers + len(s.chunks) + len(s.clients)
	a, oneWay := node(s.rand.IntN(nodes)), s.chance(400)
	part := s.rand.Perm(nodes)[:1+s.rand.IntN(nodes-1)]
	s.note("partition", uint64(a), uint64(len(part)))
	s.cutOff(a, part, oneWay)
}

// faultIsolate cuts one node off from all others.
func (s *Sim) faultIsolate() {
	nodes := metaServers + len(s.chunks) + len(s.clients)
	a := node(s.rand.IntN(nodes))
	s.note("isolation", uint64(a))
	s.cutOff(a, s.rand.Perm(nodes), false)
}

func (s *Sim) cutOff(a node, part []int, oneWay bool) {
	for _, i := range part {
		b := node(i)
		if b == a {
			continue
		}
		s.net.blocked[[2]node{a, b}] = true
		if !oneWay {
			s.net.blocked[[2]node{b, a}] = true
		}
	}
	s.after(s.between(50*time.Millisecond, 8*time.Second), func() {
		for _, i := range part {
			delete(s.net.blocked, [2]node{a, node(i)})
			delete(s.net.blocked, [2]node{node(i), a})
		}
	})
}

func (s *Sim) faultSlow() {
	c, d := s.anyChunk(), s.between(time.Millisecond, 300*time.Millisecond)
	s.note("server is slow", uint64(c.number), uint64(d))
	c.slowness = d
	s.after(s.between(200*time.Millisecond, 5*time.Second), func() { c.slowness = 0 })
}

func (s *Sim) faultWeather() {
	k := kind(s.rand.IntN(int(kinds)))
	s.note("weather", uint64(k))
	s.net.bad[k] = weather{lose: s.rand.IntN(300), repeat: s.rand.IntN(300), delay: s.rand.IntN(500)}
	s.after(s.between(100*time.Millisecond, 4*time.Second), func() { s.net.bad[k] = weather{} })
}

// faultLeader takes the metadata leader away, for a while or at once for another.
func (s *Sim) faultLeader() {
	d := time.Duration(0)
	if s.chance(600) {
		d = s.between(0, 6*time.Second)
	}
	s.meta.stepDown()
	s.note("leader gone")
	s.after(d, func() {
		if s.meta.leader < 0 {
			s.meta.elect(s.rand.IntN(metaServers))
		}
	})
}

func (s *Sim) faultSnapshot() { s.meta.replicas[s.rand.IntN(metaServers)].restart() }

func (s *Sim) faultClientDies() {
	p := s.clients[s.rand.IntN(len(s.clients))]
	s.note("client dies", uint64(p.number))
	p.kill()
	s.after(s.between(10*time.Millisecond, 8*time.Second), p.start)
}

func (s *Sim) faultClientSleeps() {
	p := s.clients[s.rand.IntN(len(s.clients))]
	d := s.between(20*time.Millisecond, 10*time.Second)
	s.note("client stands still", uint64(p.number), uint64(d))
	p.pause(d)
}

// faultDeposedSleeper makes a writer stand still so long that it loses its session,
// and wake up late.
func (s *Sim) faultDeposedSleeper() {
	p := s.clients[s.rand.IntN(rival)]
	d := s.between(sessionTTL, 3*sessionTTL)
	s.note("client stands still for long", uint64(p.number), uint64(d))
	p.pause(d)
}

// faultClock makes the clock of a client, a chunk server or the metadata leader jump
// ahead or fall behind. None runs backwards: all that decides reads monotonic ones.
func (s *Sim) faultClock() {
	roles := [...]*process{&s.clients[s.rand.IntN(len(s.clients))].process, &s.anyChunk().process, &s.meta.term.on.process}
	p := roles[s.rand.IntN(len(roles))]
	if s.chance(500) {
		d := s.between(time.Millisecond, 20*time.Second)
		s.note("clock jumps", uint64(p.at), uint64(d))
		s.rare("a clock jumped ahead")
		p.skew += d
		return
	}
	d := s.between(time.Millisecond, 8*time.Second)
	s.note("clock stops", uint64(p.at), uint64(d))
	s.rare("a clock fell behind")
	p.stopClock(d)
}

// faultDrain empties a device for a while, and at times the next ones after it: an
// administrator's doing, who services servers in turn. So shards come back to where
// they were, and who slept meanwhile asks for their old generations.
func (s *Sim) faultDrain() {
	n := 1
	if s.chance(500) {
		n = 2 + s.rand.IntN(3)
	}
	s.drain(s.rand.Perm(len(s.chunks))[:n])
}

func (s *Sim) drain(turns []int) {
	if len(turns) == 0 || s.healed || s.meta.leader < 0 || !s.chunks[turns[0]].serving {
		return
	}
	c := s.chunks[turns[0]]
	s.note("drain", uint64(c.number))
	s.changeDevice(c, state.DrainDevice)
	s.after(s.between(2*time.Second, 10*time.Second), func() {
		s.changeDevice(c, state.UndrainDevice)
		s.drain(turns[1:])
	})
}

// faultRebalance has devices evened out: an administrator's doing.
func (s *Sim) faultRebalance() {
	if s.meta.leader < 0 {
		return
	}
	s.note("rebalance")
	id := state.CommandID(s.rand.Uint64() | 1)
	s.meta.submit(state.Rebalance{ID: id, On: true}, func(r state.Result) {
		if r.Err == nil {
			s.rare("a rebalance begun")
		}
	})
}

// changeDevice asks the leader until it is done.
func (s *Sim) changeDevice(c *chunkServer, change state.DeviceChange) {
	id := state.CommandID(s.rand.Uint64() | 1)
	var try func()
	try = func() {
		over := false
		s.meta.submit(state.ChangeDevices{ID: id, Devices: []layout.DeviceID{c.device}, Change: change}, func(r state.Result) { over = r.Err == nil })
		s.after(time.Second, func() {
			if !over {
				try()
			}
		})
	}
	try()
}

// faultOutage takes a server away for so long that its shards are made again, or
// nearly.
func (s *Sim) faultOutage() {
	c := s.anyChunk()
	s.note("server away for long", uint64(c.number))
	c.crash()
	s.after(s.between(rebuildAfter/2, 3*rebuildAfter), c.start)
}

var _ vfs.FS = split{}
