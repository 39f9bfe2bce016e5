package des

import (
	"slices"
	"testing"
	"time"
)

func TestTheSeedAloneOrdersSimultaneousEvents(t *testing.T) {
	order := func(seed uint64) (list []int) {
		l := NewLoop(seed)
		for i := range 20 {
			l.After(time.Duration(i/10), func() { list = append(list, i) })
		}
		l.Run(time.Second, func() bool { return false })
		return list
	}
	one := order(1)
	if !slices.Equal(one, order(1)) || slices.Equal(one, order(2)) || len(one) != 20 || slices.Max(one[:10]) != 9 {
		t.Errorf("seed 1 gives %v and %v, seed 2 gives %v", one, order(1), order(2))
	}
}

func TestATimerWaitsForAStoppedClockAndDiesWithItsProcess(t *testing.T) {
	l := NewLoop(1)
	p := &Process{Loop: l, Up: true}
	var fired []time.Duration
	p.After(time.Second, func() { fired = append(fired, l.Now); p.End() })
	p.After(2*time.Second, func() { fired = append(fired, l.Now) })
	p.StopClock(5 * time.Second)
	l.Run(time.Minute, func() bool { return false })
	if !slices.Equal(fired, []time.Duration{6 * time.Second}) {
		t.Errorf("timers fired at %v, want one at 6s", fired)
	}
}
