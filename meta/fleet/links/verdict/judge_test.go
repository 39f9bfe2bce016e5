package verdict

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
)

var (
	limits           = Limits{TransferBytes: 256 << 10, FastTransfer: 16 * time.Millisecond, StalledTransfer: time.Second / 2, Hold: 30 * time.Second}
	leader, follower = Node{Member: "a"}, Node{Member: "b"}
	one, two         = Node{Server: 1}, Node{Server: 2}
)

// world changes the results of a healthy cell. Either field may be nil.
type world struct {
	path func(*Path)
	host func(*Host)
}

// cell runs rounds of a Judge, two seconds apart.
type cell struct {
	*Judge
	servers []Node
	now     time.Duration
	faulty  map[Node]Symptom
}

func newCell(servers int) *cell {
	c := &cell{Judge: New(limits), faulty: map[Node]Symptom{}}
	for i := range servers {
		c.servers = append(c.servers, Node{Server: layout.ServerID(i + 1)})
	}
	return c
}

func (c *cell) run(rounds int, w world) {
	for range rounds {
		c.now += 2 * time.Second
		for _, change := range c.Decide(c.observe(w), c.now) {
			c.faulty[change.Node] = change.Symptom
			if change.Symptom == None {
				delete(c.faulty, change.Node)
			}
		}
	}
}

func (c *cell) observe(w world) Round {
	members, round, unanswered := []Node{leader, follower}, Round{Leader: leader}, map[Node]bool{}
	for _, n := range slices.Concat(c.servers, members) {
		h := Host{Node: n}
		if w.host != nil && n.Server != 0 {
			w.host(&h)
		}
		unanswered[n] = h.Unanswered
		round.Hosts = append(round.Hosts, h)
	}
	for _, p := range c.Plan(c.servers, members, leader) {
		p.RoundTrip, p.Transfer = 100*time.Microsecond, time.Millisecond
		if w.path != nil {
			w.path(&p)
		}
		if p.Attempts == 0 || failed(p) {
			p.Transfer = 0
		}
		if !unanswered[p.From] {
			round.Paths = append(round.Paths, p)
		}
	}
	return round
}

type match = func(*Path) bool

func to(n Node) match     { return func(p *Path) bool { return p.To == n } }
func from(n Node) match   { return func(p *Path) bool { return p.From == n } }
func either(n Node) match { return func(p *Path) bool { return p.From == n || p.To == n } }
func every(*Path) bool    { return true }

func fail(m match, s Symptom) func(*Path) {
	return func(p *Path) {
		if m(p) {
			p.Symptom = s
		}
	}
}

func delay(m match, roundTrip, transfer time.Duration) func(*Path) {
	return func(p *Path) {
		if m(p) {
			p.RoundTrip, p.Transfer = roundTrip, transfer
		}
	}
}

// first gives the first server one description, and the others another.
func first(own, others Host) func(*Host) {
	return func(h *Host) {
		n := h.Node
		*h = others
		if n == one {
			*h = own
		}
		h.Node = n
	}
}

