package inprocess

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/client/peering"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/meta/peers"
	"strake/meta/server"
	"strake/node/peers/route"
)

var crowdNodes = flag.Int("peers.nodes", 25, "agents that prefetch one tag in TestACrowdTakesATagFromItsPeers")

// The crowd fetches a model of 140 GB over links of 25 Gbit/s.
const (
	crowdLeaves  = 524
	crowdRound   = 430 * time.Millisecond // for route.Width leaves
	crowdArrival = 30 * time.Second       // the agents start at random times within it
	crowdWindow  = 2 * time.Minute        // in which the leader's load is counted
)

// leaderMeter counts what its clients write to the metadata servers. A call takes about one write.
type leaderMeter struct {
	network.Network
	metas  []string
	writes atomic.Int64
}

func (m *leaderMeter) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := m.Network.Dial(ctx, address)
	if err != nil || !slices.Contains(m.metas, address) {
		return conn, err
	}
	return leaderConn{conn, m}, nil
}

type leaderConn struct {
	net.Conn
	meter *leaderMeter
}

func (c leaderConn) Write(p []byte) (int, error) {
	c.meter.writes.Add(1)
	return c.Conn.Write(p)
}

// crowd is a cell with many agents. The cell, the memberships and the routes are the shipped code. A transfer is only counted.
type crowd struct {
	t      *testing.T
	cell   *Cell
	meter  *leaderMeter
	agents []*crowdAgent

	mu       sync.Mutex // guards all below, and the agents' fields
	fromCell int        // leaves
	longest  int        // the most members in a list
}

type crowdAgent struct {
	cell    *client.Cell
	members *peering.Membership // nil until it has joined
	has     int                 // leaves
	sent    int                 // leaves
	dead    bool
}

func newCrowd(t *testing.T, metas int) *crowd {
	c := &crowd{t: t, meter: &leaderMeter{Network: memnet.New()}}
	c.cell = start(t, Options{Chunkds: 3, Metas: metas, TLS: true, Direct: true, Network: c.meter.Network.(*memnet.Network), Timing: server.Timing{Control: time.Second}})
	c.meter.metas = strings.Split(c.cell.Address, ",")
	admin, v := volume(t, c.cell, crowdLeaves*peering.LeafBytes, 2, 1)
	for leaf := range int64(crowdLeaves) {
		write(t, v, pattern(1, block), leaf*peering.LeafBytes)
	}
	tagged(t, c.cell, admin, "v@model")
	closed(t, v)
	policy := c.cell.PolicyOf(identity.Node, "nodes", "default")
	policy.Network = c.meter
	for range *crowdNodes {
		c.agents = append(c.agents, &crowdAgent{cell: c.cell.DialAs(policy)})
	}
	return c
}

// run has every agent open the tag and work on it.
func (c *crowd) run(work func(number int, tag *client.Volume) error) {
	rnd := rand.New(rand.NewPCG(1, 2))
	var agents sync.WaitGroup
	defer agents.Wait()
	for number, a := range c.agents {
		delay := time.Duration(rnd.Int64N(int64(crowdArrival)))
		agents.Go(func() {
			time.Sleep(delay)
			tag, err := a.cell.OpenSnapshot(c.t.Context(), "v@model")
			if err == nil {
				defer tag.Close()
				err = work(number, tag)
			}
			if err != nil {
				c.t.Errorf("agent %d: %v", number, err)
			}
		})
	}
}

// writesDuring counts the writes to the leader in a period that begins with some work.
func (c *crowd) writesDuring(period time.Duration, work func()) int64 {
	before, end := c.meter.writes.Load(), time.Now().Add(period)
	work()
	time.Sleep(time.Until(end))
	return c.meter.writes.Load() - before
}

// prefetch follows the routes, and stays a member.
func (c *crowd) prefetch(number int, tag *client.Volume) error {
	ctx, a := c.t.Context(), c.agents[number]
	digest, err := peering.AwaitDigest(ctx, a.cell, tag, nil)
	if err != nil {
		return err
	}
	members, err := peering.Join(ctx, a.cell, tag, fmt.Sprint("node:", 1+number), false)
	if err != nil {
		return err
	}
	c.t.Cleanup(members.Close)
	c.mu.Lock()
	a.members = members
	c.mu.Unlock()
	for leaf := range len(digest.Leaves) {
		if !c.take(a, leaf, false) {
			_ = members.Refresh(ctx) // as in an agent, the old list stays
			c.take(a, leaf, true)
		}
		if leaf%route.Width == route.Width-1 {
			time.Sleep(crowdRound)
		}
	}
	members.SetComplete(true)
	return nil
}

