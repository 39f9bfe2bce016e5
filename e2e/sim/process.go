package sim

import "time"

// process is a running program: it has a clock, may stand still for a while, and
// dies. Its timers belong to one life.
type process struct {
	l        *loop
	at       node
	life     int
	up       bool
	standing time.Duration // until when it stands still
	skew     time.Duration // of its clock
	stopped  time.Duration // what its clock showed when it stopped last
	missed   time.Duration // by its clock, in all stops
}

// clock is the process's monotonic clock.
func (p *process) clock() time.Duration { return max(p.l.now+p.skew, p.stopped) }

// stopClock makes the clock, and the timers with it, stand for a while.
func (p *process) stopClock(d time.Duration) {
	if p.stopped = p.clock(); p.behind() == 0 {
		p.skew, p.missed = p.skew-d, p.missed+d
	}
}

// behind is for how long the clock will still stand.
func (p *process) behind() time.Duration { return p.clock() - p.l.now - p.skew }

// do runs f now, or when the process moves again, unless it dies before.
func (p *process) do(f func()) {
	life := p.life
	if wait := p.standing - p.l.now; wait > 0 {
		p.l.after(wait, func() {
			if p.life == life {
				p.do(f)
			}
		})
		return
	}
	f()
}

// after runs f later, unless the process dies before.
func (p *process) after(d time.Duration, f func()) {
	p.wait(d+p.behind(), f)
}

// wait runs f after a time and all stops of the clock that begin in it.
func (p *process) wait(d time.Duration, f func()) {
	life, missed := p.life, p.missed
	p.l.after(d, func() {
		switch {
		case p.life != life || !p.up:
		case p.missed > missed:
			p.wait(p.missed-missed, f)
		default:
			p.do(f)
		}
	})
}

// pause makes the process stand still.
func (p *process) pause(d time.Duration) { p.standing = max(p.standing, p.l.now+d) }

// end ends this life.
func (p *process) end() {
	p.life++
	p.up, p.standing = false, 0
}
