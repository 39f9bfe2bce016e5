package share

import (
	"maps"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	// demandTTL is how long a session's reported demand stays valid.
	demandTTL = 3 * qos.ShareInterval
	// A limit with more than manyUsers is divided at most every divideEvery, and not for each request.
	manyUsers   = 32
	divideEvery = 50 * time.Millisecond
)

// volumes divides the limits of volumes among the sessions that use them. The zero value is ready, and safe for
// concurrent use.
type volumes struct {
	mu       sync.Mutex
	byFamily map[layout.VolumeID]*volumeLimit // guarded by mu
}

type volumeLimit struct {
	users        map[volumeUser]volumeDemand
	limit, share qos.Rate
	divided      time.Time
}

type volumeUser struct {
	session layout.SessionID
	branch  layout.VolumeID
}

type volumeDemand struct {
	wanted qos.Rate
	heard  time.Time
}

// VolumeShares records a session's demand on volumes, and returns the volumes' QoS settings and the
// session's shares of their limits.
func (ctl *Controller) VolumeShares(view *state.View, session layout.SessionID, demands []*pb.VolumeDemand) (shares []*pb.VolumeShare) {
	for _, d := range demands {
		v, ok := view.Volume(layout.VolumeID(d.GetVolume()))
		if !ok {
			continue
		}
		out := &pb.VolumeShare{Volume: &pb.Volume{Id: uint64(v.ID), Tenant: v.Tenant}}
		wire.AddQoS(out.Volume, view, &v)
		if out.Volume.Limit != nil {
			out.Share = wire.RateOut(ctl.volumes.share(view, &v, session, volumeDemand{wire.RateIn(d.GetWanted()), ctl.rt.Now()}))
		}
		shares = append(shares, out)
	}
	return shares
}

func (t *volumes) share(view *state.View, v *state.Volume, session layout.SessionID, d volumeDemand) qos.Rate {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byFamily == nil {
		t.byFamily = map[layout.VolumeID]*volumeLimit{}
	}
	l := t.byFamily[v.FamilyID()]
	if l == nil {
		l = &volumeLimit{users: map[volumeUser]volumeDemand{}}
		t.byFamily[v.FamilyID()] = l
	}
	l.users[volumeUser{session, v.ID}] = d
	if _, limit := view.QoSOf(v); limit != l.limit || len(l.users) <= manyUsers || d.heard.Sub(l.divided) >= divideEvery {
		l.divide(view, limit, d.heard)
	}
	return l.share
}

func (l *volumeLimit) divide(view *state.View, limit qos.Rate, now time.Time) {
	var bytes, ops []int64
	for user, d := range l.users {
		if _, open := view.Session(user.session); !open || now.Sub(d.heard) > demandTTL {
			delete(l.users, user)
			continue
		}
		bytes, ops = append(bytes, d.wanted.Bytes), append(ops, d.wanted.Ops)
	}
	l.limit, l.share, l.divided = limit, qos.Rate{Bytes: qos.FairShare(limit.Bytes, bytes), Ops: qos.FairShare(limit.Ops, ops)}, now
}

// expire drops the limits that are not in use.
func (t *volumes) expire(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.byFamily, func(_ layout.VolumeID, l *volumeLimit) bool { return now.Sub(l.divided) > demandTTL })
}
