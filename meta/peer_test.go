package meta

import (
	"context"
	"net"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/network"
)

// detour is a network on which one address leads to another, and answers only after a delay.
type detour struct {
	network.Network
	from, to string
	delay    time.Duration
}

func (d detour) Dial(ctx context.Context, address string) (net.Conn, error) {
	if address != d.from {
		return d.Network.Dial(ctx, address)
	}
	conn, err := d.Network.Dial(ctx, d.to)
	if err != nil {
		return nil, err
	}
	return lateConn{conn, time.Now().Add(d.delay)}, nil
}

type lateConn struct {
	net.Conn
	from time.Time
}

func (c lateConn) Read(p []byte) (int, error) {
	time.Sleep(time.Until(c.from))
	return c.Conn.Read(p)
}

// dialThrough connects to a peer as the first server's Raft does, but on another network.
func dialThrough(t *testing.T, first *node, d detour) error {
	d.Network = policy(t).Network
	s := &Server{cfg: first.Server.cfg, machine: first.machine, replica: first.replica}
	s.cfg.Policy.Network = d
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	defer time.Sleep(d.delay) // No read may outlast the test.
	conn, err := s.dialPeer(ctx, d.from)
	if err == nil {
		conn.Close()
	}
	return err
}

func TestRaftWaitsForAPeersSlowHandshake(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := cell(t, 3)
		peer := nodes[1].cfg.Advertise
		if err := dialThrough(t, nodes[0], detour{from: peer, to: peer, delay: 4 * time.Second}); err != nil {
			t.Fatal(err)
		}
	})
}

// A name's last good address may belong to another member by now, whose vote would then count twice.
func TestRaftRefusesAnotherMemberAtAPeersAddress(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := cell(t, 3)
		err := dialThrough(t, nodes[0], detour{from: nodes[1].cfg.Advertise, to: nodes[2].cfg.Advertise})
		if errs.KindOf(err) != errs.Unavailable {
			t.Fatalf("got %v, want unavailable", err)
		}
	})
}
