package calibrate

import (
	"time"

	"strake/internal/qos"
)

const (
	// window is how long work is observed for one correction. It outlasts bursts.
	window = 5 * time.Second
	// The disk was saturated in a window if requests waited for it in this fraction of the samples.
	saturatedPart = 0.8
	// lowest is the lower bound of an estimate, as a fraction of its calibration.
	lowest = 1.0 / 8
	// recovery is the fraction of the gap to the calibration that a lowered estimate regains in an unsaturated
	// window.
	recovery = 1.0 / 64
)

// Estimate is a calibration that is corrected by observed work. It rises if the disk sustains a higher rate, which
// means that the calibration was too short or was disturbed. It falls if the disk is saturated at a lower rate,
// which means that its write cache is full or that it is being throttled. An Estimate is not safe for concurrent
// use.
type Estimate struct {
	calibrated, current Work

	began              time.Time // the start of the window
	totals             Work      // the totals at that time
	samples, saturated float64
}

// NewEstimate starts from a calibration.
func NewEstimate(calibrated Work) *Estimate {
	return &Estimate{calibrated: calibrated, current: calibrated}
}

// Rate returns the capacity that admission control may assume, which is the lower of the read and write rates.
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
	var parts Work // fractions of the disk's time, by the current estimate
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
		case busy > 0 && busy < 1: // correct half of the error, mostly in the rate that uses the most time
			e.current[i] = max(e.current[i]*(1-(1-busy)/2*parts[i]/busy), calibrated*lowest)
		}
	}
}
