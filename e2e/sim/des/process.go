package des

import "time"

// Process is a running program. It has a clock, may be paused, and dies. Its timers belong
// to one incarnation.
type Process struct {
	Loop        *Loop
	Node        Node
	Incarnation int
	Up          bool
	PausedUntil time.Duration // when its pause ends
	Skew        time.Duration // the offset of its clock from virtual time
	stopped     time.Duration // its clock's reading at the last stop
	missed      time.Duration // total time that its clock has lost in stops
}

// Now returns the process's monotonic clock.
func (p *Process) Now() time.Duration { return max(p.Loop.Now+p.Skew, p.stopped) }

// Elapsed returns the clock that measures leases. Leases assume that this clock neither stops nor jumps.
func (p *Process) Elapsed() time.Duration { return p.Loop.Now }

// StopClock stops the clock and the timers for d, as a suspension of the machine does.
func (p *Process) StopClock(d time.Duration) {
	p.stopped = p.Now()
	if p.behind() == 0 {
		p.Skew, p.missed = p.Skew-d, p.missed+d
	}
}

// behind returns for how long the clock will stay stopped.
func (p *Process) behind() time.Duration { return p.Now() - p.Loop.Now - p.Skew }

// Do runs f now, or at the end of a pause, unless the process dies first.
func (p *Process) Do(f func()) {
	incarnation := p.Incarnation
	if wait := p.PausedUntil - p.Loop.Now; wait > 0 {
		p.Loop.After(wait, func() {
			if p.Incarnation == incarnation {
				p.Do(f)
			}
		})
		return
	}
	f()
}

// After runs f after d on the process's clock, unless the process dies first.
func (p *Process) After(d time.Duration, f func()) {
	p.wait(d+p.behind(), f)
}

// wait runs f after d, extended by every stop of the clock that begins during the wait.
func (p *Process) wait(d time.Duration, f func()) {
	incarnation, missed := p.Incarnation, p.missed
	p.Loop.After(d, func() {
		switch {
		case p.Incarnation != incarnation || !p.Up:
		case p.missed > missed:
			p.wait(p.missed-missed, f)
		default:
			p.Do(f)
		}
	})
}

// Pause suspends the process for d.
func (p *Process) Pause(d time.Duration) { p.PausedUntil = max(p.PausedUntil, p.Loop.Now+d) }

// End ends the current incarnation.
func (p *Process) End() {
	p.Incarnation++
	p.Up, p.PausedUntil = false, 0
}

// Draw returns a random number.
func (p *Process) Draw() uint64 { return p.Loop.Rand.Uint64() }
