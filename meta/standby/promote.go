package standby

import (
	"context"
	"fmt"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
)

// PromoteStandby implements pb.StandbysServer. Once a replica is marked, Maintain finishes its
// promotion, even if the caller disconnects.
func (s *Service) PromoteStandby(ctx context.Context, request *pb.StandbyPattern) (*pb.StandbyReply, error) {
	p, err := patternIn(request.GetPattern())
	if err != nil {
		return nil, err
	}
	reply := &pb.StandbyReply{}
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	described := s.describe(view)
	before := matching(described.Replicas, p)
	reply.Notices = described.Notices
	if len(before) == 0 {
		return reply, nil
	}
	err = s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		for _, old := range standbysOf(tx.View) {
			// Treat the old pattern as a name. p matches it only if p is at least as wide, or has ? where
			// the old pattern has *.
			isWithin := p.Matches(layout.VolumeName{Tenant: old.Tenant, Volume: old.Volume})
			if isWithin {
				standbys.Delete(tx, old.key())
				reply.Standbys = append(reply.Standbys, old.message())
			}
		}
		return nil
	})
	if err == nil {
		s.revoke(p.Matches) // This waits for calls in progress, so a step that is about to end still counts.
		err = s.changeAll(ctx, p, markForPromotion)
	}
	if err != nil {
		return nil, err
	}
	for _, r := range all(s.store.View()) {
		if r.Phase == promoting && p.Matches(r.name()) {
			s.finishPromotion(ctx, r)
		}
	}
	reply.Replicas = withUncopied(matching(s.describe(s.store.View()).Replicas, p), before)
	return reply, nil
}

func markForPromotion(tx *consensus.Tx, r replica) {
	switch {
	case r.Phase != following:
	case r.Newest.exists():
		r.Phase = promoting
		replicas.Put(tx, r.key(), r)
	case r.isRun(): // It has no checkpoint, so its name is free again.
		replicas.Delete(tx, r.key())
	}
}

// withUncopied adds to list what was in the store before a promotion but was never copied: each replica's
// backlog, and the names that have no replica at all.
func withUncopied(list, before []*pb.Replica) []*pb.Replica {
	listed := map[layout.VolumeName][]*pb.Replica{}
	for _, r := range list {
		listed[nameOf(r)] = append(listed[nameOf(r)], r)
	}
	for _, was := range before {
		for _, r := range listed[nameOf(was)] {
			if r.Kind == was.Kind {
				r.Backlog = withoutArrived(was.Backlog, r.Newest)
			}
		}
		if listed[nameOf(was)] == nil {
			was.State = pb.ReplicaStopped
			list = append(list, was)
		}
	}
	return list
}

// finishPromotion advances a promotion as far as it can without waiting, and records the error that stopped
// it, if any.
func (s *Service) finishPromotion(ctx context.Context, r replica) {
	s.revoke(func(n layout.VolumeName) bool { return n == r.name() })
	var err error
	for more := true; more && err == nil; {
		more, err = s.advancePromotion(ctx, r.key())
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.stalls, r.key())
	if err != nil {
		s.stalls[r.key()] = err
	}
}

// advancePromotion makes the next change that a promotion needs, and reports whether another can follow at once.
func (s *Service) advancePromotion(ctx context.Context, key string) (more bool, _ error) {
	var done *replica
	err := s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		r, ok := find(tx.View, key)
		if !ok || r.Phase != promoting {
			return nil
		}
		v, _ := r.volume(tx.View)
		switch leftover := snapshotOfRollback(tx.View, r); {
		case !r.isAtNewest() && v.IsIndex():
			r.requestReset(tx, &v)
			return nil
		case !r.isAtNewest() && v.Holder != 0:
			if holder, _ := tx.Session(v.Holder); !layout.IsRecovery(holder.Owner) {
				tx.Also = state.ExpireSession{Session: v.Holder}
			}
			return nil
		case !r.isAtNewest():
			r.rewind(tx, s.now())
			more = true
		case leftover != "":
			tx.Also, more = state.RemoveSnapshot{Volume: state.VolumeRef{ID: v.ID}, Name: leftover}, true
		default:
			r.Phase, done = promoted, &r
			if !r.isRun() {
				s.DisownSnapshots(tx, r.Family) // Its snapshots have the names that the source's policy gave them.
			}
		}
		replicas.Put(tx, key, r)
		return nil
	})
	if err == nil && done != nil {
		taken := time.Unix(0, done.Newest.TakenUnixNano).UTC().Format(time.RFC3339)
		s.leader.EventLog.Add("standby-promoted", fmt.Sprintf("%s is promoted, with its content of %s", done.name(), taken))
	}
	return more, errs.Wrap(err, "return to the newest step")
}

// snapshotOfRollback returns the name of a snapshot in which a rollback has saved part of a step, or "".
func snapshotOfRollback(view *state.View, r replica) string {
	for f := range r.snapshots(view) {
		if f.Kind == state.AutomaticSnapshot {
			return f.Name
		}
	}
	return ""
}
