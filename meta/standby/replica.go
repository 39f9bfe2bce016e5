package standby

import (
	"iter"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/proto/pb"
)

// maxUnfinished bounds the steps that a replica remembers. Beyond it, the next step compares all of the volume.
const maxUnfinished = 8

// replicas are keyed by TENANT/VOLUME. For a run, VOLUME is the common prefix of the names of its volumes,
// which no other volume can have as its name.
const replicas table.Table[replica] = "replicas"

type phase uint8

const (
	following phase = iota
	promoting
	promoted
)

type replica struct {
	Tenant string `cbor:"1,keyasint,omitempty" since:"11"`
	Name   string `cbor:"2,keyasint,omitempty" since:"11"`
	Kind   string `cbor:"3,keyasint,omitempty" since:"11"` // as in pb.Replica
	// Family identifies its volume. It is 0 for a run, and from the volume's creation until the next change of the row.
	Family layout.VolumeID `cbor:"4,keyasint,omitempty" since:"11"`
	Phase  phase           `cbor:"5,keyasint,omitempty" since:"11"`

	// These are as in pb.Replica, once reconcileSteps has looked for the snapshot of the last
	// unfinished step.
	Newest     step   `cbor:"6,keyasint,omitempty" since:"11"`
	Base       step   `cbor:"7,keyasint,omitempty" since:"11"`
	Unfinished []step `cbor:"8,keyasint,omitempty" since:"11"`
	Gone       string `cbor:"9,keyasint,omitempty" since:"11"`

	// ResetFrom, unless it is 0, is the first epoch of a file system's index whose name server may keep
	// running. That name server first reverts the index to the newest step.
	ResetFrom layout.Epoch `cbor:"10,keyasint,omitempty" since:"11"`
}

// step is pb.Step: one archive, which a replica has applied or is applying. The zero value is none.
type step struct {
	Archive        string        `cbor:"1,keyasint,omitempty" since:"11"`
	Digest         string        `cbor:"2,keyasint,omitempty" since:"11"`
	Snapshot       string        `cbor:"3,keyasint,omitempty" since:"11"`
	TakenUnixNano  int64         `cbor:"4,keyasint,omitempty" since:"11"`
	SourceCell     string        `cbor:"5,keyasint,omitempty" since:"11"`
	SourceSnapshot uint64        `cbor:"6,keyasint,omitempty" since:"11"`
	SourceEvery    time.Duration `cbor:"7,keyasint,omitempty" since:"11"`
	SourceFamily   uint64        `cbor:"8,keyasint,omitempty" since:"11"`
}

func stepIn(s *pb.Step) (step, error) {
	if layout.CheckName("", s.GetSnapshot()) != nil || max(len(s.GetArchive()), len(s.GetDigest()), len(s.GetSourceCell())) > maxText {
		return step{}, errs.New(errs.InvalidArgument, "", "the step is malformed")
	}
	return step{s.Archive, s.Digest, s.Snapshot, s.TakenUnixNs, s.SourceCell, s.SourceSnapshot, time.Duration(s.SourceEveryNs), s.SourceFamily}, nil
}

func (s step) exists() bool { return s.Snapshot != "" }

func (s step) message() *pb.Step {
	if !s.exists() {
		return nil
	}
	return &pb.Step{Archive: s.Archive, Digest: s.Digest, Snapshot: s.Snapshot, TakenUnixNs: s.TakenUnixNano, SourceCell: s.SourceCell,
		SourceSnapshot: s.SourceSnapshot, SourceEveryNs: int64(s.SourceEvery), SourceFamily: s.SourceFamily}
}

func (r replica) isRun() bool             { return r.Kind == pb.ReplicaOfRun }
func (r replica) name() layout.VolumeName { return layout.VolumeName{Tenant: r.Tenant, Volume: r.Name} }

func (r replica) key() string {
	if r.isRun() {
		return runKey(r.name())
	}
	return keyOf(r.Tenant, r.Name)
}

func runKey(run layout.VolumeName) string {
	return keyOf(run.Tenant, layout.CheckpointStem(run.Volume))
}

// volume returns the replica's volume, unless the volume is removed.
func (r replica) volume(view *state.View) (state.Volume, bool) {
	v, ok := view.VolumeByName(r.Tenant, r.Name)
	return v, ok && !r.isRun() && (r.Family == 0 || r.Family == v.FamilyID())
}

// find returns the replica with a key, after calling reconcileSteps on it. A replica whose volume or
// checkpoints are removed counts as not found.
func find(view *state.View, key string) (replica, bool) {
	r, ok := replicas.Get(view, key)
	switch {
	case !ok || r.isEmptiedRun(view):
		return replica{}, false
	case r.isRun():
		return r, true
	}
	v, ok := r.volume(view)
	if !ok {
		return replica{}, false
	}
	r.Family = v.FamilyID()
	r.reconcileSteps(view, &v)
	return r, true
}

