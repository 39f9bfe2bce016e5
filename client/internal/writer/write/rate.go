package write

import (
	"time"

	"strake/internal/layout"
)

const (
	rateSlot  = time.Second
	rateSlots = 60
	// recentSlots is the window of the short-term rate.
	recentSlots = 10
)

// rate tracks the bytes of shard length used in the last minute, in one-second slots.
type rate struct {
	slots [rateSlots]layout.ShardOffset
	at    int64 // number of the slot being filled
	sum   layout.ShardOffset
	begun int64 // number of the first slot with something in it
	any   bool
}

func (r *rate) add(now time.Duration, n layout.ShardOffset) {
	r.rotate(now)
	if !r.any {
		r.begun, r.any = r.at, true
	}
	r.slots[r.at%rateSlots] += n
	r.sum += n
}

// tenSeconds estimates the shard length that the next ten seconds will use. It takes the rate of the last ten
// seconds or the last minute, whichever is higher. Time before the first write is not counted.
func (r *rate) tenSeconds(now time.Duration) layout.ShardOffset {
	r.rotate(now)
	if !r.any {
		return 0
	}
	age := r.at - r.begun + 1
	var recent layout.ShardOffset
	for i := range min(age, recentSlots) {
		recent += r.slots[(r.at-i)%rateSlots]
	}
	return max(per(recent, min(age, recentSlots)), per(r.sum, min(age, rateSlots)))
}

// per scales n, which was used over the given number of slots, to ten seconds.
func per(n layout.ShardOffset, slots int64) layout.ShardOffset {
	return n * recentSlots / layout.ShardOffset(slots)
}

func (r *rate) rotate(now time.Duration) {
	at := int64(now / rateSlot)
	for i := 0; r.at < at && i < rateSlots; i++ {
		r.at++
		r.sum -= r.slots[r.at%rateSlots]
		r.slots[r.at%rateSlots] = 0
	}
	r.at = max(r.at, at)
	if r.sum == 0 {
		r.any = false // after an idle minute, the estimate starts over
	}
}
