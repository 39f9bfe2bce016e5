package sim

import (
	"fmt"
	"time"

	"strake/client/simclient"
	"strake/e2e/sim/oracle"
	"strake/e2e/sim/workload"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

const (
	settleLimit = 5 * time.Minute // virtual
	quietPeriod = 10 * time.Second
	scrubRounds = 5
)

// converge heals the cell, opens and reads every volume, and waits until nothing is left to do. It then runs
// the final checks.
func (s *Sim) converge() {
	if s.Err != nil {
		return
	}
	s.heal()
	s.readAll()
	if s.features.cleanEvery > 0 && s.Err == nil {
		s.asChecker(s.cleanAll)
	}
	if s.room > 0 && s.Err == nil {
		s.checkWhatFits()
	}
	if s.Chance(500) && s.Err == nil {
		s.removeOne()
	}
	for round := 0; ; round++ {
		s.settle()
		if s.Err != nil || s.scrubAll() == 0 {
			break
		}
		if round == scrubRounds {
			s.Fail("repair does not end: after %d rounds a scrub still finds bad shards", round)
		}
	}
	if s.features.branches && s.Err == nil {
		s.asChecker(s.readSnapshots)
		s.settle() // a janitor may have begun something meanwhile
		if s.features.cleanEvery > 0 && s.Chance(500) && s.Err == nil {
			s.removeSnapshotsAndOrigins()
		}
	}
	if s.opts.racks() && s.Err == nil {
		s.checkRacks()
	}
	if s.Err == nil {
		s.meta.checkReplicasAgree()
		s.CheckSeals(s.meta.view())
		s.checkSpace()
	}
}

// heal ends the faults and the clients.
func (s *Sim) heal() { s.healAndKill(s.clients) }

// healAndKill is like heal, but kills only the given clients.
func (s *Sim) healAndKill(clients []*workload.Client) {
	s.Healed = true
	s.Note("healed")
	s.net.Heal()
	s.stopReader()
	for _, c := range clients {
		c.Kill()
	}
	for _, c := range s.chunks {
		c.slowness, c.PausedUntil, c.cut = 0, 0, nil
		if c.failing || c.hang.until == forever {
			c.crash()
		}
		c.start()
	}
	if s.meta.leader < 0 {
		s.meta.elect(s.Rand.IntN(metaServers))
	}
	s.Run(s.Now+quietPeriod, func() bool { return false })
	for _, c := range s.chunks { // a server that was slow still has a backlog
		s.Run(max(s.Now, c.busyUntil), func() bool { return false })
	}
	// Blocks that had lost more shards than parity covers can be read once a rebuild has fetched them from the
	// shards that have come back. If that never happens, the reads below fail.
	s.Run(s.Now+settleLimit, s.holesFilled)
}

// settle waits until nothing is left to do.
func (s *Sim) settle() {
	s.Run(s.Now+settleLimit, s.settled)
	if s.Err == nil && !s.settled() {
		s.Fail("the cell does not settle: %s", s.unsettled())
	}
}

// scrubAll makes every server verify all its shards, and allows time for the findings to be reported. It
// returns their number.
func (s *Sim) scrubAll() (found int) {
	for _, c := range s.chunks {
		if c.store == nil || c.lost {
			continue
		}
		for _, ref := range c.scrubbed() {
			if !s.lacksServers(ref.Segment) {
				found += c.scrubOne(ref)
			}
		}
	}
	s.Run(s.Now+time.Second, func() bool { return found == 0 })
	return found
}

// readAll opens every volume as a writer, reads all of it, writes and closes; then it
// reads every snapshot.
func (s *Sim) readAll() {
	s.asChecker(func(x *workload.Script) {
		for _, h := range s.heads() {
			x.CheckVolume(h)
		}
		s.readSnapshots(x)
	})
}

// asChecker runs a client that must run to completion in a healed cell.
func (s *Sim) asChecker(work func(x *workload.Script)) {
	s.asClient(simclient.Options{Owner: "checker", Clean: s.features.thorough()}, work)
}

func (s *Sim) asClient(o simclient.Options, work func(x *workload.Script)) {
	done := false
	s.addClient(s.clients[0].Node, o).Launch(func(x *workload.Script) {
		work(x)
		_ = x.Client.Cell.Close()
		done = true
	})
	s.Run(s.Now+settleLimit, func() bool { return done })
	if s.Err == nil && !done {
		s.Fail("a healed cell does not serve a client")
	}
}

// removeTries bounds the seconds that a janitor may hold a volume that is to be removed.
const removeTries = 30

// removeOne removes a volume permanently, so all its shards must be deleted. It waits for a janitor that is
// cleaning or recovering the volume.
func (s *Sim) removeOne() {
	id := s.heads()[s.Rand.IntN(2)].ID
	for try := 1; ; try++ {
		var result *state.Result
		s.meta.submit(state.RemoveVolume{ID: 99, Volume: state.VolumeRef{ID: id}, Now: true}, func(r state.Result) { result = &r })
		s.Run(s.Now+time.Second, func() bool { return false })
		if result == nil || result.Err == nil {
			return
		}
		if errs.KindOf(result.Err) != errs.LeaseHeld || try == removeTries {
			s.Fail("remove volume %d: %v", id, result.Err)
			return
		}
	}
}

// places describes where a segment's shards are placed, and the state of those devices and servers.
func (s *Sim) places(g *state.Segment) (text string) {
	v := s.meta.view()
	for _, p := range g.Placements {
		d, _ := v.Device(p.Device)
		srv, _ := v.Server(d.Server)
		text += fmt.Sprintf(" %d/%d(%v, up %v)", p.Device, p.Generation, d.State, srv.Up)
	}
	return text
}

// unsettled describes what is left to do.
func (s *Sim) unsettled() (what string) {
	v := s.meta.view()
	name := func(kind string, list []state.Segment) {
		for _, g := range list[:min(len(list), 3)] {
			what += fmt.Sprintf(" %s segment %d (%v, lost %b:%s)", kind, g.ID, g.State, g.Lost, s.places(&g))
		}
	}
	page, _ := v.Unfinalized(0, 0)
	name("unfinalized", page)
	page, _ = v.Deletable(0, 0)
	name("deletable", page)
	page, _ = v.Allocated(0, 0)
	name("allocated", page)
	if id := s.awaitingRebuild(); id != 0 {
		g, _ := v.Segment(id)
		what += fmt.Sprintf(" segment %d lacks shards (%v, lost %b:%s)", id, g.State, g.Lost, s.places(&g))
	}
	what += s.orphanText()
	if g := s.leftoverVolume(); g != nil {
		what += fmt.Sprintf(" volume %d lingers", g.ID)
	}
	if id := s.leftoverSegment(); id != 0 {
		what += fmt.Sprintf(" segment %d of a purged volume is needed no more", id)
	}
	if id := s.laggingBranch(); id != 0 {
		what += fmt.Sprintf(" volume %d is behind its origin", id)
	}
	if id := s.offTier(); id != 0 {
		what += fmt.Sprintf(" volume %d has data outside its tier:", id)
		name("misplaced", s.offTierSegments(id))
	}
	if id := s.reshaping(); id != 0 {
		what += fmt.Sprintf(" volume %d has data in a former geometry", id)
	}
	if id := s.pinningSession(); id != 0 {
		what += fmt.Sprintf(" session %d keeps a snapshot open", id)
	}
	if freeing, _ := v.Freeing(0, 0); len(freeing) > 0 {
		what += fmt.Sprintf(" volume %d is looked through for what it can free", freeing[0].ID)
	}
	if orphans, _ := v.Unrecovered(0, 0); len(orphans) > 0 {
		what += " volumes without recovery"
	}
	return what
}

// heads lists the volumes that have a name.
func (s *Sim) heads() (list []*oracle.History) {
	for _, name := range workload.Names {
		if h := s.Named(name); h != nil && !h.Removed {
			list = append(list, h)
		}
	}
	return list
}

// readSnapshots reads every snapshot in full.
func (s *Sim) readSnapshots(x *workload.Script) {
	for _, name := range workload.Names {
		for _, n := range s.Visible(name) {
			v, err := x.Client.Cell.OpenSnapshot(n.Volume.Name, n.Name)
			if err != nil {
				s.Fail("P5: snapshot %d of volume %d can't be opened in a healed cell: %v", n.ID, n.Volume.ID, err)
				return
			}
			s.ReadSnapshot(v, 0, layout.BlockCount(s.Blocks))
			_ = v.Close()
		}
	}
}
