package space

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/state/tenant"
)

const (
	// headroomShare is the part of a tier that collectors try to keep free for data. Any more
	// would come out of the garbage, and less garbage makes collecting it dearer.
	headroomShare = 25
	// payerShare says which volumes pay for a shortage: those that can reclaim at least this part
	// of what any can. They also leave this part of the headroom to the others.
	payerShare = 8
	// segmentShare is the part of a volume's room that one new segment takes at most.
	segmentShare = 8
	// deviceShare is the part of a device that one shard takes at most. The reserve then holds
	// the live blocks of several segments, so collectors can always empty one.
	deviceShare = 128
	// marginShare is the part of a quota's slack that needs no garbage. The first overwrite of a
	// tenant whose data fills its quota goes there.
	marginShare = 8
	// shortestShard holds the largest map page.
	shortestShard = 64 << 10
)

// limit is the space that one scope leaves to a volume, in bytes with parity.
type limit struct {
	scope    scope
	pool     pool
	free     int64 // may be allocated now; negative if it is overdrawn
	room     int64 // and once the segments that are being deleted are gone
	headroom int64
	// reserve is the size of the emergency reserve, and drawn how much of it is in use.
	reserve, drawn int64
	binding        bool // only the leader enforces it: the devices may have more
}

func (l *limit) short() bool { return l.room < l.headroom }

// tight is short without the segments that are being deleted, which a server that is down delays.
func (l *limit) tight() bool { return l.short() || l.pool.down > 0 && l.free < l.headroom }

// limits returns a volume's limits, that of its tier first. The caller holds g.mu.
func (g *Governor) limits(view *state.View, v *state.Volume) []limit {
	s := g.survey(view)
	list := []limit{g.tierLimit(s, view, v)}
	if record, _ := tenant.Records.Get(view, v.Tenant); record.QuotaStored > 0 {
		list = append(list, g.quotaLimit(s, view, v, record.QuotaStored))
	}
	return list
}

func (g *Governor) tierLimit(s *survey, view *state.View, v *state.Volume) limit {
	l := limit{scope: scope{tier: v.Tier}}
	l.pool = s.pool(l.scope)
	own, reserved := s.unused[v.ID]
	l.free, l.headroom, l.binding = l.pool.free-(l.pool.reserved-own.tier), l.pool.total/headroomShare, l.pool.reserved > own.tier
	if l.binding {
		l.free -= l.pool.unheard
	}
	if reserved { // its slack may be all the room there is
		l.headroom = min(l.headroom, int64(slack(v.SizeBytes))/2)
	}
	l.reserve, l.drawn = l.pool.total/1000*EmergencyShare, l.pool.overdrawn+max(0, -l.free)
	if released := g.released(view, v, l.reserve); released > 0 {
		l.free, l.binding = max(l.free, l.free-l.pool.overdrawn+released), true
	}
	l.room = l.free + l.pool.coming
	return l
}

// quotaLimit lets a tenant exceed its quota by a margin and its garbage, up to the slack.
func (g *Governor) quotaLimit(s *survey, view *state.View, v *state.Volume, quota uint64) limit {
	quota = min(quota, layout.MaxVolumeBytes)
	extra, usage := int64(slack(quota)), view.Usage(v.Tenant)
	l := limit{scope: scope{tenant: v.Tenant}, headroom: extra / 2, binding: true}
	l.pool = s.pool(l.scope)
	own, reserved := s.unused[v.ID]
	left := int64(quota) - int64(usage.StoredBytes+usage.ReservedBytes) - (l.pool.reserved - own.quota)
	allowed := extra/marginShare + l.pool.garbage
	if reserved { // the tenant's other volumes may have filled the margin
		allowed += extra / marginShare
	}
	if left < extra {
		u := g.uncharged(s, view, v.Tenant)
		allowed, left = allowed+u.garbage, left+u.copies
	}
	l.reserve, l.drawn = extra-extra/marginShare, max(0, -left-allowed)
	l.free, l.room = left+min(allowed+g.released(view, v, l.reserve), extra), left+extra+l.pool.coming
	return l
}

// tightest returns the limit with the least room for its headroom.
func tightest(list []limit) limit {
	if last := list[len(list)-1]; float64(last.room)*float64(list[0].headroom) < float64(list[0].room)*float64(last.headroom) {
		return last
	}
	return list[0]
}

// refusing returns the limit that has refused a volume a segment.
func refusing(list []limit, v *state.Volume) limit {
	if last := list[len(list)-1]; last.free < last.leastSegment(v.Geometry) {
		return last
	}
	return list[0]
}

// pays reports whether a volume that can reclaim so much must do so now.
func (l *limit) pays(reclaimable int64) bool {
	return l.short() && reclaimable > 0 && reclaimable*payerShare >= l.pool.largest
}

// leastShard returns the shard length below which a shortage does not shorten segments.
func (l *limit) leastShard(g layout.Geometry) layout.ShardOffset {
	return wholeBlocks(min(max(l.headroom/segmentShare/segmentShare/int64(g.Shards()), shortestShard), layout.FirstShardLength))
}

// leastSegment returns the room that the shortest segment takes.
func (l *limit) leastSegment(g layout.Geometry) int64 {
	return int64(l.leastShard(g)) * int64(g.Shards())
}

func wholeBlocks(n int64) layout.ShardOffset {
	return layout.ShardOffset(n / layout.BlockSize * layout.BlockSize)
}

// refusal says what holds the space, and how to free it. The caller does not hold g.mu.
func (g *Governor) refusal(view *state.View, l limit) error {
	switch {
	case l.scope.tenant != "":
		return g.errQuota(view, l.scope.tenant)
	case l.pool.reserved > 0:
		return errs.New(errs.NoSpace, "place segment", "%s are free, and %s are reserved for volumes",
			layout.SizeText(uint64(l.pool.free)), layout.SizeText(uint64(l.pool.reserved))).
			WithHint("delete data, add devices, or end a reservation: strake volume set NAME --reserve-space=false")
	case l.pool.reclaimable+l.pool.coming == 0:
		return errs.New(errs.NoSpace, "place segment", "the cell is full").WithHint("delete data, or add devices")
	}
	return errWaitForGarbage()
}

func errWaitForGarbage() error {
	return errs.New(errs.NoSpace, "place segment", "the cell is nearly full, and garbage is being collected").
		WithHint("writes continue by themselves; for more speed, delete data or add devices")
}

func (g *Governor) errQuota(view *state.View, name string) error {
	record, _ := tenant.Records.Get(view, name)
	err := errStored("place segment", name, record, AccountOf(view, name, g.Garbage))
	if reserved := ReservedBy(view, name); reserved > 0 {
		err.Message += ", of which volumes have reserved " + layout.SizeText(reserved)
	}
	return err
}
