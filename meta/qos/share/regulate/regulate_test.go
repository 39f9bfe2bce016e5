package regulate

import "testing"

// load keeps some of 1,000 devices busy. A new fraction reaches it half a step late.
type load struct {
	Regulator
	applied float64
}

// run returns the mean rate, as a part of the limit. wanted is the rate without a limit.
func (l *load) run(steps int, width, wanted float64) (mean float64) {
	const devices = 1000
	for range steps {
		next := max(l.Fraction, 0.5/devices)
		allowed := width * (l.applied + next) / 2
		total := min(allowed, wanted)
		l.applied, mean = next, mean+total/float64(steps)
		l.Step(Usage{Total: total, Busiest: total / max(width, 4), Throttled: allowed < wanted}, 1, devices)
	}
	return mean
}

func want(t *testing.T, what string, got, least, most float64) {
	t.Helper()
	if got < least || got > most {
		t.Errorf("%s: %.3f of the limit, want %g to %g", what, got, least, most)
	}
}

func TestALoadOfAnyWidthGetsItsLimit(t *testing.T) {
	for _, width := range []float64{2, 4, 50, 1000} {
		var l load
		l.run(3, width, 10)
		want(t, "at first", l.run(10, width, 10), 0.9, 1.05)
		want(t, "later", l.run(10, width, 10), 0.99, 1.01)
	}
}

func TestALoadThatSpreadsRepaysItsExcess(t *testing.T) {
	var l load
	l.run(20, 4, 10)
	want(t, "over a minute", l.run(60, 1000, 10), 0.95, 1.02)
	want(t, "afterwards", l.run(10, 1000, 10), 0.95, 1.02)
}

func TestALightLoadSavesNothingUp(t *testing.T) {
	var l load
	l.run(10, 4, 10)
	want(t, "the light load", l.run(100, 4, 0.5), 0.49, 0.51)
	want(t, "a heavy one after it", l.run(10, 4, 10), 0.9, 1.05)
	if l.run(idleSteps, 4, 0); !l.Idle() {
		t.Error("a load that has stopped is not idle")
	}
}