func TestVerdicts(t *testing.T) {
	const ms, gbit = time.Millisecond, 125e6
	type want = map[Node]Symptom
	unanswered, crawl := first(Host{Unanswered: true}, Host{}), delay(either(one), ms, 100*ms)
	ports := func(own, others Port) world {
		return world{host: first(Host{Port: own, Traffic: gbit}, Host{Port: others})}
	}
	for name, test := range map[string]struct {
		world
		want want
	}{
		"MTU black hole":           {world{path: fail(either(one), NoLargePackets)}, want{one: NoLargePackets}},
		"data port":                {world{path: fail(to(one), NoData)}, want{one: NoData}},
		"control port":             {world{fail(to(one), NoControl), unanswered}, want{one: NoControl}},
		"outbound":                 {world{path: fail(from(one), NoAnswer)}, want{one: NoWayOut}},
		"blocked and busy":         {world{fail(to(one), NoData), first(Host{Traffic: gbit}, Host{})}, want{one: NoData}},
		"slow":                     {world{path: crawl}, want{one: SlowTransfers}},
		"slow and full":            {world{delay(either(one), 200*ms, 900*ms), first(Host{Traffic: gbit / 50}, Host{Traffic: gbit})}, want{one: SlowTransfers}},
		"leader's MTU":             {world{path: fail(to(leader), NoLargePackets)}, want{leader: NoLargePackets}},
		"leader reaches no server": {world{host: func(h *Host) { h.Unanswered = true }}, want{leader: NoWayOut}},
		"slow follower":            {world{path: delay(to(follower), ms, 100*ms)}, want{follower: SlowTransfers}},
		"1 Gbit/s among 25":        {ports(Port{Speed: gbit}, Port{Speed: 25 * gbit}), want{one: SlowPort}},
		"less than configured":     {ports(Port{gbit, 100 * gbit}, Port{100 * gbit, 100 * gbit}), want{one: SlowPort}},

		"10 Gbit/s among 100":      {world: ports(Port{Speed: 10 * gbit}, Port{Speed: 100 * gbit})},
		"slow as configured":       {world: ports(Port{gbit, gbit}, Port{Speed: 100 * gbit})},
		"one unknown port":         {world: ports(Port{}, Port{Speed: 100 * gbit})},
		"one fast port":            {world: ports(Port{Speed: 100 * gbit}, Port{Speed: gbit})},
		"healthy":                  {},
		"leader misses one server": {world: world{host: unanswered}},
		"one broken pair":          {world: world{path: fail(func(p *Path) bool { return either(one)(p) && either(two)(p) }, NoAnswer)}},
		"all paths broken":         {world: world{path: fail(every, NoAnswer)}},
		"all paths slow":           {world: world{path: delay(every, ms, 500*ms)}},
		"one busy link":            {world: world{crawl, first(Host{Traffic: gbit}, Host{})}},
		"one busy processor":       {world: world{path: delay(either(one), 30*ms, 100*ms)}},
		"a delay of 2 ms": {world: world{path: func(p *Path) {
			p.Transfer = 20 * time.Microsecond
			delay(either(one), p.RoundTrip, 2*ms)(p)
		}}},
	} {
		for _, servers := range []int{3, 4, 8, 40} {
			for before := range 3 {
				c := newCell(servers)
				c.run(before, world{})
				c.run(1, test.world)
				if len(c.faulty) > 0 {
					t.Errorf("%s, %d servers: one round gave %v", name, servers, c.faulty)
				}
				c.run(5, test.world)
				for range 10 {
					if !maps.Equal(c.faulty, test.want) {
						t.Fatalf("%s, %d servers, at %v: got %v, want %v", name, servers, c.now, c.faulty, test.want)
					}
					c.run(1, test.world)
				}
			}
		}
	}
}

// The bad servers may reach each other, as those of one rack do behind a bad uplink.
func TestExactlyTheBadMinorityIsFound(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 1))
		c := newCell(4 + random.IntN(30))
		noIn, noOut, together := map[Node]bool{}, map[Node]bool{}, random.IntN(2) == 0
		for _, i := range random.Perm(len(c.servers))[:1+random.IntN(len(c.servers)/4)] {
			kind := random.IntN(3)
			noIn[c.servers[i]], noOut[c.servers[i]] = together || kind != 0, together || kind != 1
		}
		bad := func(n Node) bool { return noIn[n] || noOut[n] }
		broken := func(p *Path) bool { return (noIn[p.To] || noOut[p.From]) && !(together && bad(p.From) && bad(p.To)) }
		for range 20 {
			c.run(1, world{path: fail(broken, NoAnswer)})
			for n := range c.records {
				if !bad(n) {
					t.Fatalf("seed %d: the healthy %v was blamed", seed, n)
				}
			}
		}
		if len(c.faulty) != len(noIn) {
			t.Fatalf("seed %d: found %v of %v", seed, c.faulty, noIn)
		}
	}
}

func TestManySlowLinksAreNoFault(t *testing.T) {
	c := newCell(8)
	slow := func(p *Path) bool { return p.From.Server > 5 || p.To.Server > 5 }
	c.run(200, world{path: delay(slow, time.Millisecond, 100*time.Millisecond)})
	if len(c.faulty) > 0 {
		t.Errorf("got %v", c.faulty)
	}
}

func TestManySlowPortsAreNoFault(t *testing.T) {
	c := newCell(8)
	c.run(20, world{host: func(h *Host) {
		h.Port.Speed = 100
		if h.Server > 5 {
			h.Port.Speed = 1
		}
	}})
	if len(c.faulty) > 0 {
		t.Errorf("got %v", c.faulty)
	}
}

func TestACongestedWitnessCausesNoFullRound(t *testing.T) {
	c := newCell(6)
	for range 20 {
		c.run(1, world{delay(either(one), time.Millisecond, 100*time.Millisecond), first(Host{Traffic: 1 << 30}, Host{})})
		if c.full {
			t.Fatalf("a full round follows at %v", c.now)
		}
	}
}

