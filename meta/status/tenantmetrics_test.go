package status

import (
	"fmt"
	"slices"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"strake/internal/layout"
	"strake/meta/state"
)

func TestInfoMetricsNameTheNumbersOfChunkServers(t *testing.T) {
	s := state.New()
	for i, cmd := range []state.Command{
		state.FormCell{Cell: 1},
		state.RegisterServer{UUID: layout.UUID{1}, DataAddress: "a:1", ControlAddress: "a:2", Devices: []state.DeviceReport{
			{UUID: layout.UUID{2}, Total: 1 << 30, Incarnation: 1}, {UUID: layout.UUID{3}, Total: 1 << 30, Incarnation: 1}}},
		state.CreateVolume{ID: 1, Tenant: "acme", Name: "v", SizeBytes: 4096},
	} {
		if r := s.Apply(uint64(i+1), cmd); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	names := map[*prometheus.Desc]string{}
	m := newTenantMetrics(func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc(name, help, labels, nil)
		names[d] = name
		return d
	})
	var series []string
	m.collect(s.View(), (*state.Volume).Garbage, func(d *prometheus.Desc, v float64, labels ...string) {
		prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
		series = append(series, fmt.Sprint(names[d], labels, v))
	})
	number := layout.TenantOf("acme")
	for _, want := range []string{"tenant_info[1 default] 1", fmt.Sprintf("tenant_info[%d acme] 1", number),
		fmt.Sprintf("volume_info[1 v %d acme] 1", number), "tenant_usage[acme bytes] 4096", "tenant_charged_bytes[acme removed] 0"} {
		if !slices.Contains(series, want) {
			t.Errorf("%s is not among %q", want, series)
		}
	}
}
