package collect

import "time"

const (
	// Until a round has measured it, relocation is assumed to run at firstRate bytes per second.
	firstRate = 64 << 20
	// roundOverhead is the time that a round takes in addition to its relocations.
	roundOverhead = 50 * time.Millisecond
	// measurable is the minimum that a round must move for its rate to count, in bytes.
	measurable = 1 << 20
	// The limit never falls below minShare of what the collector frees, or below minLimit
	// bytes a second.
	minShare = 0.1
	minLimit = 1 << 20
)

// Pace computes how fast a volume may be written while its collector frees space. The zero value is ready.
//
// With half of the headroom free, writes may store as much as the collector frees. With more room they may store more,
// without bound as the shortage ends, and with less room they may store less. So the room settles near the middle even
// if the estimates are wrong.
type Pace struct {
	moved, seconds  float64 // decaying sums over recent rounds
	payload, stored float64 // decaying sums over recent writes
}

// Moved records the bytes that a round relocated, and its duration.
func (p *Pace) Moved(bytes int64, took time.Duration) {
	if bytes >= measurable {
		p.moved, p.seconds = p.moved/2+float64(bytes), p.seconds/2+max(took-roundOverhead, took/2).Seconds()
	}
}

// Wrote records the payload bytes of some writes, and the space that they took.
func (p *Pace) Wrote(payload, stored int64) {
	if payload > 0 {
		p.payload, p.stored = p.payload/2+float64(payload), p.stored/2+float64(stored)
	}
}

// Limit returns the payload bytes per second that may be written during a round which moves
// live bytes and frees gain. 0 means no limit.
func (p *Pace) Limit(live, gain, room, headroom int64) int64 {
	if room >= headroom || p.stored == 0 {
		return 0
	}
	rate := float64(firstRate)
	if p.seconds > 0 {
		rate = p.moved / p.seconds
	}
	freed := float64(gain) / (roundOverhead.Seconds() + float64(live)/rate)
	share := max(float64(room)/float64(headroom-room), minShare)
	return int64(min(max(freed*share*p.payload/p.stored, minLimit), 1<<50))
}
