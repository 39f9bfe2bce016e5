package standby

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// A replica is behind when its lag exceeds both behindIntervals times its usual lag and minBehind.
const (
	behindIntervals = 3
	minBehind       = 10 * time.Minute
)

func compareNames(a, b layout.VolumeName) int {
	return cmp.Or(strings.Compare(a.Tenant, b.Tenant), strings.Compare(a.Volume, b.Volume))
}

func nameOf(r *pb.Replica) layout.VolumeName {
	return layout.VolumeName{Tenant: r.Tenant, Volume: r.Name}
}

func problemText(err error) string {
	if err == nil {
		return ""
	}
	if hint := errs.HintOf(err); hint != "" {
		return bounded(err.Error() + "; try: " + hint)
	}
	return bounded(err.Error())
}

// describe returns the standbys and the replicas, including the names whose first step has not begun.
func (s *Service) describe(view *state.View) *pb.StandbyReply {
	list, reply := standbysOf(view), &pb.StandbyReply{}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sb := range list {
		out := sb.message()
		if found := s.scans[sb.key()]; found.setting == sb.Setting {
			out.CheckedUnix, out.Offers, out.Problem = max(found.at.Unix(), 0), uint64(len(found.offers)), problemText(found.err)
		}
		reply.Standbys = append(reply.Standbys, out)
	}
	hasRow := map[layout.VolumeName]bool{}
	for _, r := range all(view) {
		hasRow[r.name()] = true
		out := r.message()
		out.Base, out.Unfinished, out.Problem = nil, nil, problemText(s.stalls[r.key()])
		if r.Phase == following {
			s.addLag(view, r, out, list)
		}
		reply.Replicas = append(reply.Replicas, out)
	}
	for _, n := range s.names(view, list) {
		o := s.outcomeOf(n)
		for _, text := range o.report.GetNotices() {
			reply.Notices = append(reply.Notices, &pb.Notice{Tenant: n.Tenant, Name: n.Volume, Text: text})
		}
		if hasRow[n] {
			continue
		}
		r := replica{Tenant: n.Tenant, Name: n.Volume}
		out := r.message()
		s.addLag(view, r, out, list)
		if hasNothingToCopy := out.Checked && o.err == nil && out.Backlog.GetNewer() == ""; !hasNothingToCopy {
			reply.Replicas = append(reply.Replicas, out)
		}
	}
	slices.SortStableFunc(reply.Replicas, func(a, b *pb.Replica) int { return compareNames(nameOf(a), nameOf(b)) })
	return reply
}

// addLag completes the message of a replica that is not promoted. The caller holds mu.
func (s *Service) addLag(view *state.View, r replica, out *pb.Replica, list standbyList) {
	sb, covered := list.governing(r.name())
	if !covered {
		out.State, out.Backlog = pb.ReplicaStopped, backlogOf(view, r, &outcome{}, offer{})
		return
	}
	o := s.outcomeOf(r.name())
	out.Problem, out.Checked = problemText(o.err), o.input != "" && o.setting == sb.Setting
	out.Backlog = backlogOf(view, r, o, s.scans[sb.key()].offers[r.name()])
	if r.Gone == "" || out.Backlog.NewerTakenUnixNs != 0 {
		out.LagNs = max(s.now().UnixNano()-behindSince(r.Newest, out.Backlog, o.upToDate), 0)
		out.IntervalNs = int64(sb.Every + r.Newest.SourceEvery)
	}
}

// behindSince returns the Unix time, in nanoseconds, from which a replica's lag counts. If its source
// is archived on a schedule, that is the time of its newest step (the newest archive applied). Otherwise an
// old step may still match the source's newest archive. The lag then counts from when the replica was last
// known to be up to date, or from the time of a newer archive if that is earlier.
func behindSince(newest step, backlog *pb.Backlog, upToDate time.Time) int64 {
	if newest.SourceEvery != 0 {
		return newest.TakenUnixNano
	}
	since := upToDate.UnixNano()
	if backlog.NewerTakenUnixNs != 0 {
		since = min(since, backlog.NewerTakenUnixNs)
	}
	return max(since, newest.TakenUnixNano)
}

// Warnings describes the standbys that fail or are behind, with one sentence for each kind of problem.
func (s *Service) Warnings(view *state.View) (warnings []string) {
	described := s.describe(view)
	for _, sb := range described.Standbys {
		if sb.Problem != "" {
			warnings = append(warnings, fmt.Sprintf("the standby of %s cannot list its store: %s", sb.Pattern, sb.Problem))
		}
	}
	var failing, behind []*pb.Replica
	for _, r := range described.Replicas {
		if r.Problem != "" {
			failing = append(failing, r)
		} else if r.LagNs > max(behindIntervals*r.IntervalNs, int64(minBehind)) {
			behind = append(behind, r)
		}
	}
	if len(failing) > 0 {
		warnings = append(warnings, fmt.Sprintf("the standby fails for %s, such as %s: %s", layout.CountText(len(failing), "name", "names"), nameOf(failing[0]), failing[0].Problem))
	}
	if len(behind) > 0 {
		worst := slices.MaxFunc(behind, func(a, b *pb.Replica) int { return cmp.Compare(a.LagNs, b.LagNs) })
		warnings = append(warnings, fmt.Sprintf("the standby is behind for %s: %s has a lag of %s",
			layout.CountText(len(behind), "replica", "replicas"), nameOf(worst), layout.DurationText(time.Duration(worst.LagNs))))
	}
	return warnings
}

// metrics exports the state of the replicas, on the leader.
type metrics struct {
	s                      *Service
	lag, interval, failing *prometheus.Desc
}

// Metrics returns the collector of the service's metrics.
func (s *Service) Metrics() prometheus.Collector {
	desc := func(name, help string) *prometheus.Desc {
		return prometheus.NewDesc("strake_standby_"+name, help, []string{"volume", "kind"}, nil)
	}
	return metrics{s: s,
		lag:      desc("lag_seconds", "How far a replica is behind its source."),
		interval: desc("interval_seconds", "The lag that is usual for a replica: the period of its standby, plus that of its source's policy."),
		failing:  desc("failing", "1 if the last job for a replica failed, else 0. The kind standby stands for the listing of a pattern's store."),
	}
}

// Describe implements prometheus.Collector.
func (m metrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- m.lag
	ch <- m.interval
	ch <- m.failing
}

// Collect implements prometheus.Collector.
func (m metrics) Collect(ch chan<- prometheus.Metric) {
	if !m.s.leader.Leading() {
		return
	}
	described := m.s.describe(m.s.store.View())
	isSet := func(problem string) float64 { return float64(min(len(problem), 1)) }
	for _, sb := range described.Standbys {
		ch <- prometheus.MustNewConstMetric(m.failing, prometheus.GaugeValue, isSet(sb.Problem), sb.Pattern, "standby")
	}
	for _, r := range described.Replicas {
		gauge := func(d *prometheus.Desc, v float64) {
			ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, nameOf(r).String(), r.Kind)
		}
		if r.State != pb.ReplicaPromoted {
			gauge(m.failing, isSet(r.Problem))
		}
		if r.IntervalNs > 0 {
			gauge(m.lag, time.Duration(r.LagNs).Seconds())
			gauge(m.interval, time.Duration(r.IntervalNs).Seconds())
		}
	}
}
