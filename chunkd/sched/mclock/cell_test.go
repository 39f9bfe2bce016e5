package mclock

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/internal/qos"
)

const (
	// step is what a device of a cell takes for a quantum: 62.5 MiB a second.
	step = 4 * ms
	// heartbeat is how often a server reports to the leader by default.
	heartbeat = 500 * ms
	// window is the time over which promises are judged.
	window = 10 * time.Second
)

// job is one tenant's random reads in a closed loop, and what it was promised.
type job struct {
	devices, hot   int // the hot ones get 90 % of the reads; 0: all get the same
	clients, depth int // depth is the reads under way, of all clients together
	idle           int // of the clients
	quanta         int // of one read, which take their turns one after the other

	rate     int64 // bytes a second in the whole cell
	reserved bool  // rate is a reservation, beside a rival who takes all else; or a limit, alone
}

// read is one of a job's.
type read struct{ client, device, left int }

// rule keeps a promise over all devices of a cell.
type rule interface {
	// send queues a read's next quantum.
	send(now time.Duration, r *read)
	// serve runs each device for a step and gives the reads that had a turn.
	serve(now time.Duration) []*read
}

// cell runs a job under a rule in virtual time.
type cell struct {
	job
	rule  rule
	rnd   *rand.Rand
	now   time.Duration
	first int // of the hot devices
}

// newCell gives a cell that has had a window to settle.
func newCell(j job, by rule) *cell {
	c := &cell{job: j, rule: by, rnd: rand.New(rand.NewPCG(1, 1))}
	for i := range j.depth {
		c.next(&read{client: i % (j.clients - j.idle)})
	}
	c.run(window)
	return c
}

// run goes on for a time and gives the part of its rate that the job got.
func (c *cell) run(how time.Duration) float64 {
	got := 0.0
	for range how / step {
		served := c.rule.serve(c.now)
		c.now += step
		for _, r := range served {
			got += MaxQuantum
			c.next(r)
		}
	}
	return got / how.Seconds() / float64(c.rate)
}

// next sends a read's next quantum, or the first of a new read.
func (c *cell) next(r *read) {
	if r.left == 0 {
		r.device, r.left = (c.first+c.draw())%c.devices, c.quanta
	}
	r.left--
	c.rule.send(c.now, r)
}

func (c *cell) draw() int {
	if c.hot > 0 && c.rnd.IntN(10) > 0 {
		return c.rnd.IntN(c.hot)
	}
	return c.hot + c.rnd.IntN(c.devices-c.hot)
}

// byDemand is strake's rule: a core for each device, whose heartbeats tell the leader what
// it was asked for and bring back its part of the last division.
type byDemand struct {
	job
	t             *testing.T
	cores         []*Core
	told          []uint64 // bytes that each had served at its last heartbeat
	wanted, parts []Rate   // the leader's
}

// The classes of a job and of its rival.
const promised, rival = one, two

func newByDemand(t *testing.T, j job) *byDemand {
	b := &byDemand{job: j, t: t, told: make([]uint64, j.devices), wanted: make([]Rate, j.devices)}
	b.divide()
	for i := range j.devices {
		c := New(Options{MaxWidth: 1})
		b.cores = append(b.cores, c)
		b.beat(0, i)
		if j.reserved {
			b.must(c.SetClass(0, rival, Params{Weight: qos.MaxWeight}))
			b.must(c.Enqueue(0, &Request{Class: rival, Bytes: MaxQuantum}))
		}
	}
	return b
}

func (b *byDemand) send(now time.Duration, r *read) {
	b.must(b.cores[r.device].Enqueue(now, &Request{Class: promised, Bytes: MaxQuantum, Owner: r}))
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
	if parts := (Rate{Bytes: b.rate}).Divide(b.wanted); !slices.EqualFunc(b.parts, parts, Rate.Near) {
		b.parts = parts
	}
}

func (b *byDemand) beat(now time.Duration, device int) {
	c := b.cores[device]
	if f := c.flows[Key{Class: promised}]; f != nil {
		asked := int64(f.stat.readBytes-b.told[device]) + f.queuedBytes
		b.wanted[device] = b.wanted[device].Toward(Rate{Bytes: asked * int64(time.Second/heartbeat)})
		b.told[device] = f.stat.readBytes
	}
	p := Params{Limit: b.parts[device]}
	if b.reserved {
		p = Params{Reservation: b.parts[device], Weight: 1}
	}
	b.must(c.SetClass(now, promised, p))
	b.must(c.Check())
}

func (b *byDemand) must(err error) {
	if err != nil {
		b.t.Fatal(err)
	}
}
