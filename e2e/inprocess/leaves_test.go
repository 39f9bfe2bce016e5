package inprocess

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"strake/internal/network"
	"strake/internal/network/memnet"
)

// meteredHost counts the bytes that arrive on the connections that it has dialed.
type meteredHost struct {
	network.Network
	received atomic.Int64
}

func (h *meteredHost) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := h.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	return meteredConn{conn, h}, nil
}

type meteredConn struct {
	net.Conn
	host *meteredHost
}

func (c meteredConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.host.received.Add(int64(n))
	return n, err
}

func TestADigestReadsOnlyTheLeavesThatEarlierTagsLack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const leaf, data = 256 * mib, 4 * mib
		wires := memnet.New()
		host := &meteredHost{Network: wires}
		c := start(t, Options{Chunkds: 3, TLS: true, Direct: true, Network: wires, Host: host})
		cell, v := volume(t, c, 3*leaf, 2, 1)
		expect := func(name string, leaves int64) {
			t.Helper()
			before := host.received.Load()
			tag := tagged(t, c, cell, name)
			if got := host.received.Load() - before; got/data != leaves {
				t.Errorf("the digest of %s read %d bytes, want %d leaves of %d", name, got, leaves, data)
			}
			// This reads everything, and fails unless both versions of the digest are as recorded.
			if err := cell.DigestTag(t.Context(), tag.ID); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
		for i := range 3 {
			write(t, v, selfChecked(uint64(i), data/block), int64(i)*leaf)
		}
		expect("v@first", 3)
		expect("v@same", 0)
		write(t, v, selfChecked(9, 1), leaf)
		expect("v@same-checksums", 1)
		if _, err := cell.CloneVolume(t.Context(), "v@first", "clone"); err != nil {
			t.Fatal(err)
		}
		expect("clone@first", 0)
	})
}
