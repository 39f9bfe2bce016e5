package mclock

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/internal/qos"
)

const (
	// step is how long a device in a cell takes to serve a quantum, which makes 62.5 MiB a second.
	step = 4 * ms
	// heartbeat is how often a server reports to the leader by default.
	heartbeat = 500 * ms
	// window is the period over which reservations and limits are checked.
	window = 10 * time.Second
)

// job describes one tenant's random reads in a closed loop, and its reservation or limit.
type job struct {
	devices, hot   int // the hot devices get 90 % of the reads; if hot is 0, the load is uniform
	clients, depth int // depth is the number of reads in flight, over all clients
	idle           int // the number of idle clients
	quanta         int // the number of quanta per read, which are dispatched one after the other

	rate     int64 // bytes a second in the whole cell
	reserved bool  // rate is a reservation that competes with a greedy rival; otherwise it is a limit, with no rival
}

// read is one read of a job.
type read struct{ client, device, left int }

// policy enforces a reservation or limit across all devices of a cell.
type policy interface {
	// send queues a read's next quantum.
	send(now time.Duration, r *read)
	// serve runs each device for a step and returns the reads that were served.
	serve(now time.Duration) []*read
}

// cell runs a job under a policy in virtual time.
type cell struct {
	job
	policy policy
	rnd    *rand.Rand
	now    time.Duration
	first  int // the index of the first hot device
}

// newCell returns a cell that has warmed up for one window.
func newCell(j job, by policy) *cell {
	c := &cell{job: j, policy: by, rnd: rand.New(rand.NewPCG(1, 1))}
	for i := range j.depth {
		c.next(&read{client: i % (j.clients - j.idle)})
	}
	c.run(window)
	return c
}

// run advances the simulation by a duration and returns the fraction of its rate that the job received.
func (c *cell) run(duration time.Duration) float64 {
	got := 0.0
	for range duration / step {
		served := c.policy.serve(c.now)
		c.now += step
		for _, r := range served {
			got += MaxQuantum
			c.next(r)
		}
	}
	return got / duration.Seconds() / float64(c.rate)
}

// next sends a read's next quantum, or the first of a new read.
func (c *cell) next(r *read) {
	if r.left == 0 {
		r.device, r.left = (c.first+c.draw())%c.devices, c.quanta
	}
	r.left--
	c.policy.send(c.now, r)
}

func (c *cell) draw() int {
	if c.hot > 0 && c.rnd.IntN(10) > 0 {
		return c.rnd.IntN(c.hot)
	}
	return c.hot + c.rnd.IntN(c.devices-c.hot)
}

// byDemand is strake's policy. Each device has a core. Its heartbeats report its demand to the leader, and return
// its share from the leader's latest division of the rate.
type byDemand struct {
	job
	t             *testing.T
	cores         []*Core
	reported      []uint64   // the bytes that each core had served at its last heartbeat
	wanted, parts []qos.Rate // the leader's view of each device's demand and share
}

// The classes of a job and of its rival.
const measured, rival = one, two

func newByDemand(t *testing.T, j job) *byDemand {
	b := &byDemand{job: j, t: t, reported: make([]uint64, j.devices), wanted: make([]qos.Rate, j.devices)}
	b.divide()
	for i := range j.devices {
		c := New(Options{MaxWidth: 1})
		b.cores = append(b.cores, c)
		b.beat(0, i)
		if j.reserved {
			b.must(c.SetClass(0, rival, qos.Params{Weight: qos.MaxWeight}))
			b.must(c.Enqueue(0, &Request{Class: rival, Bytes: MaxQuantum}))
		}
	}
	return b
}

func (b *byDemand) send(now time.Duration, r *read) {
	b.must(b.cores[r.device].Enqueue(now, &Request{Class: measured, Bytes: MaxQuantum, Owner: r}))
}

func (b *byDemand) serve(now time.Duration) (served []*read) {
	if now%time.Second == 0 {
		b.divide()
	}
	for i, c := range b.cores {
		if phase := heartbeat * time.Duration(i) / time.Duration(b.devices); (now+phase)%heartbeat < step {
			b.beat(now, i)
		}
		r, _ := c.Next(now)
		if r == nil {
			continue
		}
		c.Done(now+step, r, step)
		if r.Class == rival {
			b.must(c.Enqueue(now+step, r))
		} else {
			served = append(served, r.Owner.(*read))
		}
	}
	return served
}

func (b *byDemand) divide() {
	if parts := (qos.Rate{Bytes: b.rate}).Divide(b.wanted); !slices.EqualFunc(b.parts, parts, qos.Rate.Near) {
		b.parts = parts
	}
}

func (b *byDemand) beat(now time.Duration, device int) {
	c := b.cores[device]
	if f := c.flows[Key{Class: measured}]; f != nil {
		asked := int64(f.stat.readBytes-b.reported[device]) + f.queuedBytes
		b.wanted[device] = b.wanted[device].Toward(qos.Rate{Bytes: asked * int64(time.Second/heartbeat)})
		b.reported[device] = f.stat.readBytes
	}
	p := qos.Params{Limit: b.parts[device]}
	if b.reserved {
		p = qos.Params{Reservation: b.parts[device], Weight: 1}
	}
	b.must(c.SetClass(now, measured, p))
	b.must(c.Check())
}

func (b *byDemand) must(err error) {
	if err != nil {
		b.t.Fatal(err)
	}
}
