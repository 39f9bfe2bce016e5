package alloc

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/fleet"
	"strake/meta/session"
	"strake/meta/space"
	"strake/meta/state"
	"strake/proto/pb"
)

// MaxAttempts limits the attempts of one allocation. It allows a long shard to be halved four times
// when devices have less space than their last heartbeat reported.
const MaxAttempts = 8

// Allocator allocates segments. It is safe for concurrent use.
type Allocator struct {
	// Avoid, if set before the first call, lists the servers that get a shard only if too few others are left.
	Avoid func() []layout.ServerID
	// Misplaced, if set before the first call, is called when a volume has changed its tier while its
	// new segments were being placed.
	Misplaced func()

	store  *consensus.Store
	alive  *fleet.Liveness
	chunks *fleet.Client
	prober *fleet.Prober
	space  *space.Governor
	paced  pacer

	began   time.Time // the origin of the placers' clock
	placers [len(layout.Tiers)]tierPlacer

	mu       sync.Mutex
	creating map[layout.SegmentID]*allocation // guarded by mu: segments that a call is creating
	// unavoidable has the first segment that each slow device got while it was slow. mu guards it.
	unavoidable map[layout.DeviceID]layout.SegmentID
}

// New returns an Allocator. It reports failed creates to prober.
func New(store *consensus.Store, alive *fleet.Liveness, chunks *fleet.Client, prober *fleet.Prober, governor *space.Governor) *Allocator {
	al := &Allocator{store: store, alive: alive, chunks: chunks, prober: prober, space: governor, began: store.Runtime.Now(), creating: map[layout.SegmentID]*allocation{},
		unavoidable: map[layout.DeviceID]layout.SegmentID{}}
	for _, tier := range layout.Tiers {
		al.placers[tier].tier = tier
	}
	return al
}

// Allocate returns open segments: as many as were requested, or fewer if space is short. It also
// returns how many the writer may keep open for its large writes.
func (al *Allocator) Allocate(ctx context.Context, r *pb.AllocateSegmentsRequest) (_ []layout.SegmentID, width int, _ error) {
	cmd := state.AllocateSegments{
		ID: state.CommandID(r.GetCommand()), Session: layout.SessionID(r.GetSession()), Volume: layout.VolumeID(r.GetVolume()),
		Epoch: layout.Epoch(r.GetEpoch()), Map: r.GetMap(), Count: r.GetCount(), ShardLength: layout.ShardOffset(r.GetShardLength()),
	}
	if err := al.checkAllocate(cmd); err != nil {
		return nil, 0, err
	}
	job := &allocation{Allocator: al, cmd: cmd, avoid: r.GetAvoidServers(), urgent: r.GetUrgent(), ahead: uint64(r.GetAhead()), copies: r.GetCopies(),
		wide: r.GetWide(), failed: map[layout.DeviceID]error{}, refused: map[layout.DeviceID]layout.ShardOffset{}}
	switch {
	case job.urgent || cmd.Map && !job.copies:
		job.purpose = layout.ForNeed
	case r.GetCleaning() || job.copies:
		job.purpose = layout.ForUpkeep
	}
	if err := job.pace(ctx); err != nil {
		return nil, 0, err
	}
	defer al.release(job)
	var err error
	for range MaxAttempts {
		var segments []layout.SegmentID
		if segments, err = job.try(ctx); err == nil {
			return segments, job.width(), nil
		}
		if ctx.Err() != nil || !job.again {
			break
		}
	}
	return nil, 0, err
}

// checkAllocate refuses early what the state machine would refuse after placement.
func (al *Allocator) checkAllocate(c state.AllocateSegments) error {
	if c.Count < 1 || c.Count > state.MaxAllocate {
		return errs.New(errs.InvalidArgument, "allocate segments", "%d segments, from 1 to %d are allowed", c.Count, state.MaxAllocate)
	}
	if c.ShardLength < 0 || c.ShardLength > layout.MaxShardLength {
		return errs.New(errs.InvalidArgument, "allocate segments", "shards of %d bytes, at most %d are allowed", c.ShardLength, layout.MaxShardLength)
	}
	return errs.Wrap(session.CheckWriter(al.store.View(), c.Volume, c.Session, c.Epoch), "allocate segments")
}

