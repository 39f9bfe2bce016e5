package agent

import (
	"cmp"
	"context"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	wire "strake/proto/agent"
)

const (
	// maxJobs bounds the values of the job label.
	maxJobs    = 256
	maxJobName = 64 // bytes
	// jobRetention is the minimum time for which the counters of a finished job stay exported.
	jobRetention = 10 * time.Minute
	// maxStallReport bounds one report, so that a wrong unit cannot overflow the counter.
	maxStallReport = 24 * time.Hour

	unnamedJob  = "unnamed"
	overflowJob = "other"
)

// job holds the counters of all connections that gave the same job name.
type job struct {
	stalled, readWait       atomic.Int64 // nanoseconds
	readBytes, writtenBytes atomic.Uint64
	requests, failures      atomic.Uint64

	sessions int       // guarded by jobs.mu
	left     time.Time // guarded by jobs.mu: when a session last ended
}

// count records a finished request.
func (j *job) count(r *request, took time.Duration, err error) {
	j.requests.Add(1)
	read := r.Op == wire.OpRead || r.Op == wire.OpReadSamples
	if read {
		j.readWait.Add(int64(took))
	}
	switch {
	case err != nil:
		j.failures.Add(1)
	case read:
		j.readBytes.Add(r.value)
	case r.Op == wire.OpWrite:
		j.writtenBytes.Add(r.value)
	}
}

// jobs is the table of jobs. When it is full, a new job replaces those that finished more
// than jobRetention ago, or else is counted as overflowJob.
type jobs struct {
	mu     sync.Mutex
	byName map[string]*job // guarded by mu
}

// join returns the job's counters for a new session. The session must call leave when it ends.
func (t *jobs) join(name string) *job {
	name = cmp.Or(strings.ToValidUTF8(name[:min(len(name), maxJobName)], ""), unnamedJob)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byName == nil {
		t.byName = map[string]*job{}
	}
	if t.byName[name] == nil && len(t.byName) >= maxJobs {
		maps.DeleteFunc(t.byName, func(_ string, j *job) bool { return j.sessions == 0 && time.Since(j.left) > jobRetention })
		if len(t.byName) >= maxJobs {
			name = overflowJob
		}
	}
	if t.byName[name] == nil {
		t.byName[name] = &job{}
	}
	t.byName[name].sessions++
	return t.byName[name]
}

func (t *jobs) leave(j *job) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j.sessions--
	j.left = time.Now()
}

func (t *jobs) all() map[string]*job {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.byName)
}

func reportStall(_ context.Context, c *session, p struct{ Seconds float64 }) (none, error) {
	if p.Seconds < 0 || p.Seconds > maxStallReport.Seconds() {
		return none{}, errs.New(errs.InvalidArgument, "report a stall", "%g seconds is not between 0 and %g", p.Seconds, maxStallReport.Seconds())
	}
	c.stalled(time.Duration(p.Seconds * float64(time.Second)))
	return none{}, nil
}

// stalled adds to the job's stall time, in the agent's metrics and in the cell.
func (c *session) stalled(d time.Duration) {
	c.job.stalled.Add(int64(d))
	c.cell.ReportStall(d)
}
