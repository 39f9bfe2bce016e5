package share

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/qos/share/regulate"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	// regulateEvery is the minimum time between two control steps. A step waits up to maxStep for a
	// heartbeat about every device, because work that is not reported would raise the limits.
	regulateEvery = 900 * time.Millisecond
	maxStep       = 3 * time.Second
	// maxFlows bounds the regulated flows. Further flows keep their demand-based shares.
	maxFlows = 1024
)

// flows regulates the limit of each tenant in each class. It is safe for concurrent use.
type flows struct {
	mu      sync.Mutex               // guards all below
	limits  map[claimantKey]qos.Rate // for the classes and tenants that have a limit
	all     map[claimantKey]*flow
	beats   map[layout.DeviceID]int64 // heartbeats since the last step
	stepped time.Time
	replies []*pb.FlowLimit // immutable, as replies share it
}

type flow struct {
	regulate.Regulator
	limits    [2]qos.Rate                  // at the last two steps; devices learn of a change up to a step late
	served    map[layout.DeviceID]qos.Rate // the sum of the rates reported since the last step
	throttled bool
}

func (t *flows) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limits, t.all, t.beats, t.replies = nil, map[claimantKey]*flow{}, map[layout.DeviceID]int64{}, nil
}

// heartbeat records the work on a server's own devices, and returns their limits.
func (t *flows) heartbeat(own []layout.DeviceID, r *pb.HeartbeatRequest) []*pb.FlowLimit {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.limits) == 0 {
		return nil
	}
	for _, id := range own {
		t.beats[id]++
	}
	for _, d := range r.GetDemands() {
		who, device := claimantKey{d.GetClass(), d.GetTenant()}, layout.DeviceID(d.GetDevice())
		f := t.all[who]
		if f == nil && d.GetThrottled() && who.tenant != 0 && len(t.all) < maxFlows {
			f = &flow{served: map[layout.DeviceID]qos.Rate{}}
			t.all[who] = f
		}
		if f != nil && slices.Contains(own, device) {
			f.served[device], f.throttled = f.served[device].Plus(wire.RateIn(d.GetServed())), f.throttled || d.GetThrottled()
		}
	}
	return t.replies
}

// limitOf returns the lower of a flow's class limit and tenant limit. mu is held.
func (t *flows) limitOf(who claimantKey) qos.Rate {
	lower := func(a, b int64) int64 { return min(cmp.Or(a, b), cmp.Or(b, a)) }
	class, own := t.limits[claimantKey{class: who.class}], t.limits[who]
	return qos.Rate{Bytes: lower(class.Bytes, own.Bytes), Ops: lower(class.Ops, own.Ops)}
}

// regulate applies the limits of the claims, and takes a step if one is due.
func (t *flows) regulate(now time.Time, claims []claim, devices int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limits, t.replies = map[claimantKey]qos.Rate{}, nil
	for _, c := range claims {
		if !c.limit.IsZero() {
			t.limits[c.key()] = c.limit
		}
	}
	elapsed := min(now.Sub(t.stepped), maxStep)
	due := elapsed >= regulateEvery && len(t.beats) >= devices || elapsed == maxStep
	for who, f := range t.all {
		limit := t.limitOf(who)
		if limit.IsZero() || f.Idle() || devices == 0 {
			delete(t.all, who)
			continue
		}
		if due {
			f.Step(f.takeUsage(limit, t.beats), elapsed.Seconds(), devices)
		}
		if f.Fraction > 0 {
			t.replies = append(t.replies, &pb.FlowLimit{Class: who.class, Tenant: who.tenant, Limit: wire.RateOut(scaled(limit, f.Fraction))})
		}
	}
	if due {
		t.stepped = now
		clear(t.beats)
	}
}

// takeUsage returns the mean usage since the last step, in whichever unit is nearer to its limit.
func (f *flow) takeUsage(limit qos.Rate, beats map[layout.DeviceID]int64) regulate.Usage {
	highest, changed := limit, false
	for _, was := range f.limits {
		highest, changed = higher(highest, was), changed || !limit.Near(was)
	}
	f.limits = [2]qos.Rate{limit, cmp.Or(f.limits[0], limit)}
	if changed {
		limit = highest
	}
	var bytes, ops regulate.Usage
	add := func(u *regulate.Usage, served, limit, beats int64) {
		if limit > 0 {
			part := float64(served) / float64(limit) / float64(beats)
			*u = regulate.Usage{Total: u.Total + part, Busiest: max(u.Busiest, part), Throttled: f.throttled, Changed: changed}
		}
	}
	for device, served := range f.served {
		add(&bytes, served.Bytes, limit.Bytes, beats[device])
		add(&ops, served.Ops, limit.Ops, beats[device])
	}
	clear(f.served)
	f.throttled = false
	if ops.Total > bytes.Total {
		return ops
	}
	return bytes
}