func TestAFullRoundOnSlowLinksTimesEachPathOnce(t *testing.T) {
	c := newCell(6)
	c.run(3, world{path: func(p *Path) {
		p.Transfer = 40 * time.Millisecond
		delay(either(one), p.RoundTrip, time.Second)(p)
	}})
	if witnesses, transfers := c.effort(true); witnesses != fullWitnesses || transfers != 1 {
		t.Errorf("%d witnesses time %d transfers each", witnesses, transfers)
	}
}

// Packet loss can hold up the heartbeats of the suspect, which takes it out of a round.
func TestARoundThatLacksAServerIsRepeatedAFewTimes(t *testing.T) {
	c := newCell(6)
	c.run(1, world{path: delay(either(one), time.Millisecond, time.Second)})
	c.servers = c.servers[1:]
	for i, want := range []bool{true, true, true, false} {
		c.run(1, world{})
		if c.Urgent() != want || c.full != want {
			t.Errorf("after round %d: urgent is %v and full %v, want %v", i, c.Urgent(), c.full, want)
		}
	}
}

func TestTheHoldDoublesWithEachRelapse(t *testing.T) {
	c := newCell(5)
	for _, times := range []time.Duration{1, 2, 4, 8, 16, 16} {
		c.run(3, world{path: fail(to(one), NoData)})
		repaired := c.now
		for len(c.faulty) > 0 {
			c.run(1, world{})
		}
		if held := c.now - repaired; held != times*limits.Hold {
			t.Errorf("it was held for %v, want %v", held, times*limits.Hold)
		}
	}
}

func TestNoServerIsHeldWhenTooFewOthersAreLeft(t *testing.T) {
	c := newCell(3)
	c.run(3, world{path: fail(to(one), NoData)})
	c.servers = c.servers[:2]
	c.run(faultyPoints, world{})
	if len(c.faulty) > 0 {
		t.Errorf("got %v", c.faulty)
	}
}

func TestALeaderIsIsolatedOnlyGivenSeveralWitnesses(t *testing.T) {
	for check, want := range map[SelfCheck]bool{
		{Asked: 5, Followers: 2}:            false,
		{Asked: 1, Answered: 1}:             false,
		{Asked: 7, Answered: 2}:             false,
		{Asked: 5, Followers: 2, Failed: 1}: false,
		{Asked: 5, Answered: 3}:             true,
		{Asked: 5, Followers: 2, Failed: 2}: true,
	} {
		if check.Isolated() != want {
			t.Errorf("%+v: want %v", check, want)
		}
	}
}

func TestPathsThatKeepFailingAreBlockedUnlessALinkExplainsIt(t *testing.T) {
	amongServers := func(p *Path) bool { return p.To.Server != 0 }
	for name, test := range map[string]struct {
		broken  match
		blocked bool
	}{
		"a firewall":           {amongServers, true},
		"two halves":           {func(p *Path) bool { return amongServers(p) && p.From.Server%2 != p.To.Server%2 }, true},
		"a quarter of a bond":  {func(p *Path) bool { return p.From == one && amongServers(p) && p.To.Server%4 == 2 }, true},
		"one link":             {either(one), false},
		"one round in a while": {func(*Path) bool { return false }, false},
	} {
		for _, servers := range []int{6, 24} {
			c := newCell(servers)
			c.run(1, world{path: fail(every, NoAnswer)})
			c.run(1, world{})
			c.run(30, world{path: fail(test.broken, NoData)})
			for range 20 {
				c.run(1, world{path: fail(test.broken, NoData)})
				paths := c.Blocked()
				if len(paths) > 0 != test.blocked || slices.ContainsFunc(paths, func(p Path) bool { return !test.broken(&p) || p.Symptom != NoData }) {
					t.Fatalf("%s, %d servers, at %v: blocked are %v", name, servers, c.now, paths)
				}
			}
			if plan := c.Plan(c.servers, nil, leader); len(plan) > (fullWitnesses+maxWatched)*servers {
				t.Errorf("%s: a round of %d servers has %d probes", name, servers, len(plan))
			}
			c.run(1, world{})
			if paths := c.Blocked(); len(paths) > 0 {
				t.Errorf("%s, %d servers: after the repair, blocked are %v", name, servers, paths)
			}
		}
	}
}
