package alloc

import (
	"sync"
	"time"

	"strake/internal/layout"
)

// pacer admits one call for each volume in each paceInterval, and adds up by tenant how much the excess segments
// of those volumes have grown. The zero value is ready.
//
// It counts growth, and not the excess itself, because earlier releases never merged segments. A volume
// from such a release may have any number of segments, and its writer must still be able to merge them.
type pacer struct {
	mu        sync.Mutex
	volumes   map[layout.VolumeID]*pacedVolume // guarded by mu
	growth    map[string]uint64                // guarded by mu: by tenant, as of countedAt
	countedAt time.Time                        // guarded by mu
}

type pacedVolume struct {
	tenant string
	least  uint64    // its lowest excess since pacing began
	next   time.Time // when it may have its next segment
}

// admit returns 0 if the caller may proceed, and otherwise how long to wait before it asks again. It also
// returns the growth of the tenant's excess segments, which is at most one paceInterval old.
func (p *pacer) admit(now time.Time, tenant string, id layout.VolumeID, excessOf func(layout.VolumeID) uint64) (wait time.Duration, growth uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if now.Sub(p.countedAt) >= paceInterval {
		p.count(now, excessOf)
	}
	v := p.volumes[id]
	if v == nil {
		v = &pacedVolume{tenant: tenant, least: excessOf(id)}
		p.volumes[id] = v
	}
	if v.next.After(now) {
		return v.next.Sub(now), p.growth[tenant]
	}
	v.next = now.Add(paceInterval)
	return 0, p.growth[tenant]
}

// count recomputes each tenant's growth, and forgets the volumes that were merged or deleted.
func (p *pacer) count(now time.Time, excessOf func(layout.VolumeID) uint64) {
	if p.volumes == nil {
		p.volumes = map[layout.VolumeID]*pacedVolume{}
	}
	p.growth, p.countedAt = map[string]uint64{}, now
	for id, v := range p.volumes {
		excess := excessOf(id)
		v.least = min(v.least, excess)
		p.growth[v.tenant] += excess - v.least
		if excess == 0 {
			delete(p.volumes, id)
		}
	}
}
