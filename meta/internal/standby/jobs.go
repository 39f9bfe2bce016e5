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
)

// Job is work for a chunk server. A standby has one that lists its store, and one for each name that it finds there.
type Job struct {
	Key   string
	Lists bool
	// Input changes when the job should run again.
	Input string

	standby standby
	name    layout.VolumeName
}

// scan is what the last listing of a store has found.
type scan struct {
	setting uint64 // of the standby
	at      time.Time
	offers  map[layout.VolumeName]uint64
	err     error
}

// outcome is what the jobs for a name have achieved.
type outcome struct {
	input    string // of the last one
	err      error
	upToDate time.Time // when a listing last showed that the cell has all there is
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
	if s.began.IsZero() {
		s.began = now
	}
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
		volume, hasVolume := find(view, keyOf(n.Tenant, n.Volume))
		job := Job{Key: keyOf(n.Tenant, n.Volume), standby: sb, name: n}
		job.Input = fmt.Sprint(sb.Setting, found.offers[n], hasVolume && volume.Phase == following)
		if o := s.outcomes[n]; o != nil && o.err == nil && o.input == job.Input {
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

// names returns those that a standby covers, and that are in its store or have a replica. The caller holds mu.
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

// Run gives a job a token for as long as call takes, and remembers how it has ended.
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
	case s.outcomes[job.name] == nil:
		s.outcomes[job.name] = &outcome{input: job.Input, err: err}
	default:
		s.outcomes[job.name].input, s.outcomes[job.name].err = job.Input, err
	}
	return err
}

// revoke returns when no call with the job's token is in progress, and reports whether the token was revoked before.
func (r *running) revoke() (was bool) {
	r.calls.Lock()
	defer r.calls.Unlock()
	was, r.isRevoked = r.isRevoked, true
	return was
}

// revoke ends the tokens of the jobs for some names.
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

// asJob runs a call of the job with a token, unless that job may no longer work.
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
