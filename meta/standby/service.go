package standby

import (
	"context"
	"slices"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/leader"
	"strake/meta/state"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// maxBatch bounds the rows that one update changes.
const maxBatch = 256

// Service implements pb.StandbysServer. It is safe for concurrent use.
type Service struct {
	pb.UnimplementedStandbysServer
	// PolicyStores returns the URL and the endpoint of each store to which a policy writes. DisownSnapshots
	// keeps policies from treating a volume's existing snapshots as snapshots that they took. Overlap
	// reports whether some text matches two patterns. Set all before the first call.
	PolicyStores    func(*state.View) [][2]string
	DisownSnapshots func(_ *consensus.Tx, family layout.VolumeID)
	Overlap         func(a, b string) bool

	leader *leader.Leader
	store  *consensus.Store

	// mu guards the fields below, which are reset for each term.
	mu       sync.Mutex
	running  map[uint64]*running
	scans    map[string]scan                // by the key of the standby
	outcomes map[layout.VolumeName]*outcome // the outcome of the last job for each name
	stalls   map[string]error               // why promotions cannot finish, by the key of the replica
}

// New returns a Service.
func New(l *leader.Leader) *Service {
	s := &Service{leader: l, store: l.Store, running: map[uint64]*running{}}
	s.EndTerm()
	return s
}

// EndTerm forgets what the jobs of a term have found. All of them must have ended.
func (s *Service) EndTerm() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.scans, s.outcomes, s.stalls = map[string]scan{}, map[layout.VolumeName]*outcome{}, map[string]error{}
}

// SetStandby implements pb.StandbysServer.
func (s *Service) SetStandby(ctx context.Context, r *pb.Standby) (*pb.StandbyReply, error) {
	set, err := standbyIn(r)
	if err != nil {
		return nil, err
	}
	set.Setting = s.store.Runtime.Uint64()
	if _, exists := standbys.Get(s.store.View(), set.key()); !exists { // Previously promoted volumes now count as name conflicts.
		if err := s.forgetPromotions(ctx, set.pattern()); err != nil {
			return nil, err
		}
	}
	return &pb.StandbyReply{}, s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		_, exists := standbys.Get(tx, set.key())
		storeKey := set.Store.URL + " " + set.Store.Endpoint
		_, isKnown := followedStores.Get(tx, storeKey)
		switch {
		case !exists && standbys.Count(tx, "") >= maxStandbys:
			return errs.New(errs.TooLarge, "", "a cell has at most %d standbys", maxStandbys).WithHint("use wider patterns")
		case !isKnown && followedStores.Count(tx, "") >= maxStores:
			return errs.New(errs.TooLarge, "", "a cell can follow at most %d stores in its life", maxStores)
		case slices.ContainsFunc(s.PolicyStores(tx.View), func(p [2]string) bool { return set.Store.mayBe(p[0], p[1]) }):
			return errs.New(errs.Conflict, "", "a policy of this cell writes to %s", set.Store.URL).
				WithHint("create the standby in the other cell, or name that cell's prefix")
		}
		standbys.Put(tx, set.key(), set)
		followedStores.Put(tx, storeKey, set.Store)
		return nil
	})
}

// CheckStandbys implements pb.StandbysServer.
func (s *Service) CheckStandbys(ctx context.Context, r *pb.StandbyPattern) (*pb.StandbyReply, error) {
	p, err := patternIn(r.GetPattern())
	if err != nil {
		return nil, err
	}
	reply := &pb.StandbyReply{}
	return reply, s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		list := standbysOf(tx.View)
		if sb, covered := list.governing(layout.VolumeName{Tenant: p.Tenant, Volume: p.Volume}); covered && !layout.IsPattern(r.GetPattern()) {
			list = standbyList{sb}
		}
		for _, sb := range list {
			if s.Overlap(sb.Tenant, p.Tenant) && s.Overlap(sb.Volume, p.Volume) {
				sb.Setting = s.store.Runtime.Uint64()
				standbys.Put(tx, sb.key(), sb)
				reply.Standbys = append(reply.Standbys, sb.message())
			}
		}
		return nil
	})
}