// take counts a leaf against the first source that would send it.
func (c *crowd) take(a *crowdAgent, leaf int, mayUseCell bool) (taken bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.dead {
		return true
	}
	list := a.members.List()
	c.longest = max(c.longest, len(list.Upstream))
	for _, source := range route.Sources(uint64(leaf), list) {
		if peer := c.agentAt(source); peer == nil && (mayUseCell || list.Self.Rank == 0) {
			c.fromCell++
		} else if peer != nil && !peer.dead && (peer.members == nil || peer.has > leaf || route.MayWait(peer.members.List().Self.Ticket, list.Self.Ticket)) {
			peer.sent++
		} else {
			continue
		}
		a.has++
		return true
	}
	return false
}

// agentAt returns nil for the cell.
func (c *crowd) agentAt(source route.Source) *crowdAgent {
	var port int
	if _, err := fmt.Sscanf(source.Address, "node:%d", &port); err != nil {
		return nil
	}
	return c.agents[port-1]
}

// killRack stops a twenty-fifth of the agents, which are next to each other in the order of arrival.
func (c *crowd) killRack(firstRank int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, a := range c.agents {
		if a.members == nil {
			continue
		}
		if rank := a.members.List().Self.Rank; rank >= firstRank && rank <= firstRank+len(c.agents)/25 {
			a.dead = true
			a.cell.Abandon()
		}
	}
}

func (c *crowd) checkCopies() {
	most := 0
	for number, a := range c.agents {
		most = max(most, a.sent)
		if !a.dead && a.has != crowdLeaves {
			c.t.Errorf("agent %d has %d of %d leaves", number, a.has, crowdLeaves)
		}
	}
	c.t.Logf("simulated, %d agents: the cell sends %.2f copies, the busiest agent %.2f, and the longest list has %d members",
		len(c.agents), float64(c.fromCell)/crowdLeaves, float64(most)/crowdLeaves, c.longest)
	if c.fromCell > 2*crowdLeaves || most > 3*crowdLeaves {
		c.t.Error("the cell may send 2 copies, and an agent 3")
	}
}

// `make simulate-peers` runs it with 1,000 agents.
func TestACrowdTakesATagFromItsPeers(t *testing.T) {
	long(t)
	t.Run("healthy", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			c := newCrowd(t, 1)
			alone := c.writesDuring(crowdWindow, func() { c.run(func(int, *client.Volume) error { return nil }) })
			idle := c.writesDuring(peers.RenewEvery, func() {})
			together := c.writesDuring(crowdWindow, func() { c.run(c.prefetch) })
			serving := c.writesDuring(peers.RenewEvery, func() {})
			c.checkCopies()
			fetching, afterwards := float64(together)/float64(alone)-1, float64(serving)/float64(idle)-1
			t.Logf("messages to the leader in %v: %d without peers, %d with (%+.1f %%); in the next %v, %d and %d (%+.1f %%)",
				crowdWindow, alone, together, 100*fetching, peers.RenewEvery, idle, serving, 100*afterwards)
			if len(c.agents) >= 1000 && max(fetching, afterwards) >= 0.1 { // in a small crowd, the count varies too much
				t.Error("the leader's load may grow by less than a tenth")
			}
		})
	})
	for name, fault := range map[string]func(*crowd){
		"the first rack dies": func(c *crowd) { c.killRack(0) },
		"a later rack dies":   func(c *crowd) { c.killRack(len(c.agents) / 5) },
		"the leader changes":  func(c *crowd) { stopLeader(c.t, c.cell, c.cell.Dial()) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCrowd(t, 3)
				time.AfterFunc(crowdArrival/2, func() { fault(c) })
				c.run(c.prefetch)
				c.checkCopies()
			})
		})
	}
}
