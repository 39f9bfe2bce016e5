package server

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/journal"
	"strake/internal/files/names"
)

const (
	// heldTicks is how often the server looks for removed snapshots while some hold garbage.
	heldTicks = 10
	// cleanInterval is how often it looks for garbage in volumes without an owner.
	cleanInterval = 2 * time.Second
	// cleanTimeout bounds the work on one volume, so that the others get their turn.
	cleanTimeout = time.Minute
	// damagedDelay is how long it leaves a volume alone that it has found damaged.
	damagedDelay = 5 * time.Minute
)

// sorter decides which garbage may be discarded.
type sorter struct {
	*Server
	clocks map[uint64]uint64 // of the snapshots, by ID
	idle   int               // ticks since the last round
	stale  int               // ticks since it measured what the snapshots hold
}

func (s *sorter) run() {
	end, view := s.journal.End(), s.durable.Load()
	h := s.holders(end.Clock)
	s.stale++
	if !view.HasHeld() {
		s.held.Store(nil)
	}
	if s.idle++; !view.HasGarbage(h) && (s.idle < heldTicks || !view.HasHeld()) {
		return
	}
	s.idle = 0
	before := s.clocks
	var err error
	if h.Snapshots, err = s.snapshots(end.Seq); err != nil {
		s.cfg.Log.Debug("garbage is kept until the snapshots can be read", "err", err)
		return
	}
	s.sortAll(h, (*names.State).SortGarbage)
	if before == nil || !maps.Equal(before, s.clocks) {
		s.sortAll(h, (*names.State).SortHeld)
	}
	if s.stale >= heldTicks {
		s.stale = 0
		s.held.Store(s.durable.Load().Held(h.Snapshots))
	}
}

func (s *sorter) sortAll(h *names.Holders, step func(*names.State, *names.Holders, string) string) {
	for next, more := "", true; more; more = next != "" {
		flushed := s.update(func(state *names.State) { next = step(state, h, next) })
		if flushed != nil && s.wait(s.ctx, flushed) != nil {
			return
		}
	}
}

// snapshots returns all snapshots below a seq that will ever exist, and others. It fails while one was
// removed before the server could read it, and is still open.
func (s *sorter) snapshots(floor uint64) (list []names.Snapshot, _ error) {
	reply, err := s.report(s.ctx, max(floor, 1))
	if err != nil {
		return nil, err
	}
	clocks := make(map[uint64]uint64, len(reply.Snapshots))
	for _, f := range reply.Snapshots {
		clock, known := s.clocks[f.Id]
		if !known {
			if clock, err = s.clockOf(f); err != nil {
				return nil, errs.Wrap(err, "snapshot %s", f.Name)
			}
		}
		clocks[f.Id], list = clock, append(list, names.Snapshot{ID: f.Id, Clock: clock})
	}
	s.clocks = clocks
	slices.SortFunc(list, func(a, b names.Snapshot) int { return cmp.Or(cmp.Compare(a.Clock, b.Clock), cmp.Compare(a.ID, b.ID)) })
	return list, nil
}

func (s *sorter) clockOf(f *filespb.IndexSnapshot) (uint64, error) {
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

// cleanVolumes returns the task that cleans the volumes without an owner.
func (s *Server) cleanVolumes() func() {
	failedAt := map[uint64]time.Time{}
	return func() {
		maps.DeleteFunc(failedAt, func(_ uint64, at time.Time) bool { return s.cfg.RT.Now().Sub(at) > damagedDelay })
		for _, number := range s.durable.Load().Unowned() {
			_, failed := failedAt[number]
			err := s.cleanVolume(number, failed || slices.Contains(s.lastReply().BlockedVolumes, number))
			kind := errs.KindOf(err)
			if err == nil || kind == errs.LeaseHeld || s.ctx.Err() != nil { // its last owner has yet to let go
				continue
			}
			s.cfg.Log.Warn("freeing the space of removed files failed", "volume", files.DataVolume(s.cfg.ID, number), "err", err)
			if files.Damaged(err) {
				failedAt[number] = s.cfg.RT.Now()
			}
		}
	}
}

// cleanVolume cleans one volume, unless it has an owner again. One that is damaged can only be removed, once it is empty.
func (s *Server) cleanVolume(number uint64, damaged bool) error {
	var empty, ok bool
	flushed := s.update(func(state *names.State) { empty, ok = state.BeginCleaning(number) })
	if !ok {
		return nil
	}
	defer s.update(func(state *names.State) { delete(state.Cleaning, number) })
	if damaged && !empty {
		return nil
	}
	ctx, cancel := s.cfg.RT.WithTimeout(s.ctx, cleanTimeout)
	defer cancel()
	return s.clean(ctx, number, empty, flushed)
}

// clean removes a volume that is empty, or discards its garbage.
func (s *Server) clean(ctx context.Context, number uint64, empty bool, flushed <-chan struct{}) error {
	if flushed != nil {
		if err := s.wait(ctx, flushed); err != nil {
			return err
		}
	}
	if empty {
		err := s.setDataVolume(ctx, number, false)
		for done := err != nil; !done; {
			s.update(func(state *names.State) { done = state.Removed(number) })
		}
		return err
	}
	v, err := s.cfg.Cell.Open(ctx, s.cfg.Tenant+"/"+files.DataVolume(s.cfg.ID, number), files.OpenOptions{Write: true, Data: true})
	if errs.KindOf(err) == errs.NotFound && number <= s.rewind { // a metadata restore has forgotten the volume
		s.update(func(state *names.State) { state.Discarded(state.Discards(number)) })
		return nil
	}
	if err != nil {
		return err
	}
	defer s.close(v)
	for list := s.durable.Load().Discards(number); len(list) > 0; list = s.durable.Load().Discards(number) {
		if err := files.Discard(ctx, s.cfg.RT, v, list); err != nil {
			return err
		}
		if err := s.wait(ctx, s.update(func(state *names.State) { state.Discarded(list) })); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) setDataVolume(ctx context.Context, number uint64, exists bool) error {
	_, err := s.cfg.Cell.Meta().SetDataVolume(ctx, &filespb.SetDataVolumeRequest{Id: s.cfg.ID, Number: number, Exists: exists})
	return err
}
