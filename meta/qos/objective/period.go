package objective

import (
	"maps"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// period is the time in which this leader has counted a class's calls against one objective.
type period struct {
	objective *pb.Objective
	began     time.Time
}

// ClassesChanged drops the counts of the objectives that have changed. Call it after each change of a
// class, because a later view does not show a change that was undone.
func (l *Ledger) ClassesChanged(now time.Time, view *state.View) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.follow(now, view)
}

// follow begins a period for each new objective, and drops the windows of the periods that have ended. The caller holds l.mu.
func (l *Ledger) follow(now time.Time, view *state.View) {
	if l.periods != nil && view.QoSChanged() <= l.version {
		return
	}
	periods := map[layout.Class]period{}
	for _, o := range Objectives(view) {
		class := layout.Class(o.Class)
		if l.isCurrent(o) {
			periods[class] = l.periods[class]
		} else {
			periods[class] = period{o, now}
		}
	}
	if !maps.Equal(periods, l.periods) {
		maps.DeleteFunc(l.windows, func(f flow, _ *window) bool { return periods[f.class] != l.periods[f.class] })
	}
	l.version, l.periods = view.QoSChanged(), periods
}

// isCurrent reports whether o is the objective of its class's period. The caller holds l.mu.
func (l *Ledger) isCurrent(o *pb.Objective) bool {
	p, exists := l.periods[layout.Class(o.GetClass())]
	return exists && p.objective.P99Ns == o.GetP99Ns() && p.objective.Bytes == o.GetBytes()
}

// shortestPeriod returns the duration that the counts of every objective cover. The caller holds l.mu.
func (l *Ledger) shortestPeriod(now time.Time) time.Duration {
	shortest := longMinutes * time.Minute
	for _, p := range l.periods {
		shortest = min(shortest, now.Sub(p.began))
	}
	return max(shortest, 0)
}
