package disk

import (
	"time"

	"strake/internal/qos"
)

const (
	// window is how long work is observed for one correction. It outlasts bursts.
	window = 5 * time.Second
	// The disk was saturated in a window if requests waited for it in this part of the samples.
	saturatedPart = 0.8
	// lowest is the least part of its calibration that an estimate falls to.
	lowest = 1.0 / 8
	// recovery is the part of the way back to the calibration that a lowered estimate goes in a quiet window.
	recovery = 1.0 / 64
)

// Estimate is a calibration that observed work corrects. A rate that the disk has sustained raises it: the
// calibration was short, or disturbed. A saturated disk that does less lowers it: its write cache is full, or it is
// being throttled. An Estimate is not safe for concurrent use.
type Estimate struct {
	calibrated, current Work

	began              time.Time // of the window
	totals             Work      // then
	samples, saturated float64
}

// NewEstimate starts from a calibration.
func NewEstimate(calibrated Work) *Estimate {
	return &Estimate{calibrated: calibrated, current: calibrated}
}

// Rate returns what admission may count on: the slower of reads and writes.
func (e *Estimate) Rate() qos.Rate { return e.current.slower() }

// Corrected reports whether Rate differs noticeably from the calibration.
func (e *Estimate) Corrected() bool { return !e.Rate().Near(e.calibrated.slower()) }

func (w Work) slower() qos.Rate {
	return qos.Rate{Bytes: int64(min(w[ReadBytes], w[WriteBytes])), Ops: int64(min(w[ReadOps], w[WriteOps]))}
}

// Observe takes a sample: the disk's totals, and whether requests wait for it.
func (e *Estimate) Observe(now time.Time, totals Work, saturated bool) {
	e.samples++
	if saturated {
		e.saturated++
	}
	elapsed := now.Sub(e.began)
	if elapsed < window {
		return
	}
	if e.totals != (Work{}) && totals != (Work{}) {
		var rates Work
		for i := range rates {
			rates[i] = max(0, totals[i]-e.totals[i]) / elapsed.Seconds()
		}
		e.correct(rates, e.saturated >= saturatedPart*e.samples)
	}
	e.began, e.totals, e.samples, e.saturated = now, totals, 0, 0
}

func (e *Estimate) correct(rates Work, saturated bool) {
	var parts Work // of the disk's time, by the current estimate
	busy := 0.0
	for i, rate := range rates {
		e.current[i] = max(e.current[i], rate, 1)
		parts[i] = rate / e.current[i]
		busy += parts[i]
	}
	for i, calibrated := range e.calibrated {
		switch {
		case !saturated:
			e.current[i] += max(0, calibrated-e.current[i]) * recovery
		case busy > 0 && busy < 1: // half of the error, and mostly in the figure that explains the most
			e.current[i] = max(e.current[i]*(1-(1-busy)/2*parts[i]/busy), calibrated*lowest)
		}
	}
}
