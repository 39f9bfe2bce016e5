package mclock

import (
	"slices"
	"sort"
	"time"
)

// dmClock is the policy from section 3.2 of the paper. Each device knows the cell-wide rate. With each request, a
// client reports how many of its requests other devices have served since its last request to this one, plus one.
// delta counts all of them, and rho counts those served by reservation. On arrival:
//
//	R = max(R + rho/reservation, now)
//	L = max(L + delta/limit, now)
//
// Against a rival of overwhelming weight, a job is served exactly when R is due, so rho equals delta. Alone under
// a limit, it is served when L is due. One tag therefore models both cases.
//
// The paper's guarantees are per client, whereas strake's are per tenant. So either the tenant's clients share one
// tag at each device, or each has its own tag and an equal share of the rate.
type dmClock struct {
	each      time.Duration     // how long a quantum takes at a tag's rate
	tags      [][]time.Duration // indexed by client (or 0 if they share a tag), then by device
	elsewhere [][]int           // delta minus one, by client and device
	queues    [][]tagged        // by device, in the order of tags
}

type tagged struct {
	*read
	due time.Duration
}

func newDMClock(j job, tags int) *dmClock {
	d := &dmClock{each: perSecond(MaxQuantum, j.rate/int64(tags)), queues: make([][]tagged, j.devices)}
	for range tags {
		d.tags = append(d.tags, make([]time.Duration, j.devices))
	}
	for range j.clients {
		d.elsewhere = append(d.elsewhere, make([]int, j.devices))
	}
	return d
}

func (d *dmClock) send(now time.Duration, r *read) {
	delta := 1 + d.elsewhere[r.client][r.device]
	d.elsewhere[r.client][r.device] = 0
	tag, q := &d.tags[r.client%len(d.tags)][r.device], d.queues[r.device]
	*tag = max(*tag+time.Duration(delta)*d.each, now)
	at := sort.Search(len(q), func(i int) bool { return q[i].due > *tag })
	d.queues[r.device] = slices.Insert(q, at, tagged{r, *tag})
}

func (d *dmClock) serve(now time.Duration) (served []*read) {
	for device, q := range d.queues {
		if len(q) == 0 || q[0].due > now {
			continue
		}
		served, d.queues[device] = append(served, q[0].read), q[1:]
		for other := range d.queues {
			if other != device {
				d.elsewhere[q[0].client][other]++
			}
		}
	}
	return served
}