// claim marks segments as being created by a call, until release.
func (al *Allocator) claim(a *allocation, ids []layout.SegmentID) {
	al.mu.Lock()
	defer al.mu.Unlock()
	a.claimed = append(a.claimed, ids...)
	for _, id := range ids {
		al.creating[id] = a
	}
}

func (al *Allocator) release(a *allocation) {
	al.mu.Lock()
	defer al.mu.Unlock()
	for _, id := range a.claimed {
		if al.creating[id] == a {
			delete(al.creating, id)
		}
	}
}

// DropAbandoned drops an allocated segment that an earlier call or leader left behind.
// Error: Busy if a call still works on it.
func (al *Allocator) DropAbandoned(ctx context.Context, id layout.SegmentID) error {
	al.mu.Lock()
	busy := al.creating[id] != nil
	al.mu.Unlock()
	if busy {
		return errs.New(errs.Busy, "give back", "segment %d is being created", id)
	}
	return al.store.Do(ctx, state.DropSegments{Segments: []layout.SegmentID{id}})
}

// allocation is one call of Allocate.
type allocation struct {
	*Allocator
	cmd         state.AllocateSegments
	avoid       []uint64
	urgent      bool                                   // needed even in a full cell: short shards, which may use the reserve
	ahead       uint64                                 // how many of the segments are not needed yet
	failed      map[layout.DeviceID]error              // devices that could not create a shard, with the reason
	refused     map[layout.DeviceID]layout.ShardOffset // the shortest shard for which each device had no space
	again       bool                                   // the last attempt failed because of devices, so another may succeed
	avoidedLate bool                                   // an attempt has excluded a server that was late
	copies      bool                                   // for a compaction: the chunk servers treat them as the data segments that they become
	wide        bool                                   // the writer keeps several segments open
	purpose     layout.Purpose
	createFor   layout.Purpose // how far into the reserve this attempt's shards may go
	grant       govern.Grant   // the space granted to this attempt
	claimed     []layout.SegmentID
}

// try makes one attempt: place, record, create, open.
func (a *allocation) try(ctx context.Context) ([]layout.SegmentID, error) {
	a.again, a.createFor = false, layout.ForData
	segments, err := a.record(ctx)
	if err != nil {
		return nil, err
	}
	a.claim(a, segments)
	dead, err := a.create(ctx, a.store.View(), segments)
	if err != nil {
		return nil, err
	}
	if dead, err = a.drop(ctx, dead); err != nil {
		return nil, err
	}
	live := slices.DeleteFunc(slices.Clone(segments), func(id layout.SegmentID) bool { return slices.Contains(dead, id) })
	if len(live) == 0 {
		a.again = true
		return nil, a.refusal()
	}
	_, err = a.store.Propose(ctx, state.OpenSegments{Segments: live})
	return live, err
}

// drop drops segments whose shards could not be created, and returns those that it dropped. It
// keeps any that another call with the same command id has opened meanwhile.
func (a *allocation) drop(ctx context.Context, dead []layout.SegmentID) ([]layout.SegmentID, error) {
	for len(dead) > 0 {
		_, err := a.store.Propose(ctx, state.DropSegments{Segments: dead})
		if errs.KindOf(err) != errs.Conflict {
			return dead, err
		}
		dead = withoutOpen(a.store.View(), dead)
	}
	return nil, nil
}

// withoutOpen returns the segments of a list that were never opened.
func withoutOpen(view *state.View, list []layout.SegmentID) []layout.SegmentID {
	return slices.DeleteFunc(slices.Clone(list), func(id layout.SegmentID) bool {
		g, ok := view.Segment(id)
		return ok && g.State != state.Allocated && g.State != state.Dropped
	})
}

