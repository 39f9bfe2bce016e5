package server

import (
	"cmp"
	"maps"
	"slices"

	"strake/files"
	"strake/files/journal"
	"strake/files/names"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// heldTicks is the interval, in ticks, at which the server looks for removed snapshots while some snapshots
// retain garbage (blocks that files have dropped).
const heldTicks = 10

// sorter is the task that sorts garbage into the blocks that a snapshot still needs, and those that may be
// discarded.
type sorter struct {
	*Server
	clocks        map[uint64]files.Clock // of the snapshots, by ID; nil until they have been listed
	sinceRound    int                    // ticks since it last sorted
	sinceMeasured int                    // ticks since it last measured what the snapshots hold
}

// run is one tick. Sorting needs the list of snapshots from the leader, so it happens only if there is new
// garbage, or from time to time while snapshots hold some.
func (s *sorter) run() {
	end, view := s.journal.End(), s.durable.Load()
	h := s.holders(end.Clock)
	s.setNameless(s.durable.Load().Nameless(h))
	s.sinceRound++
	s.sinceMeasured++
	if !view.HasHeld() {
		s.held.Store(nil)
	}
	heldIsDue := s.sinceRound >= heldTicks && view.HasHeld()
	if !view.HasGarbage(h) && !heldIsDue {
		return
	}
	s.sinceRound = 0
	before := s.clocks
	snapshots, err := s.snapshots(end.Seq)
	if err != nil {
		s.cfg.Log.Debug("garbage is kept until the snapshots can be read", "err", err)
		return
	}
	h.Snapshots = snapshots
	s.sortAll(h, (*names.State).SortGarbage)
	if snapshotsChanged := before == nil || !maps.Equal(before, s.clocks); snapshotsChanged {
		s.sortAll(h, (*names.State).SortHeld)
	}
	if s.sinceMeasured >= heldTicks {
		s.sinceMeasured = 0
		s.held.Store(s.durable.Load().Held(h.Snapshots))
	}
}

// sortAll repeats a sorting step until all rows are done. It waits for the log after each step, so that it
// does not starve the nodes' requests.
func (s *sorter) sortAll(h *names.Holders, step func(*names.State, *names.Holders, string) string) {
	next := ""
	for {
		flushed := s.update(func(state *names.State) { next = step(state, h, next) })
		if s.waitUntilDurable(s.ctx, flushed) != nil || next == "" {
			return
		}
	}
}

// snapshots lists the index's snapshots. From now on the leader refuses new snapshots below the seq floor,
// so the list is complete up to floor. It fails while a snapshot that was removed before the server could
// read it is still open.
func (s *sorter) snapshots(floor uint64) (list []names.Snapshot, _ error) {
	reply, err := s.report(s.ctx, max(floor, 1))
	if err != nil {
		return nil, err
	}
	clocks := make(map[uint64]files.Clock, len(reply.Snapshots))
	for _, f := range reply.Snapshots {
		clock, known := s.clocks[f.Id]
		if !known {
			if clock, err = s.clockOf(f); err != nil {
				return nil, errs.Wrap(err, "snapshot %s", f.Name)
			}
		}
		clocks[f.Id] = clock
		list = append(list, names.Snapshot{ID: f.Id, Clock: clock})
	}
	s.clocks = clocks
	slices.SortFunc(list, func(a, b names.Snapshot) int { return cmp.Or(cmp.Compare(a.Clock, b.Clock), cmp.Compare(a.ID, b.ID)) })
	return list, nil
}

func (s *sorter) clockOf(f *filespb.IndexSnapshot) (files.Clock, error) {
	v, err := s.cfg.Cell.Open(s.ctx, s.volumeName()+"@"+f.Name, files.OpenOptions{})
	if err != nil {
		return 0, err
	}
	defer s.close(v)
	if v.Position().Seq != f.Seq {
		return 0, errs.New(errs.NotFound, "", "it was removed, and its name is in use again")
	}
	return journal.Clock(s.ctx, v)
}
