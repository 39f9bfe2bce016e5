package inprocess

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/internal/network"
)

// slowLink limits what all connections of one machine send and receive, each in bytes per second.
type slowLink struct {
	network.Network
	rate    int
	out, in lane
}

type lane struct {
	mu    sync.Mutex
	free  time.Time
	bytes int
}

func (l *lane) pass(n, rate int) {
	l.mu.Lock()
	l.free = time.Now().Add(max(time.Until(l.free), 0) + time.Duration(n)*time.Second/time.Duration(rate))
	l.bytes += n
	wait := time.Until(l.free)
	l.mu.Unlock()
	time.Sleep(wait)
}

func (l *lane) total() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.bytes
}

func (l *slowLink) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := l.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return slowConn{c, l}, nil
}

type slowConn struct {
	net.Conn
	link *slowLink
}

func (c slowConn) Write(p []byte) (int, error) {
	if len(p) > block { // small messages belong to other flows, which a fair queue lets pass
		c.link.out.pass(len(p), c.link.rate)
	}
	return c.Conn.Write(p)
}

func (c slowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n > block {
		c.link.in.pass(n, c.link.rate)
	}
	return n, err
}

// Every append times out on such a link, and each failover sends all unflushed stripes again.
func TestASlowLinkDoesNotMakeAWriterFailOverForEver(t *testing.T) {
	for _, shape := range []struct{ servers, k, m, rate int }{{4, 2, 1, mib}, {8, 4, 2, 2 * mib}, {2, 1, 1, mib / 2}} {
		t.Run(fmt.Sprint(shape), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := start(t, Options{Chunkds: shape.servers, ShardLength: 16 * mib})
				cfg := c.Config(client.Config{})
				link := &slowLink{Network: cfg.Network, rate: shape.rate}
				cfg.Network = link
				cell, err := client.Dial(t.Context(), cfg)
				if err != nil {
					t.Fatal(err)
				}
				defer cell.Abandon()
				data := pattern(1, 8*mib)
				create(t, cell, "v", 8*mib, shape.k, shape.m)
				v, needed := open(t, cell, "v", writing), len(data)/shape.k*(shape.k+shape.m)
				ctx, cancel := context.WithTimeout(t.Context(), time.Duration(6*needed/shape.rate)*time.Second)
				defer cancel()
				if _, err := v.WriteDurable(ctx, data, 0); err != nil {
					t.Fatalf("after sending %d MiB for %d: %v", link.out.total()/mib, needed/mib, err)
				}
				t.Logf("sent %d MiB for %d", link.out.total()/mib, needed/mib)
				holds(t, v, data, 0)
			})
		})
	}
}
