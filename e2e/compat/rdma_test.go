package compat

import (
	"bytes"
	"context"
	"net"
	"strings"

	"strake/client"
	"strake/internal/network/rdma"
	"strake/internal/network/rdma/rdmatest"
)

// withAdapter is TCP on a machine that has an RDMA adapter.
type withAdapter struct{ client.Network }

func (withAdapter) Adapters() *rdma.Adapters { return new(rdmatest.Fabric).Adapters() }

func (withAdapter) Dial(ctx context.Context, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// readWantingRDMA reads from the release's servers, which know nothing of the negotiation.
func (c *cell) readWantingRDMA(name string) {
	t, warnings := c.t, make(chan error, 10)
	cell, err := client.Dial(t.Context(), client.Config{Addresses: c.Cell, CredentialsDir: c.credentials, Network: withAdapter{},
		RDMADevice: rdmatest.Device, RDMAFallback: func(err error) { warnings <- err }})
	must(t, err)
	defer cell.Close()
	v, err := cell.Open(t.Context(), name, client.OpenOptions{})
	must(t, err)
	got := make([]byte, volumeSize)
	_, err = v.ReadAt(got, 0)
	if must(t, err); !bytes.Equal(got, c.want[name]) {
		t.Errorf("a client that wants RDMA read other data from %s", name)
	}
	if len(warnings) != 1 || !strings.Contains((<-warnings).Error(), "release has no RDMA support") {
		t.Error("it was not told once why it uses TCP")
	}
}