// isEmptiedRun reports whether a run has had checkpoints, and all of them are removed.
func (r replica) isEmptiedRun(view *state.View) bool {
	return r.isRun() && r.Newest.exists() && !hasCheckpoints(view, r.name())
}

// reconcileSteps completes the last unfinished step, if its snapshot exists.
func (r *replica) reconcileSteps(view *state.View, v *state.Volume) {
	if len(r.Unfinished) == 0 {
		return
	}
	last := r.Unfinished[len(r.Unfinished)-1]
	if _, err := view.FindSnapshot(state.VolumeRef{ID: v.ID}, last.Snapshot); err == nil {
		r.complete(last)
	}
}

func (r *replica) complete(s step) {
	r.Base, r.Unfinished = s, nil
	if s.message().IsAfter(r.Newest.message()) || !r.Newest.exists() {
		r.Newest = s
	}
}

// begin adds an unfinished step, as the last one.
func (r *replica) begin(s step) {
	var others []step
	for _, other := range r.Unfinished {
		if other.Digest != s.Digest {
			others = append(others, other)
		}
	}
	if len(others) >= maxUnfinished {
		r.Base, others = step{}, nil
	}
	r.Unfinished = append(others, s)
}

// rename updates the steps after a snapshot was renamed. An unfinished step that was going to use the new
// name gets the old name instead, so that it stays unfinished.
func (r *replica) rename(from, to string) {
	steps := []*step{&r.Newest, &r.Base}
	for i := range r.Unfinished {
		steps = append(steps, &r.Unfinished[i])
	}
	for _, s := range steps {
		switch s.Snapshot {
		case from:
			s.Snapshot = to
		case to:
			s.Snapshot = from
		}
	}
}

// rewind rolls a volume back to its newest step. The caller stores the row.
func (r *replica) rewind(tx *consensus.Tx, now time.Time) {
	v, _ := r.volume(tx.View)
	tx.Also = state.RollbackVolume{Volume: state.VolumeRef{ID: v.ID}, Snapshot: r.Newest.Snapshot, AtUnix: uint64(now.Unix())}
	r.Base, r.Unfinished = r.Newest, nil
}

// snapshots returns the snapshots of the replica's volume, oldest first. A run has none.
func (r replica) snapshots(view *state.View) iter.Seq[state.Frozen] {
	return func(yield func(state.Frozen) bool) {
		for after, more := layout.SnapshotID(0), !r.isRun(); more; {
			var page []state.Frozen
			page, more = view.Snapshots(r.Family, after, state.MaxPage)
			for _, f := range page {
				after = f.ID
				if !yield(f) {
					return
				}
			}
		}
	}
}

// isAtNewest reports whether the volume has the content of the newest step.
func (r replica) isAtNewest() bool { return r.isRun() || len(r.Unfinished) == 0 && r.Base == r.Newest }

// of returns a volume's replica record, unless the replica has been promoted.
func of(view *state.View, v *state.Volume) (replica, bool) {
	r, ok := find(view, keyOf(v.Tenant, v.Name))
	return r, ok && r.Phase != promoted && r.Family == v.FamilyID()
}

// IsReplica reports whether a volume is a replica that has not been promoted.
func IsReplica(view *state.View, v *state.Volume) bool {
	_, ok := of(view, v)
	return ok
}

// Rename makes a replica's row follow its volume. The row of a promoted replica is dropped.
func Rename(tx *consensus.Tx, v *state.Volume, name string) {
	r, ok := find(tx.View, keyOf(v.Tenant, v.Name))
	if !ok {
		return
	}
	replicas.Delete(tx, r.key())
	if r.Phase != promoted {
		r.Name = name
		replicas.Put(tx, r.key(), r)
	}
}

// all returns the replicas, after calling reconcileSteps on each.
func all(view *state.View) (list []replica) {
	for key := range replicas.All(view, "") {
		if r, ok := find(view, key); ok {
			list = append(list, r)
		}
	}
	return list
}

func (r replica) message() *pb.Replica {
	out := &pb.Replica{Tenant: r.Tenant, Name: r.Name, Kind: r.Kind, Newest: r.Newest.message(), Base: r.Base.message(), Gone: r.Gone}
	for _, s := range r.Unfinished {
		out.Unfinished = append(out.Unfinished, s.message())
	}
	switch {
	case r.Phase == promoted:
		out.State = pb.ReplicaPromoted
	case r.Phase == promoting:
		out.State = pb.ReplicaPromoting
	case r.Newest.exists():
		out.State = pb.ReplicaFollowing
	default:
		out.State = pb.ReplicaCopying
	}
	return out
}
