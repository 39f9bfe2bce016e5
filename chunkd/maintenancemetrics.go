package chunkd

import (
	"context"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"strake/proto/pb"
)

// newMaintenanceMetrics returns the metrics of each device's space and scrubs. They come from memory, so a
// disk that hangs does not hold up a scrape.
func newMaintenanceMetrics(s *Server) prometheus.CollectorFunc {
	desc := func(name, help string, more ...string) *prometheus.Desc {
		return prometheus.NewDesc("strake_"+name, help, append([]string{"device"}, more...), nil)
	}
	space := desc("device_bytes", "Space of the device: its total, what shards use, and what is free for clients' new shards.", "what")
	progress := desc("scrub_progress_ratio", "The part of the device that its running scrub cycle has verified; 1 while none runs.")
	late := desc("scrub_late_seconds", "How late the running scrub cycle will end at its present pace.")
	finished := desc("scrub_finished_timestamp_seconds", "When the last scrub cycle ended; 0 if none has.")
	found := desc("scrub_corrupt_shards_total", "Shards with wrong bytes that scrubs have found on the device.")
	return func(ch chan<- prometheus.Metric) {
		gauge := func(d *prometheus.Desc, v float64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
		}
		for _, d := range s.devices {
			if u := d.usage.Load(); u != nil {
				id := strconv.FormatUint(uint64(d.store.Superblock().Device), 10)
				gauge(space, float64(u.Total), id, "total")
				gauge(space, float64(u.Stored), id, "used")
				gauge(space, float64(u.Free), id, "free")
			}
		}
		noWait, cancel := context.WithCancel(context.Background())
		cancel() // Scrub would wait for a device that is still reading its saved position
		scrubs, _ := s.janitor.Scrub(noWait, &pb.ScrubRequest{})
		for _, d := range scrubs.GetDevices() {
			id, done := strconv.FormatUint(d.Device, 10), 1.0
			if d.Running {
				done = min(1, float64(d.Bytes)/float64(max(d.TotalBytes, 1)))
			}
			gauge(progress, done, id)
			gauge(late, float64(d.LateS), id)
			gauge(finished, float64(d.FinishedUnix), id)
			ch <- counter(found, d.Found, id)
		}
	}
}