// RemoveStandby implements pb.StandbysServer.
func (s *Service) RemoveStandby(ctx context.Context, r *pb.StandbyPattern) (*pb.StandbyReply, error) {
	p, err := patternIn(r.GetPattern())
	if err != nil {
		return nil, err
	}
	reply := &pb.StandbyReply{}
	err = s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		if old, exists := standbys.Get(tx, keyOf(p.Tenant, p.Volume)); exists {
			standbys.Delete(tx, old.key())
			reply.Standbys = []*pb.Standby{old.message()}
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	reply.Replicas = matching(s.describe(s.store.View()).Replicas, p)
	return reply, s.forgetPromotions(ctx, p)
}

// forgetPromotions deletes the rows of promoted replicas that match a pattern, and that no standby covers.
func (s *Service) forgetPromotions(ctx context.Context, p layout.Pattern) error {
	return s.changeAll(ctx, p, func(tx *consensus.Tx, r replica) {
		if _, covered := standbysOf(tx.View).governing(r.name()); r.Phase == promoted && !covered {
			replicas.Delete(tx, r.key())
		}
	})
}

// changeAll visits the replicas that match a pattern, in as many updates as that takes.
func (s *Service) changeAll(ctx context.Context, p layout.Pattern, change func(*consensus.Tx, replica)) error {
	view, err := s.store.Read(ctx)
	if err != nil {
		return err
	}
	list := slices.DeleteFunc(all(view), func(r replica) bool { return !p.Matches(r.name()) })
	for batch := range slices.Chunk(list, maxBatch) {
		err := s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			for _, earlier := range batch {
				if r, ok := find(tx.View, earlier.key()); ok {
					change(tx, r)
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func matching(list []*pb.Replica, p layout.Pattern) []*pb.Replica {
	return slices.DeleteFunc(list, func(r *pb.Replica) bool {
		return !p.Matches(layout.VolumeName{Tenant: r.Tenant, Volume: r.Name})
	})
}

// ListStandbys implements pb.StandbysServer.
func (s *Service) ListStandbys(ctx context.Context, _ *pb.StandbyPattern) (*pb.StandbyReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if tenant := tenancy.Of(ctx); tenant != "" {
		return viewOfTenant(s.describe(view), tenant), nil
	}
	return s.describe(view), nil
}

// viewOfTenant keeps a tenant's own replicas, without any details about the store and the servers.
func viewOfTenant(whole *pb.StandbyReply, tenant string) *pb.StandbyReply {
	own := slices.DeleteFunc(whole.Replicas, func(r *pb.Replica) bool { return r.Tenant != tenant })
	for _, r := range own {
		if r.Problem != "" {
			r.Problem = "its last step has failed; an administrator can see why"
		}
	}
	notices := slices.DeleteFunc(whole.Notices, func(n *pb.Notice) bool { return n.Tenant != tenant })
	return &pb.StandbyReply{Replicas: own, Notices: notices}
}

// GetReplica implements pb.StandbysServer.
func (s *Service) GetReplica(ctx context.Context, request *pb.GetReplicaRequest) (*pb.Replica, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	r, ok := find(view, keyOf(request.GetTenant(), request.GetVolume()))
	if !ok || r.Phase == promoted {
		return nil, errs.New(errs.NotFound, "", "%s is no replica", request.GetVolume())
	}
	out := r.message()
	out.Base, out.Unfinished = nil, nil
	return out, nil
}

// Maintain finishes promotions, and deletes the rows of volumes that are gone for good. The leader calls it at intervals.
func (s *Service) Maintain(ctx context.Context) error {
	view := s.store.View()
	var stale []string
	for key, r := range replicas.All(view, "") {
		if r.isStale(view) && len(stale) < maxBatch {
			stale = append(stale, key)
		}
		if r.Phase == promoting {
			s.finishPromotion(ctx, r)
		}
	}
	if len(stale) == 0 {
		return nil
	}
	return s.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		for _, key := range stale {
			if r, ok := replicas.Get(tx, key); ok && r.isStale(tx.View) {
				replicas.Delete(tx, key)
			}
		}
		return nil
	})
}

// isStale reports whether a row's volume is gone. A volume that can be undeleted keeps its row, because it
// may hold part of a step.
func (r replica) isStale(view *state.View) bool {
	if _, exists := r.volume(view); exists || r.isRun() {
		return r.isEmptiedRun(view)
	}
	v, known := view.Volume(r.Family)
	steps, _ := view.Snapshots(r.Family, 0, 1) // A rewind purges the volume with that ID, but only a real purge removes the steps.
	return r.Phase == promoted || (!known || v.Purged) && len(steps) == 0
}
