package session

import (
	"sync"
	"time"
	"unicode/utf8"

	"strake/proto/pb"
)

// Bounds of one report.
const (
	maxStalledJobs = 256
	maxJobBytes    = 128 // no reservation has a longer name
)

// stalls holds the stall time that the next renewal of the session will report. A report that
// fails is lost.
type stalls struct {
	mu    sync.Mutex
	byJob map[string]time.Duration // guarded by mu
}

// ReportStall adds to the time that a job has waited for data. It never blocks.
func (s *Session) ReportStall(job string, d time.Duration) {
	if job == "" || len(job) > maxJobBytes || d <= 0 {
		return
	}
	t := &s.stalls
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byJob == nil {
		t.byJob = map[string]time.Duration{}
	}
	if len(t.byJob) < maxStalledJobs || t.byJob[job] > 0 {
		t.byJob[job] += d
	}
}

func (t *stalls) take() (list []*pb.JobStall) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for job, d := range t.byJob {
		if utf8.ValidString(job) { // or else the renewal could not be encoded
			list = append(list, &pb.JobStall{Job: job, StallNs: uint64(d)})
		}
	}
	clear(t.byJob)
	return list
}
