package inprocess

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/internal/network"
	"strake/node/export"
)

// metaLink is a client's network, in which the link to the metadata server can be cut.
type metaLink struct {
	network.Network
	meta string

	mu    sync.Mutex
	down  bool
	conns []net.Conn
}

func (l *metaLink) Dial(ctx context.Context, address string) (net.Conn, error) {
	c, err := l.Network.Dial(ctx, address)
	if err != nil || address != l.meta {
		return c, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.down {
		return nil, errors.Join(errors.New("the link is down"), c.Close())
	}
	l.conns = append(l.conns, c)
	return c, nil
}

func (l *metaLink) setDown(down bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.down = down
	for _, c := range l.conns {
		c.Close()
	}
}

// cutOffExport exports a volume whose first block lies in a sealed segment, where no fence
// refuses a read, and cuts the export off from the metadata service.
func cutOffExport(t *testing.T, c *Cell, p []byte) (*export.Volume, *metaLink) {
	t.Helper()
	_, v := volume(t, c, mib, 1, 1)
	write(t, v, p, 0)
	closed(t, v)
	policy, link := c.Policy, &metaLink{Network: c.Policy.Network, meta: c.Address}
	policy.Network = link
	d := exported(t, c.DialAs(policy), export.Options{Reconnect: true})
	diskHolds(t, d, p, 0)
	link.setDown(true)
	return d, link
}

func TestAnExportThatIsCutOffStopsServingOldData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 2})
		d, link := cutOffExport(t, c, pattern(1, block))
		other := open(t, c.Dial(), "v", forced)
		write(t, other, pattern(2, block), 0)
		<-time.After(15 * time.Second) // of fake time: the limit in docs/reference/disks.md
		time.AfterFunc(30*time.Second, func() { link.setDown(false) })
		fails(t, "a read", d.Read(t.Context(), make([]byte, block), 0), client.ErrLeaseLost)
		write(t, other, pattern(3, block), 0)
		closed(t, other)
	})
}

func TestAnExportThatIsCutOffContinuesIfNobodyElseWrote(t *testing.T) {
	bubble(t, func(t *testing.T) {
		want := pattern(1, block)
		d, link := cutOffExport(t, start(t, Options{Chunkds: 2}), want)
		<-time.After(20 * time.Second)
		time.AfterFunc(time.Minute, func() { link.setDown(false) })
		diskHolds(t, d, want, 0)
		diskWrite(t, d, want, block, true)
	})
}

func TestAnExportThatWritesKeepsReadingWithoutMetadataServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, want := start(t, Options{Chunkds: 2}), pattern(1, block)
		cell := c.Dial()
		create(t, cell, "v", mib, 1, 1)
		d := exported(t, cell, export.Options{IOTimeout: 5 * time.Second})
		defer d.Close(t.Context()) // which must end the confirmation that the last read has started
		diskWrite(t, d, want, 0, true)
		if err := c.Metas[0].Stop(); err != nil {
			t.Fatal(err)
		}
		defer c.Metas[0].Start()
		for range 6 {
			diskWrite(t, d, want, 0, true)
			<-time.After(5 * time.Second)
			diskHolds(t, d, want, 0)
		}
	})
}