// record returns the segments of an earlier call with the same command id, or places and
// records new ones.
func (a *allocation) record(ctx context.Context) ([]layout.SegmentID, error) {
	view := a.store.View()
	if ids := existing(view, &a.cmd); len(ids) > 0 {
		a.createFor = a.purpose
		return ids, nil
	}
	v, err := view.Resolve(state.VolumeRef{ID: a.cmd.Volume})
	if err != nil {
		return nil, err
	}
	cmd := a.cmd
	cmd.Placed, err = a.chooseAfterHeartbeats(ctx, &v)
	if err != nil {
		if len(a.failed) > 0 {
			return nil, a.refusal() // the devices that failed are why there are too few
		}
		return nil, err
	}
	cmd.ShardLength = min(cmd.ShardLength, a.minLength(v.Geometry, v.Geometry.K))
	result, err := a.store.Propose(ctx, cmd)
	if now, _ := a.store.View().Volume(v.ID); now.Tier != v.Tier && a.Misplaced != nil {
		a.Misplaced()
	}
	return result.Segments, err
}

// create creates the shards of the segments that are not open yet, and returns the segments for
// which that failed.
func (a *allocation) create(ctx context.Context, view *state.View, ids []layout.SegmentID) (dead []layout.SegmentID, err error) {
	var todo []state.Segment
	for _, id := range ids {
		if seg, ok := view.Segment(id); ok && seg.State == state.Allocated {
			seg.Map = seg.Map && !a.copies
			todo = append(todo, seg)
		}
	}
	a.noteUnavoidable(view, todo)
	failed := a.chunks.CreateShards(ctx, view, todo, a.createFor, a.waiting())
	if len(failed) > 0 && task.Expired(ctx, a.store.Runtime) { // the devices are not to blame
		return nil, errs.Wrap(cmp.Or(ctx.Err(), context.DeadlineExceeded), "create shards")
	}
	a.prober.Created(todo, failed)
	for _, f := range failed {
		a.note(f)
		if !slices.Contains(dead, f.Segment.ID) {
			dead = append(dead, f.Segment.ID)
		}
	}
	a.space.Allocated(view, todo, a.purpose == layout.ForData && len(dead) < len(todo))
	return dead, nil
}

// note records why a shard could not be created. A device without space for it may still have
// space for a shorter one.
func (a *allocation) note(f fleet.Failure) {
	id := f.Placement.Device
	if kind := errs.KindOf(f.Err); !f.Answered && (kind == errs.Canceled || kind == errs.Deadline) {
		a.avoidLateServer(f.Server)
		if kind == errs.Canceled { // The call was canceled before its timeout, so the device stays usable as a last resort.
			return
		}
	}
	a.store.Log.Warn("shard creation failed", "segment", f.Segment.ID, "shard", f.Index, "device", id, "err", f.Err)
	a.failed[id] = f.Err
	if errs.KindOf(f.Err) != errs.NoSpace {
		return
	}
	if length, ok := a.refused[id]; !ok || f.Segment.ShardLength < length {
		a.refused[id] = f.Segment.ShardLength
	}
}

// refusal returns the error for an allocation in which every segment failed.
func (a *allocation) refusal() error {
	if len(a.failed) == 0 {
		return errs.New(errs.Unavailable, "allocate segments", "a chunk server was too slow to create a shard")
	}
	kind := errs.NoSpace
	var last error
	for _, id := range slices.Sorted(maps.Keys(a.failed)) {
		last = a.failed[id]
		if errs.KindOf(last) != errs.NoSpace {
			kind = errs.Unavailable
		}
	}
	err := &errs.Error{Kind: kind, Op: fmt.Sprintf("allocate segments: creating a shard failed on %s", layout.CountText(len(a.failed), "device", "devices")), Cause: last}
	if kind == errs.NoSpace {
		err.Hint = "delete data, or add devices"
	}
	return err
}
