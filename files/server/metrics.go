package server

import (
	"cmp"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"strake/files"
	"strake/files/quota"
	"strake/proto/filespb"
)

// quotaMetrics is the prometheus.Collector of the quotas that a Host's servers enforce.
type quotaMetrics struct {
	host         *Host
	usage, limit *prometheus.Desc
}

// Metrics returns the usage and the limits of the users, groups and directories that have a quota.
func (h *Host) Metrics() prometheus.Collector {
	labels := []string{"file_system", "kind", "id", "path", "what"}
	return quotaMetrics{
		host:  h,
		usage: prometheus.NewDesc("strake_fs_usage", "Bytes and names of a user, a group or a directory that has a quota on them.", labels, nil),
		limit: prometheus.NewDesc("strake_fs_quota", "The quota of a user, a group or a directory of a file system.", labels, nil),
	}
}

// Describe implements prometheus.Collector.
func (m quotaMetrics) Describe(out chan<- *prometheus.Desc) {
	out <- m.usage
	out <- m.limit
}

// Collect implements prometheus.Collector.
func (m quotaMetrics) Collect(out chan<- prometheus.Metric) {
	for name, s := range m.host.serving() {
		for _, b := range s.fullestAccounts() {
			m.collectAccount(out, name, quota.Show(b), strconv.FormatUint(uint64(b.Account.Id), 10), "")
		}
		for _, q := range s.directoryQuotas() {
			path := string(q.Path)
			if !utf8.ValidString(path) {
				path = strconv.Quote(path)
			}
			m.collectAccount(out, name, quota.Show(q.Balance), "", path)
		}
	}
}

func (m quotaMetrics) collectAccount(out chan<- prometheus.Metric, fileSystem string, q quota.Shown, id, path string) {
	collect := func(what string, used, limit uint64) {
		if limit == 0 {
			return
		}
		labels := []string{fileSystem, q.Kind, id, path, what}
		out <- prometheus.MustNewConstMetric(m.usage, prometheus.GaugeValue, float64(used), labels...)
		out <- prometheus.MustNewConstMetric(m.limit, prometheus.GaugeValue, float64(limit), labels...)
	}
	collect("bytes", q.UsedBytes, q.QuotaBytes)
	collect("names", q.Names, q.QuotaNames)
}

// serving returns the servers that have loaded their index, by the names of their file systems.
func (h *Host) serving() map[string]*Server {
	h.mu.RLock()
	defer h.mu.RUnlock()
	byName := map[string]*Server{}
	for _, one := range h.servers {
		if one.Server != nil && one.durable.Load() != nil && one.ctx.Err() == nil {
			byName[one.volumeName()] = one.Server
		}
	}
	return byName
}

// fullestAccounts returns the users and groups that have a limit. The default quota applies to any number of
// users, so it keeps only those that are nearest to their limits.
func (s *Server) fullestAccounts() (list []*filespb.Balance) {
	s.mu.Lock()
	for _, a := range s.state.Books.Accounts() {
		if b := s.state.Books.Balance(a); a.Kind != filespb.Account_DEFAULT && quota.Show(b).Limited() {
			list = append(list, b)
		}
	}
	s.mu.Unlock()
	slices.SortStableFunc(list, func(a, b *filespb.Balance) int { return cmp.Compare(fullness(b), fullness(a)) })
	return list[:min(len(list), files.MaxQuotas)]
}

func fullness(b *filespb.Balance) float64 {
	fraction := func(used, limit uint64) float64 {
		if limit == 0 {
			return 0
		}
		return float64(used) / float64(limit)
	}
	return max(fraction(b.UsedBytes, b.LimitBytes), fraction(b.Names, b.LimitNames))
}
