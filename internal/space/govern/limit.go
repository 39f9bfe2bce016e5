package govern

import (
	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

const (
	// headroomShare is the part of a tier that collectors try to keep free for data. Any more
	// would come out of the garbage, and less garbage makes collecting it more expensive.
	headroomShare = 25
	// collectorShare selects the volumes that must collect when space is short: those that can reclaim at least
	// 1/collectorShare of the most that any one volume can. They also leave that fraction of the headroom to
	// the other volumes.
	collectorShare = 8
	// segmentShare is the part of a volume's room that one new segment takes at most, so that
	// several writers can each hold a few.
	segmentShare = 8
	// marginShare is the part of a quota's slack that a tenant may use without having any garbage. It makes
	// room for the first overwrite of a tenant whose data fills its quota.
	marginShare = 8
	// shortestShard holds the largest map page.
	shortestShard = 64 << 10
)

// Release is how many thirds of the emergency reserve a volume may use. Dirty data in a host's page cache
// may consume everything that is released, and some space must be left to replay the journal and delete
// files. So the reserve is released in two steps.
type Release int64

// The steps of a release.
const (
	Unreleased   Release = 0
	FirstRelease Release = 1
	FullRelease  Release = 3
)

func (r Release) of(reserve int64) int64 { return reserve * int64(r) / int64(FullRelease) }

// Volume is what the decisions need to know about a volume.
type Volume struct {
	ID       layout.VolumeID
	Epoch    layout.Epoch // the epoch of its writer's lease; 0 if it has no writer
	Tier     layout.Tier
	Tenant   string
	Geometry layout.Geometry
	Release  Release
	// Index says that the volume is the index of a file system. Neither a quota nor space that is committed
	// to other data can deny it a segment. Instead, its name server stops adding to it when
	// [Core.Exhausted] reports true.
	Index bool
	// Rewriting says that the volume has segments of a former geometry.
	Rewriting bool
	// Slack is the room for garbage that comes with its reservation, or 0 if it has none.
	Slack int64
	// Unused and UnusedQuota are the unused parts of its reservation, in the tier and in the tenant's quota.
	Unused, UnusedQuota int64
}

// Scope is a set of volumes that compete for space: those of a tier, or of a tenant with a quota.
type Scope struct {
	Tier   layout.Tier
	Tenant string // empty for a tier
}

// ScopesOf returns the two scopes to which a volume of a tier and tenant belongs.
func ScopesOf(tier layout.Tier, tenant string) [2]Scope {
	return [2]Scope{{Tier: tier}, {Tenant: tenant}}
}

// Pool adds up the volumes of a scope, in bytes with parity.
type Pool struct {
	Coming      int64 // space in segments that are waiting to be deleted or trimmed
	Garbage     int64 // garbage according to the collectors' reports
	Reclaimable int64 // the part of Garbage that the collectors expect to free
	Largest     int64 // the most that one volume can reclaim
	Reserved    int64 // space that volumes have reserved but not used yet
}

// Limit is the space that one scope leaves to a volume, in bytes with parity.
type Limit struct {
	Scope    Scope
	Pool     Pool
	Free     int64 // may be allocated now; negative if it is overdrawn
	Room     int64 // may be allocated once the pending deletions are done
	Headroom int64
	// Reserved is what a tier keeps for the reservations of other volumes.
	Reserved int64
	// ForWork says that the limit was lowered to keep room for the tier's [Work].
	ForWork bool

	soon      int64 // what Free becomes once the pending deletions are done
	collected int64 // for a quota: what Free becomes once all garbage is collected
	reserve   int64 // the size of the emergency reserve
	binding   bool  // only the leader enforces this limit, because the devices may have more free space
	outgrown  bool  // for a tier: the live data is too large for the smaller servers to hold a shard of every segment
}

// Level returns the level that the limit implies.
func (l *Limit) Level() backpressure.Level { return backpressure.LevelOf(l.Room, l.Headroom) }

// Refuses reports whether the limit leaves no room for a segment.
func (l *Limit) Refuses(g layout.Geometry) bool { return l.Free < l.minSegment(g) }

// FirstReleaseSpent reports whether half of the first release is gone. The limit must be that of
// a volume with FirstRelease.
func (l *Limit) FirstReleaseSpent() bool { return l.Free < FirstRelease.of(l.reserve)/2 }

// freesSegment reports whether deletions and collectors are about to free enough space for a segment.
func (l *Limit) freesSegment(g layout.Geometry) bool {
	expected := l.soon + l.Pool.Reclaimable
	return expected > l.Free && expected >= l.minSegment(g)
}

// mustCollect reports whether a volume with the given reclaimable bytes must collect them now.
func (l *Limit) mustCollect(reclaimable int64) bool {
	return l.Level() == backpressure.Short && reclaimable > 0 && reclaimable*collectorShare >= l.Pool.Largest
}

// minShard returns the length below which shards are not shortened. That is the shard length at the point
// where the volumes that must collect are refused segments.
func (l *Limit) minShard(g layout.Geometry) layout.ShardOffset {
	length := l.Headroom / collectorShare / segmentShare / int64(g.Shards())
	return backpressure.WholeBlocks(min(max(length, shortestShard), layout.FirstShardLength))
}

func (l *Limit) minSegment(g layout.Geometry) int64 {
	return int64(l.minShard(g)) * int64(g.Shards())
}

// Quota is the stored quota of a tenant, in bytes with parity.
type Quota struct {
	Pool  Pool
	Left  int64 // the quota, less what the tenant is charged for
	Slack int64 // how far garbage may take the tenant past the quota
}

// Limit returns what the quota leaves to a volume. A tenant may exceed its quota by a margin and
// by its garbage, up to the slack.
func (q *Quota) Limit(v *Volume) Limit {
	margin := q.Slack / marginShare
	l := Limit{Scope: Scope{Tenant: v.Tenant}, Pool: q.Pool, Headroom: q.Slack / 2, reserve: q.Slack - margin, binding: true}
	left := q.Left - (q.Pool.Reserved - v.UnusedQuota)
	allowed := margin + q.Pool.Garbage + v.Release.of(l.reserve)
	if v.Slack > 0 { // The tenant's other volumes may have filled the margin.
		allowed += margin
	}
	l.Free = left + min(allowed, q.Slack)
	l.soon, l.collected = l.Free+q.Pool.Coming, left+allowed
	l.Room = left + q.Slack + q.Pool.Coming
	return l
}

// Limits holds all limits that apply to one volume.
type Limits struct {
	Volume Volume
	Tier   *Tier
	List   []Limit // the tier's limit comes first
}

// LimitsOf returns a volume's limits. quota is nil if its tenant has none.
func LimitsOf(v Volume, tier *Tier, quota *Quota) *Limits {
	all := &Limits{Volume: v, Tier: tier, List: []Limit{tier.limit(&v)}}
	if quota != nil {
		all.List = append(all.List, quota.Limit(&v))
	}
	return all
}

// Tightest returns the limit with the least room relative to its headroom.
func (all *Limits) Tightest() *Limit {
	tier, last := &all.List[0], &all.List[len(all.List)-1]
	if float64(last.Room)*float64(tier.Headroom) < float64(tier.Room)*float64(last.Headroom) {
		return last
	}
	return tier
}

// Refusing returns the limit that is the cause if the volume is refused a segment.
func (all *Limits) Refusing() *Limit {
	if last := &all.List[len(all.List)-1]; last.Refuses(all.Volume.Geometry) {
		return last
	}
	return &all.List[0]
}
