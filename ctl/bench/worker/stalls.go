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
	// napEvery and storeEvery are the periods of the two loops of stalls.
	napEvery   = time.Millisecond
	storeEvery = 20 * time.Millisecond
	// noStall is what either may take longer than it should.
	noStall = 5 * time.Millisecond
)

// Span is a time by the machine's clock, which all workers share.
type Span struct{ From, To time.Time }

func (s Span) Length() time.Duration { return s.To.Sub(s.From) }

// shared is how long both last together.
func (s Span) shared(o Span) time.Duration {
	if o.From.After(s.From) {
		s.From = o.From
	}
	if o.To.Before(s.To) {
		s.To = o.To
	}
	return max(0, s.Length())
}

// Stalls notes when the machine itself stood still, as two bare loops feel it beside
// a fault: one sleeps a moment, the other makes a block durable. What clients waited
// for meanwhile tells nothing of strake.
type Stalls struct {
	file  *os.File
	end   chan struct{}
	loops sync.WaitGroup
	naps  []Span // of the one loop until it ended
	disk  []Span // of the other
	err   error  // of the other
}

// WatchStalls starts both loops; dir is on the servers' disk. End them.
func WatchStalls(dir string) (*Stalls, error) {
	f, err := os.Create(filepath.Join(dir, "stalls"))
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "watch the disk")
	}
	s := &Stalls{file: f, end: make(chan struct{})}
	s.loops.Go(func() {
		_ = s.each(napEvery, func(due time.Time) error { s.naps = late(s.naps, due); return nil })
	})
	s.loops.Go(func() {
		block := make([]byte, layout.BlockSize)
		s.err = s.each(storeEvery, func(time.Time) error {
			from := time.Now()
			_, err := f.WriteAt(block, 0)
			if err == nil {
				err = f.Sync()
			}
			s.disk = late(s.disk, from)
			return err
		})
	})
	return s, nil
}

// late adds the time since then to a list, if that is long.
func late(list []Span, since time.Time) []Span {
	if now := time.Now(); now.Sub(since) > noStall {
		return append(list, Span{since, now})
	}
	return list
}

// each calls do again and again with a pause between, and tells it when the pause was
// to end.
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

// Stop ends the loops. Then within may be asked.
func (s *Stalls) Stop() error {
	close(s.end)
	s.loops.Wait()
	if err := s.file.Close(); s.err == nil && err != nil {
		return errs.As(err, errs.Unavailable, "watch the disk")
	}
	return s.err
}

// Within returns how much of a time the machine stood still; with disk, its disk
// counts too.
func (s *Stalls) Within(t Span, disk bool) time.Duration {
	sum := func(list []Span) (sum time.Duration) {
		for _, one := range list {
			sum += t.shared(one)
		}
		return sum
	}
	most := sum(s.naps)
	if disk {
		most = max(most, sum(s.disk))
	}
	return most
}
