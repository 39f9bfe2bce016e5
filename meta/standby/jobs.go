package standby

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// revisitInterval is how often a job runs although nothing has changed. Such a run removes the replica's
// old snapshots (steps) that were still being read during the previous run.
const revisitInterval = time.Hour

// Job is work for a chunk server. A standby has one job that lists its store, and one job for each name
// that it finds there.
type Job struct {
	Key   string
	Lists bool
	// Input changes when the job should run again.
	Input string

	standby  standby
	name     layout.VolumeName
	offer    offer // from the listing at listedAt
	listedAt time.Time
}

// Standby returns the settings of the job's standby.
func (j Job) Standby() *pb.Standby { return j.standby.message() }

// offer is what a listing of the store found for one name.
type offer struct {
	fingerprint uint64
	newest      string // the archive that was written last, after the @; "" if the job did not report it
}

// scan is what the last listing of a store has found.
type scan struct {
	setting uint64 // the standby's Setting at the time of the listing
	at      time.Time
	offers  map[layout.VolumeName]offer
	err     error
}

// outcome is what the jobs for a name have achieved.
type outcome struct {
	// upToDate is when a listing last showed that the cell had copied everything, or else when this term
	// first saw the name.
	upToDate time.Time

	// These fields describe the last job that ended. input is empty if no job has ended yet.
	input   string
	setting uint64
	err     error

	// report is the last report that a job sent, without its cache. It covers the archives up to examined.
	report   *pb.BacklogReport
	examined offer
	cache    []byte
}

// running is a job that has a token.
type running struct {
	Job
	// calls is held for reading during each call that changes something, and guards isRevoked.
	calls     sync.RWMutex
	isRevoked bool
}

func (s *Service) now() time.Time { return s.store.Runtime.Now() }

// Jobs returns the work that the standbys want.
func (s *Service) Jobs(view *state.View) (jobs []Job) {
	list, now := standbysOf(view), s.now()
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.scans, func(key string, _ scan) bool {
		return !slices.ContainsFunc(list, func(sb standby) bool { return sb.key() == key })
	})
	for _, sb := range list {
		jobs = append(jobs, Job{Key: sb.key(), Lists: true, Input: fmt.Sprint(sb.Setting, now.Truncate(sb.Every).UnixNano()), standby: sb})
	}
	wanted := map[layout.VolumeName]bool{}
	for _, n := range s.names(view, list) {
		sb, _ := list.governing(n)
		found := s.scans[sb.key()]
		job := Job{Key: keyOf(n.Tenant, n.Volume), standby: sb, name: n, offer: found.offers[n], listedAt: found.at}
		job.Input = fmt.Sprint(sb.Setting, job.offer.fingerprint, now.Truncate(revisitInterval).Unix(), view.Version(), localInput(view, job.Key))
		if o := s.outcomeOf(n); o.err == nil && o.input == job.Input && found.at.After(o.upToDate) {
			o.upToDate = found.at
		}
		wanted[n] = true
		if found.setting == sb.Setting {
			jobs = append(jobs, job)
		}
	}
	maps.DeleteFunc(s.outcomes, func(n layout.VolumeName, _ *outcome) bool { return !wanted[n] })
	return jobs
}

// localInput changes when something happens in this cell that a volume's job must react to. It counts the
// tags with digests, because a job identifies tags by their digests.
func localInput(view *state.View, key string) string {
	r, ok := find(view, key)
	if !ok || r.Phase != following {
		return ""
	}
	digested := 0
	for f := range r.snapshots(view) {
		if f.Digest != nil && len(f.Holds) == 0 {
			digested++
		}
	}
	return fmt.Sprint(" ", digested)
}

// outcomeOf adds an outcome if a name has none. The caller holds mu.
func (s *Service) outcomeOf(n layout.VolumeName) *outcome {
	if s.outcomes[n] == nil {
		s.outcomes[n] = &outcome{upToDate: s.now()}
	}
	return s.outcomes[n]
}

// names returns the names that a standby covers, and that are in its store or have a replica. The caller
// holds mu.
func (s *Service) names(view *state.View, list standbyList) []layout.VolumeName {
	if len(list) == 0 {
		return nil
	}
	found := map[layout.VolumeName]bool{}
	for key, listing := range s.scans {
		for n := range listing.offers {
			sb, covered := list.governing(n)
			found[n] = found[n] || covered && sb.key() == key
		}
	}
	for _, r := range all(view) {
		_, covered := list.governing(r.name())
		found[r.name()] = covered
	}
	maps.DeleteFunc(found, func(_ layout.VolumeName, isWanted bool) bool { return !isWanted })
	return slices.SortedFunc(maps.Keys(found), compareNames)
}

// Run gives a job a token for the duration of call, and records the job's outcome.
func (s *Service) Run(job Job, call func(token uint64) error) error {
	token, r := s.store.Runtime.Uint64()|1, &running{Job: job}
	s.mu.Lock()
	s.running[token] = r
	s.mu.Unlock()

	err := call(token)
	wasRevoked := r.revoke()
	if wasRevoked && err != nil {
		err = errs.As(err, errs.Canceled, "")
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.running, token)
	switch {
	case errs.KindOf(err) == errs.Canceled:
	case job.Lists:
		found := s.scans[job.Key]
		if found.setting != job.standby.Setting {
			found = scan{setting: job.standby.Setting}
		}
		found.err = err
		s.scans[job.Key] = found
	default:
		s.outcomeOf(job.name).end(job, err)
	}
	return err
}

func (o *outcome) end(job Job, err error) {
	o.input, o.setting, o.err = job.Input, job.standby.Setting, err
	if err != nil {
		return
	}
	// Nothing of the job's offer is left to copy, even if its last report was lost.
	o.report, o.examined = &pb.BacklogReport{Notices: o.report.GetNotices()}, job.offer
	if job.listedAt.After(o.upToDate) {
		o.upToDate = job.listedAt
	}
}

// revoke revokes the job's token, waiting until no call with the token is in progress. It reports whether
// the token was already revoked.
func (r *running) revoke() (was bool) {
	r.calls.Lock()
	defer r.calls.Unlock()
	was, r.isRevoked = r.isRevoked, true
	return was
}

// revoke revokes the tokens of the jobs whose names are selected.
func (s *Service) revoke(selects func(layout.VolumeName) bool) {
	s.mu.Lock()
	jobs := slices.Collect(maps.Values(s.running))
	s.mu.Unlock()
	for _, r := range jobs {
		if !r.Lists && selects(r.name) {
			r.revoke()
		}
	}
}

// asJob runs call on behalf of the job that holds token. It fails if the token is revoked or the standby
// was removed.
func (s *Service) asJob(ctx context.Context, token uint64, call func(*state.View, Job) error) error {
	ended := errs.New(errs.PermissionDenied, "", "the job of the standby has been ended")
	s.mu.Lock()
	r := s.running[token]
	s.mu.Unlock()
	if r == nil {
		return ended
	}
	r.calls.RLock()
	defer r.calls.RUnlock()
	view, err := s.store.Read(ctx)
	if err != nil {
		return err
	}
	if _, exists := standbys.Get(view, r.standby.key()); !exists || r.isRevoked {
		return ended
	}
	return call(view, r.Job)
}
