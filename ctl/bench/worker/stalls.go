package worker

import (
	"os"
	"path/filepath"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// sleepInterval and syncInterval are the periods of the two loops of Stalls.
	sleepInterval = time.Millisecond
	syncInterval  = 20 * time.Millisecond
	// stallThreshold is the longest delay of either loop that does not count as a stall.
	stallThreshold = 5 * time.Millisecond
)

// Span is an interval on the machine's clock, which all workers share.
type Span struct{ From, To time.Time }

func (s Span) Length() time.Duration { return s.To.Sub(s.From) }

// overlap returns the length of the intersection of s and o.
func (s Span) overlap(o Span) time.Duration {
	if o.From.After(s.From) {
		s.From = o.From
	}
	if o.To.Before(s.To) {
		s.To = o.To
	}
	return max(0, s.Length())
}

// Stalls records when the machine itself stalled during a fault. It runs two probe loops: one sleeps briefly,
// and the other writes and syncs a block. Time that clients spend waiting during such a stall says nothing
// about strake.
type Stalls struct {
	file   *os.File
	end    chan struct{}
	loops  sync.WaitGroup
	sleeps []Span // stalls of the sleep loop, which owns the field until it ends
	disk   []Span // stalls of the sync loop, likewise
	err    error  // error of the sync loop
}

// WatchStalls starts both loops. dir must be on the servers' disk. The caller must call Stop.
func WatchStalls(dir string) (*Stalls, error) {
	f, err := os.Create(filepath.Join(dir, "stalls"))
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "watch the disk")
	}
	s := &Stalls{file: f, end: make(chan struct{})}
	s.loops.Go(func() {
		_ = s.each(sleepInterval, func(due time.Time) error { s.sleeps = appendStall(s.sleeps, due); return nil })
	})
	s.loops.Go(func() {
		block := make([]byte, layout.BlockSize)
		s.err = s.each(syncInterval, func(time.Time) error {
			from := time.Now()
			_, err := f.WriteAt(block, 0)
			if err == nil {
				err = f.Sync()
			}
			s.disk = appendStall(s.disk, from)
			return err
		})
	})
	return s, nil
}

// appendStall appends the interval from since to now, if it is longer than stallThreshold.
func appendStall(list []Span, since time.Time) []Span {
	if now := time.Now(); now.Sub(since) > stallThreshold {
		return append(list, Span{since, now})
	}
	return list
}

// each calls do repeatedly, with a pause before each call. It passes the time at which the pause should have ended.
func (s *Stalls) each(pause time.Duration, do func(due time.Time) error) error {
	for {
		due := time.Now().Add(pause)
		select {
		case <-s.end:
			return nil
		case <-time.After(pause):
		}
		if err := do(due); err != nil {
			return errs.As(err, errs.Unavailable, "watch the disk")
		}
	}
}

// Stop ends the loops. Within may be called only after Stop.
func (s *Stalls) Stop() error {
	close(s.end)
	s.loops.Wait()
	if err := s.file.Close(); s.err == nil && err != nil {
		return errs.As(err, errs.Unavailable, "watch the disk")
	}
	return s.err
}

// Within returns for how much of t the machine was stalled. If disk is set, disk stalls count too.
func (s *Stalls) Within(t Span, disk bool) time.Duration {
	sum := func(list []Span) (sum time.Duration) {
		for _, one := range list {
			sum += t.overlap(one)
		}
		return sum
	}
	stalled := sum(s.sleeps)
	if disk {
		stalled = max(stalled, sum(s.disk))
	}
	return stalled
}
