package worker

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/network"
)

// schedule assigns start times to a workload's operations. In an open loop, operations start
// at a fixed rate. In a closed loop, each starts when the previous one has completed. A schedule is safe for
// concurrent use.
type schedule struct {
	begin, end time.Time
	rate       float64      // operations per second; 0 means a closed loop
	minOps     int64        // operations that a closed loop starts even if the time is up
	next       atomic.Int64 // the number of the next operation
}

// newSchedule returns a schedule that starts at begin. A closed loop runs at least minOps operations, and
// always at least one: a case without operations has no metrics, and opening a volume may take longer than
// the whole run.
func newSchedule(begin time.Time, seconds, rate float64, minOps int) *schedule {
	return &schedule{begin: begin, end: begin.Add(time.Duration(seconds * float64(time.Second))), rate: rate, minOps: max(1, int64(minOps))}
}

// each runs operations one at a time until the time is up. In an open loop, latency is measured from the
// scheduled start, and an operation that has not started by the end counts as missed. The latencies therefore
// show how long a user would have waited.
func (s *schedule) each(ctx context.Context, r *recorder, operate func(ctx context.Context, due time.Time) error) error {
	for {
		due, ok := s.take()
		if !ok {
			return nil
		}
		if s.rate > 0 && !time.Now().Before(s.end) {
			r.addMissed(due)
			continue
		}
		if err := operate(ctx, due); err != nil {
			return err
		}
	}
}

// take waits until the next operation is due and returns its start time, which is zero in a closed loop. If
// the slot had to sleep, the start time is when it woke up, so that the timer's lateness does not count as
// latency. ok is false if no operation is left.
func (s *schedule) take() (due time.Time, ok bool) {
	if s.rate == 0 {
		return time.Time{}, s.next.Add(1) <= s.minOps || time.Now().Before(s.end)
	}
	n := s.next.Add(1) - 1
	due = s.begin.Add(time.Duration(float64(n) / s.rate * float64(time.Second)))
	if !due.Before(s.end) {
		return due, false
	}
	if early := time.Until(due); early > 0 {
		time.Sleep(early)
		due = time.Now()
	}
	return due, true
}

// orNow returns due, or the current time if due is zero.
func orNow(due time.Time) time.Time {
	if due.IsZero() {
		return time.Now()
	}
	return due
}

// echo is the client side of a raw TCP exchange at a fixed rate, with one request in flight. It serves as a
// victim that uses no disk and none of strake's code.
func echo(ctx context.Context, req Request) (*Measurement, error) {
	conn, err := network.Policy{}.Dial(ctx, req.Address)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "connect for an echo")
	}
	defer conn.Close()
	out, in := make([]byte, req.Ceiling.toPeer()), make([]byte, req.Ceiling.fromPeer())
	r := NewRecorder(req.Seconds)
	r.Start()
	err = newSchedule(r.begin, req.Seconds, req.Rate, 0).each(ctx, r, func(_ context.Context, due time.Time) error {
		began := orNow(due)
		if _, err := conn.Write(out); err != nil {
			return err
		}
		if _, err := io.ReadFull(conn, in); err != nil {
			return err
		}
		r.Add(began, len(in))
		return nil
	})
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "exchange messages for an echo")
	}
	t, err := r.Measurement()
	return &t, err
}
