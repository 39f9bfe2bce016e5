package peers

import (
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/peers/lateness"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

// Health is a process's lateness.Estimator, and its budget for hedges. It is safe for concurrent use.
type Health struct {
	anySuspect atomic.Bool // lets most calls skip the lock

	mu        sync.Mutex // guards all below
	estimator *lateness.Estimator
	budget    hedgeBudget
	reads     readTimes
}

// NewHealth returns a Health without samples.
func NewHealth() *Health {
	return &Health{estimator: lateness.New(), budget: hedgeBudget{requests: newExtra * hedgeEvery},
		reads: readTimes{queues: map[layout.ServerID]time.Duration{}}}
}

// unlock updates anySuspect after a change to the estimator, and releases mu.
func (h *Health) unlock(now time.Time) {
	h.anySuspect.Store(h.estimator.AnySuspect(now))
	h.mu.Unlock()
}

// Verdict is Judge's result for an outstanding request.
type Verdict struct {
	// NotBefore is 0 if the request is late, and otherwise says when to ask again.
	NotBefore time.Duration
	// Waited is how long a late request has seen no progress, and Suspect whether its device is suspect.
	Waited  time.Duration
	Suspect bool
	// Fresh is set if this request has just made the device suspect.
	Fresh bool
	// Excused is set during the grace period for first replies, when a healthy device could take just as long.
	Excused bool
}

// Judge reports whether an outstanding request is late. A request that waits for its class's rate limit is not late.
// It does not block. The caller asks about a late request again about every lateness.MinLate.
func (s *Peers) Judge(r lateness.Request, tenant layout.TenantID, now time.Time) Verdict {
	h := s.Health
	h.mu.Lock()
	start, limit := h.estimator.Clock(r)
	limit = max(limit, h.estimator.Queued(r, start, now))
	h.mu.Unlock()
	left := limit - now.Sub(start)
	if left <= min(limit/2, pingWait) { // Ping early, so that the waits for the ping and for the request overlap.
		left = max(left, s.Throttled(Flow{Server: r.Server, Class: r.Class, Tenant: tenant}, now.Sub(start), now))
	}
	if left > 0 {
		return Verdict{NotBefore: left}
	}
	h.mu.Lock()
	defer h.unlock(now)
	was := h.estimator.Suspect(r.Device, now)
	inGracePeriod := h.estimator.Waiting(r, start, now)
	is := h.estimator.Suspect(r.Device, now)
	return Verdict{Waited: now.Sub(start), Suspect: is, Fresh: is && !was, Excused: inGracePeriod}
}

// Ended records the reply to a request, or its error.
func (s *Peers) Ended(r lateness.Request, reply frame.Reply, err error, now time.Time) {
	h := s.Health
	h.mu.Lock()
	defer h.unlock(now)
	// An abandoned append may find its shard sealed or deleted. It has still crossed the link.
	kind := errs.KindOf(err)
	arrived := r.Op == lateness.Append && (kind == errs.Sealed || kind == errs.NotHere || kind == errs.StaleGeneration)
	switch {
	case err != nil && !arrived:
		h.estimator.Failed(r)
	case reply.Throttled:
		h.estimator.Answered(r, lateness.Reply{Queued: now.Sub(r.SentAt)}, now)
	default:
		h.estimator.Answered(r, lateness.Reply{Queued: reply.Queue, AtDrive: reply.Service}, now)
		h.reads.add(r, &reply)
		// Only the server's own clock can distinguish a slow drive from a slow link, or from another slow
		// drive in the same server.
		if reply.Service >= lateness.MinLate && h.estimator.Relapsed(r, now) {
			s.reportSlow(r, reply.Service)
		}
	}
}

// reportSlow reports a device to the metadata service if a request's time at the drive alone
// made it late. The caller holds Health.mu.
func (s *Peers) reportSlow(r lateness.Request, atDrive time.Duration) {
	if start, limit := s.Health.estimator.Clock(r); atDrive >= limit {
		baseline, _ := s.Health.estimator.Usual(r, start)
		s.Session.ReportDevice(&pb.DeviceReport{Device: uint64(r.Device), TookNs: uint64(atDrive), OthersNs: uint64(baseline)})
	}
}

// Expired is lateness.Estimator.Expired.
func (h *Health) Expired(r lateness.Request) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.estimator.Expired(r)
}

// Abandoned is lateness.Estimator.Abandoned.
func (s *Peers) Abandoned(r lateness.Request, now time.Time) {
	h := s.Health
	h.mu.Lock()
	defer h.unlock(now)
	h.estimator.Abandoned(r, now)
}

// SuspectServers is lateness.Estimator.SuspectServers.
func (s *Peers) SuspectServers(now time.Time) (unanswered, slow []layout.ServerID) {
	h := s.Health
	if !h.anySuspect.Load() {
		return nil, nil
	}
	h.mu.Lock()
	defer h.unlock(now)
	return h.estimator.SuspectServers(now)
}
