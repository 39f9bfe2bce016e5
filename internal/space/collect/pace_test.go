package collect

import (
	"testing"
	"time"
)

// A writer that always uses its limit must neither run out of room nor stay far below the
// collector, whatever its writes cost.
func TestThePaceKeepsTheRoomNearHalfTheHeadroom(t *testing.T) {
	const headroom, live, gain = 1 << 30, 128 << 20, 32 << 20
	for _, amplification := range []int64{1, 3, 6} {
		for _, took := range []time.Duration{100 * time.Millisecond, 2 * time.Second} {
			var p Pace
			p.Wrote(1, 1)
			room := int64(headroom * 3 / 4)
			for range 100 {
				payload := int64(float64(p.Limit(live, gain, room, headroom)) * took.Seconds())
				p.Wrote(payload, payload*amplification)
				p.Moved(live, took)
				if room += gain - payload*amplification; payload == 0 || room <= 0 {
					t.Fatalf("amplification %d, rounds of %v: %d bytes written, room for %d", amplification, took, payload, room)
				}
			}
			if room < headroom*2/5 || room > headroom*3/5 {
				t.Errorf("amplification %d, rounds of %v: room for %d MiB", amplification, took, room>>20)
			}
		}
	}
}
