package status

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"strake/internal/layout"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/tenancy"
)

// maxVolumeInfo bounds the series of strake_volume_info.
const maxVolumeInfo = 20_000

// tenantMetrics exports usage and quotas, and the names behind the numeric labels of chunk servers.
type tenantMetrics struct{ info, volumeInfo, usage, held, quota *prometheus.Desc }

func newTenantMetrics(desc func(name, help string, labels ...string) *prometheus.Desc) tenantMetrics {
	return tenantMetrics{
		info:       desc("tenant_info", "Always 1. Maps the number of a tenant to its name.", "tenant", "tenant_name"),
		volumeInfo: desc("volume_info", "Always 1. Maps the ID of a volume to its name and tenant.", "volume", "volume_name", "tenant", "tenant_name"),
		usage:      desc("tenant_usage", "What a tenant uses: volumes, bytes (the sum of their sizes), stored_bytes (including parity and snapshots), charged_bytes (the same without garbage).", "tenant_name", "what"),
		held:       desc("tenant_charged_bytes", "What holds a tenant's charged_bytes: live, snapshots, removed, checkpoints.", "tenant_name", "holder"),
		quota:      desc("tenant_quota", "A tenant's quota on volumes, bytes or charged_bytes, if it has one.", "tenant_name", "what"),
	}
}

func (m tenantMetrics) all() []*prometheus.Desc {
	return []*prometheus.Desc{m.info, m.volumeInfo, m.usage, m.held, m.quota}
}

func (m tenantMetrics) collect(view *state.View, garbage space.Garbage, gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	number := func(tenant string) string { return fmt.Sprint(uint32(layout.TenantOf(tenant))) }
	for _, t := range tenancy.All(view, garbage) {
		gauge(m.info, 1, number(t.Name), t.Name)
		gauge(m.usage, float64(t.Volumes), t.Name, "volumes")
		gauge(m.usage, float64(t.Bytes), t.Name, "bytes")
		gauge(m.usage, float64(t.StoredBytes), t.Name, "stored_bytes")
		gauge(m.usage, float64(t.StoredLive+t.StoredSnapshots+t.StoredRemoved+t.StoredCheckpoints), t.Name, "charged_bytes")
		for holder, bytes := range map[string]uint64{"live": t.StoredLive, "snapshots": t.StoredSnapshots, "removed": t.StoredRemoved, "checkpoints": t.StoredCheckpoints} {
			gauge(m.held, float64(bytes), t.Name, holder)
		}
		for what, quota := range map[string]uint64{"volumes": t.QuotaVolumes, "bytes": t.QuotaBytes, "charged_bytes": t.StoredLimit} {
			if quota > 0 {
				gauge(m.quota, float64(quota), t.Name, what)
			}
		}
	}
	series := 0
	view.EachVolume(func(v *state.Volume) {
		if series >= maxVolumeInfo {
			return
		}
		name := v.Name
		if index, ok := view.Volume(v.FileSystem.Of); ok {
			name = index.Name
		}
		for _, id := range append(view.FormerIDs(v), v.ID) { // chunk servers know older data by the IDs before rollbacks
			gauge(m.volumeInfo, 1, fmt.Sprint(uint64(id)), name, number(v.Tenant), v.Tenant)
			series++
		}
	})
}
