package share

import (
	"maps"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/wire"
	"strake/proto/pb"
)

// trafficAge is how long a server's last report stays valid.
const trafficAge = 5 * time.Second

// traffic has each server's last report of what it served to the tenants.
type traffic struct {
	mu      sync.Mutex
	servers map[uint64]trafficReport // guarded by mu
}

type trafficReport struct {
	at    time.Time
	rates []*pb.TenantRate
}

func (t *traffic) note(r *pb.HeartbeatRequest, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.servers == nil {
		t.servers = map[uint64]trafficReport{}
	}
	t.servers[r.GetServer()] = trafficReport{now, r.GetTenantRates()}
}

// Traffic returns the rate at which the chunk servers serve each tenant, with parity and cache hits.
func (s *Table) Traffic() map[layout.TenantID]qos.Rate {
	t, now, sum := &s.traffic, s.rt.Now(), map[layout.TenantID]qos.Rate{}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.servers, func(_ uint64, r trafficReport) bool { return now.Sub(r.at) > trafficAge })
	for _, report := range t.servers {
		for _, r := range report.rates {
			id := layout.TenantID(r.GetTenant())
			sum[id] = sum[id].Plus(wire.RateIn(r.GetServed()))
		}
	}
	return sum
}
