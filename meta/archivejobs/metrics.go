package archivejobs

import (
	"cmp"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics exports the state of the policies, on the leader.
type metrics struct {
	c                      *Controller
	age, interval, failing *prometheus.Desc
}

// Metrics returns the collector of the controller's metrics.
func (c *Controller) Metrics() prometheus.Collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("strake_"+name, help, []string{"volume"}, nil)
	}
	return metrics{c: c,
		age:      desc("archive_age_seconds", "Age of the newest snapshot that a policy has archived, or of the policy if there is none."),
		interval: desc("archive_interval_seconds", "Time between the snapshots of a policy that archives them."),
		failing:  desc("policy_failing", "1 if a policy's last snapshot or job failed, else 0."),
	}
}

// Describe implements prometheus.Collector.
func (m metrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.age
	ch <- m.interval
	ch <- m.failing
}

// Collect implements prometheus.Collector.
func (m metrics) Collect(ch chan<- prometheus.Metric) {
	if !m.c.leader.Leading() {
		return
	}
	for p := range listed(m.c.store.View()) {
		gauge := func(d *prometheus.Desc, v float64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, p.name())
		}
		gauge(m.failing, float64(min(len(m.c.problemOf(p)), 1)))
		if p.Every > 0 && p.URL != "" && !p.isPattern() {
			gauge(m.age, float64(m.c.nowUnix())-float64(cmp.Or(p.ArchivedUnix, p.SetUnix)))
			gauge(m.interval, p.Every.Seconds())
		}
	}
}
