package share

import (
	"slices"
	"sync"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
)

// withTenantLimits adds the rate limits of tenants to claims. A limit covers all classes, so it is
// first divided among them by the tenant's demand. Every class gets a nonzero part, because zero would mean
// unlimited.
func (s *Table) withTenantLimits(view *state.View, claims []claim) []claim {
	classes, wanted := view.Classes(), sync.OnceValue(s.wantedInCell)
	reserving := claims[:len(claims):len(claims)]
	for name, record := range state.Tenants.All(view, "") {
		if record.Limit().IsZero() {
			continue
		}
		id, demand := layout.TenantOf(name), make([]qos.Rate, len(classes))
		for i, class := range classes {
			demand[i] = wanted()[claimant{class.Number, id}.key()]
		}
		for i, limit := range record.Limit().Divide(demand) {
			who := claimant{classes[i].Number, id}
			at := slices.IndexFunc(reserving, func(c claim) bool { return c.claimant == who })
			if at < 0 {
				at, claims = len(claims), append(claims, claim{claimant: who})
			}
			claims[at].limit = limit
		}
	}
	return claims
}

// wantedInCell sums the demand of each claimant over all devices.
func (s *Table) wantedInCell() map[claimantKey]qos.Rate {
	s.mu.Lock()
	defer s.mu.Unlock()
	sum := map[claimantKey]qos.Rate{}
	for _, d := range s.devices {
		for who, u := range d.usage {
			sum[who] = sum[who].Plus(u.wanted)
		}
	}
	return sum
}
