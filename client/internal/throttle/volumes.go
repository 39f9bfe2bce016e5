package throttle

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/proto/pb"
)

// Volumes follows the settings of a session's open volumes. It calls the leader only after a change, and while a
// limited volume is in use. Without a leader, each volume keeps its last share. It is safe for concurrent use.
type Volumes struct {
	session *session.Session
	began   time.Time

	mu      sync.Mutex // guards all below; it is taken before Volume.mu
	open    map[layout.VolumeID]*Volume
	changes uint64 // the cell's count of changes, as of the last renewal of the session
	running bool
}

// NewVolumes returns an empty set.
func NewVolumes(s *session.Session) *Volumes {
	return &Volumes{session: s, began: s.RT.Now(), open: map[layout.VolumeID]*Volume{}}
}

func (t *Volumes) now() time.Duration { return t.session.RT.Now().Sub(t.began) }

// Hold returns the settings of a volume, and keeps them current until Release.
func (t *Volumes) Hold(info *pb.Volume) *Volume {
	t.mu.Lock()
	defer t.mu.Unlock()
	id := layout.VolumeID(info.Id)
	v, known := t.open[id]
	if !known {
		v = &Volume{all: t, id: id, queues: map[string]*task.Semaphore{}}
		t.open[id] = v
	}
	v.handles++
	if !known || info.QosChanges > v.changes {
		t.apply(v, info, info.Limit)
	} else if info.QosChanges == v.changes { // the tenant's classes may have changed
		v.class.Store(info.Class)
	}
	if v.changes < t.changes {
		t.start()
	}
	return v
}

// Release undoes one Hold.
func (t *Volumes) Release(v *Volume) {
	t.mu.Lock()
	defer t.mu.Unlock()
	v.handles--
	if v.handles == 0 {
		delete(t.open, v.id)
		v.setLimit(nil, nil) // no request stays blocked
	}
}

// Changed records the cell's current count of QoS changes. It does not block.
func (t *Volumes) Changed(changes uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if changes != t.changes {
		t.changes = changes
		t.start()
	}
}

func (t *Volumes) wake() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.start()
}

// start starts the run task unless it is already running. The caller holds t.mu.
func (t *Volumes) start() {
	if !t.running && t.session.Leader != nil {
		t.running = true
		t.session.Go(t.run)
	}
}

// run polls the leader until no volume has demand to report or settings to refresh.
func (t *Volumes) run(ctx context.Context) {
	for demands := t.demands(); len(demands) > 0; demands = t.demands() {
		for part := range slices.Chunk(demands, qos.MaxShareVolumes) {
			t.ask(ctx, part)
		}
		if t.session.RT.Sleep(ctx, qos.ShareInterval) != nil {
			return
		}
	}
}

// demands lists the volumes to ask about. If there are none, run must return.
func (t *Volumes) demands() (list []*pb.VolumeDemand) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(t.open)) {
		if wanted, report := t.open[id].demand(); report || t.open[id].changes != t.changes {
			list = append(list, &pb.VolumeDemand{Volume: uint64(id), Wanted: &pb.Rate{Bytes: wanted.Bytes, Ops: wanted.Ops}})
		}
	}
	t.running = len(list) > 0
	return list
}

func (t *Volumes) ask(ctx context.Context, demands []*pb.VolumeDemand) {
	reply, err := pb.NewVolumeQosClient(t.session.Leader).GetVolumeShares(ctx, &pb.GetVolumeSharesRequest{Session: uint64(t.session.ID()), Demands: demands})
	if err != nil {
		return // the next round retries, and the session reports an outage
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, d := range demands {
		if v := t.open[layout.VolumeID(d.Volume)]; v != nil {
			v.changes = t.changes // set here, because the reply omits volumes that were removed
		}
	}
	for _, s := range reply.Shares {
		if v := t.open[layout.VolumeID(s.GetVolume().GetId())]; v != nil {
			t.apply(v, s.Volume, s.Share)
		}
	}
}

// apply changes a volume's settings. The cell's own work has no limit. The caller holds t.mu.
func (t *Volumes) apply(v *Volume, info *pb.Volume, share *pb.Rate) {
	t.session.NoteClass(layout.Class(info.Class), session.VolumeClass(info))
	v.class.Store(info.Class)
	v.changes = info.QosChanges
	if !t.session.Janitor {
		v.setLimit(info.Limit, share)
	}
}
