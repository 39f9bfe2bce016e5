package nameservers

import (
	"cmp"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/files"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/status"
)

const (
	// downAfter is how long a file system may lack a name server before the status reports it.
	// A failover takes less time.
	downAfter = 30 * time.Second
	// nearlyFull is the fraction of a file system's size or name limit at which the status warns.
	nearlyFull = 0.9
)

// noteHealth records whether a file system is served.
func (c *Controller) noteHealth(v *state.Volume) {
	serving := c.Server(v).GetReady()
	c.with(v.ID, func(fs *fileSystem) {
		fs.witnesses.expire(c.rt.Now())
		if serving || v.Removed || fs.servedAt.IsZero() {
			fs.servedAt, fs.damagedAt = c.rt.Now(), time.Time{}
		}
	})
}

// Health implements status.NameServers.
func (c *Controller) Health(view *state.View) (list []status.FileSystemHealth) {
	for _, v := range view.FileSystems() {
		if v.Removed {
			continue
		}
		report, h := c.Server(v), status.FileSystemHealth{Tenant: v.Tenant, Name: v.FullName()}
		var down bool
		c.with(v.ID, func(fs *fileSystem) { down = !fs.servedAt.IsZero() && c.rt.Now().Sub(fs.servedAt) > downAfter })
		if unchecked(view, v) != 0 {
			h.Unchecked = fmt.Sprintf("file system %s may have lost files, and has passed no check since it was set back by a restore or an accepted loss\n"+
				"list them: strake fs check %[1]s", v.FullName())
		}
		h.UnsharedLocks = unsharedLocks(v, report)
		used, away := report.GetUsedBytes(), c.indexWaitsFor(view, v)
		switch {
		case c.indexDamage(view, v) != "":
			h.Problem = fmt.Sprintf("file system %s is not served, because its index is damaged\n"+
				"read the files that are left: strake mount %[1]s DIR --salvage", v.FullName())
		case down && away != "":
			h.Problem = fmt.Sprintf("file system %s is not served, because its index needs %s\n"+
				"bring that back; if it is gone for good, read the files that are left: strake mount %[1]s DIR --salvage", v.FullName(), away)
		case down && c.status.IndexUnreached(view, v) != "":
			h.Problem = fmt.Sprintf("file system %s is not served, because its name server cannot reach %s\n"+
				"check the network and the firewall between the chunk servers", v.FullName(), c.status.IndexUnreached(view, v))
		case down || report.GetProblem() != "":
			h.Problem = fmt.Sprintf("file system %s is not served: %s", v.FullName(),
				cmp.Or(report.GetProblem(), "its name server has not started\ncheck that the chunk servers reach each other and run this release, and see their logs"))
		case v.FileSystem.Cache:
		case float64(used) >= nearlyFull*float64(v.FileSystem.Bytes):
			h.Warning = fmt.Sprintf("file system %s uses %s of %s\nremove files, or raise its size: strake fs set %[1]s --size SIZE",
				v.FullName(), layout.SizeText(used), layout.SizeText(v.FileSystem.Bytes))
		case float64(report.GetNames()) >= nearlyFull*files.MaxNames || float64(report.GetIndexBytes()) >= nearlyFull*float64(files.MaxIndexBytes):
			h.Warning = fmt.Sprintf("the index of file system %s is nearly full, with %d names\nremove files, or use a second file system", v.FullName(), report.GetNames())
		}
		problem, warning := c.describeUnreached(view, v)
		h.Problem, h.Unreached = cmp.Or(h.Problem, problem), warning
		list = append(list, h)
	}
	return list
}

// HeldBySnapshots implements status.NameServers.
func (c *Controller) HeldBySnapshots(index *state.Volume, snapshot layout.SnapshotID) (total, alone uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	fs := c.known[index.ID]
	if fs == nil {
		return 0, 0
	}
	withParity := func(bytes uint64) uint64 { return bytes / uint64(index.Geometry.K) * uint64(index.Geometry.Shards()) }
	return withParity(fs.held.GetTotal()), withParity(fs.held.GetAlone()[uint64(snapshot)])
}

// HeldOfTenant returns the sum of HeldBySnapshots over a tenant's file systems.
func (c *Controller) HeldOfTenant(tenant string) (sum uint64) {
	for _, v := range c.store.View().FileSystems() {
		if v.Tenant == tenant && !v.Removed {
			held, _ := c.HeldBySnapshots(v, 0)
			sum += held
		}
	}
	return sum
}

// metrics exports the name servers' reports, on the leader.
type metrics struct {
	c                            *Controller
	bytes, names, nodes, serving *prometheus.Desc
}

// Metrics returns the collector of the file systems' metrics.
func (c *Controller) Metrics() prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("strake_fs_"+name, help, append([]string{"file_system"}, labels...), nil)
	}
	return metrics{c: c,
		bytes:   desc("bytes", "A file system's size, the data of its files, and the size of its index.", "what"),
		names:   desc("names", "Files, directories and links in a file system."),
		nodes:   desc("nodes", "Mounts and programs that have a file system open."),
		serving: desc("serving", "1 if a file system has a name server that works, else 0."),
	}
}

// Describe implements prometheus.Collector.
func (m metrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.bytes
	ch <- m.names
	ch <- m.nodes
	ch <- m.serving
}

// Collect implements prometheus.Collector.
func (m metrics) Collect(ch chan<- prometheus.Metric) {
	if !m.c.leader.Leading() {
		return
	}
	for _, v := range m.c.store.View().FileSystems() {
		if v.Removed {
			continue
		}
		gauge := func(d *prometheus.Desc, value uint64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(value), append([]string{v.FullName()}, labels...)...)
		}
		report, serving := m.c.Server(v), uint64(0)
		if report.GetReady() && report.Problem == "" {
			serving = 1
		}
		gauge(m.serving, serving)
		gauge(m.bytes, v.FileSystem.Bytes, "size")
		if report.GetReady() {
			gauge(m.bytes, report.UsedBytes, "used")
			gauge(m.bytes, report.IndexBytes, "index")
			gauge(m.names, report.Names)
			gauge(m.nodes, report.Nodes)
		}
	}
}
