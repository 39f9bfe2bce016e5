package rdma_test

import (
	"bytes"
	"errors"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"golang.org/x/sync/errgroup"

	"strake/internal/network/rdma"
	"strake/internal/network/rdma/rdmatest"
)

// end is a machine with its settings.
type end struct {
	adapter rdmatest.Adapter
	pkey    uint16 // --rdma-pkey
}

// infiniBand returns a machine whose TCP uses an interface in one partition, and whose port has a table of keys.
func infiniBand(interfacePKey uint16, table ...uint16) end {
	return end{adapter: rdmatest.Adapter{InterfacePKey: interfacePKey, PKeys: table}}
}

func (e end) needingGRH() end {
	e.adapter.NeedsGRH = true
	return e
}

func (e end) choosing(pkey uint16) end {
	e.pkey = pkey
	return e
}

// host names the device only if TCP's route does not lead to it.
func (e end) host(t *testing.T, adapters *rdma.Adapters) *rdma.Host {
	s := rdma.Settings{Mode: rdma.Auto, PKey: e.pkey}
	if e.adapter.InterfacePKey == 0 {
		s.Device.Name = rdmatest.Device
	}
	h, err := rdma.New(s, adapters, nil)
	must(t, err)
	return h
}

// pipe is a connection in memory that has an IP address.
type pipe struct{ net.Conn }

func (pipe) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1} }

// negotiation is a connection between two machines.
type negotiation struct {
	client, server end
	dscp           uint8
}

// run returns why the connection stays on TCP, or nil once it has carried data over RDMA.
func (n negotiation) run(t *testing.T, f *rdmatest.Fabric) *rdma.Fallback {
	client := n.client.host(t, f.Machine(n.client.adapter))
	server := n.server.host(t, f.Machine(n.server.adapter))
	link := func(c net.Conn) rdma.Link {
		return rdma.Link{Messages: c, TCP: pipe{c}}
	}
	near, far := net.Pipe()
	var accepted *rdma.Conn
	var group errgroup.Group
	group.Go(func() (err error) {
		accepted, _, err = server.Answer(link(far), n.dscp)
		return err
	})
	dialed, why, err := client.Offer(link(near), "server", false)
	must(t, errors.Join(err, group.Wait()))
	if why != nil {
		return why
	}
	defer dialed.Close()
	defer accepted.Close()
	sent, got := random(1000), make([]byte, 1000)
	_, err = dialed.Write(sent)
	must(t, err)
	_, err = io.ReadFull(accepted, got)
	must(t, err)
	if !bytes.Equal(got, sent) {
		t.Error("other data arrived")
	}
	return nil
}

func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

func TestInfiniBandFabricsCarryRDMA(t *testing.T) {
	plain := infiniBand(0xffff, 0xffff)
	tenant := infiniBand(0x8001, 0x7fff, 0x8001) // a limited member of the default partition
	both := infiniBand(0x8001, 0xffff, 0x8001)
	for name, n := range map[string]negotiation{
		"the default partition":       {client: plain, server: plain},
		"the client needs a GRH":      {client: plain.needingGRH(), server: plain},
		"the server needs a GRH":      {client: plain, server: plain.needingGRH()},
		"both need a GRH":             {client: tenant.needingGRH(), server: tenant.needingGRH()},
		"tables in different orders":  {client: tenant, server: infiniBand(0x8001, 0x7fff, 0x8002, 0, 0x8001)},
		"a limited and a full member": {client: infiniBand(0x8001, 0x7fff, 0x0001), server: tenant},
		"both kinds of membership":    {client: infiniBand(0x8001, 0x7fff, 0x0001), server: infiniBand(0x8001, 0x0001, 0x8001, 0x0001)},
		"a setting without IPoIB":     {client: infiniBand(0, 0x7fff, 0x8001).choosing(0x0001), server: tenant},
		"a setting overrides IPoIB":   {client: infiniBand(0xffff, 0x7fff, 0x8001).choosing(0x8001), server: tenant},
		"no IPoIB and no setting":     {client: infiniBand(0, 0x8001), server: tenant},
		"TCP is routed between two":   {client: both, server: infiniBand(0x8002, 0xffff, 0x8002)},
		"RoCE ignores the setting":    {client: end{pkey: 0x8001}},
	} {
		inBubble(t, name, func(t *testing.T) {
			why := n.run(t, new(rdmatest.Fabric))
			if why != nil {
				t.Errorf("it stays on TCP: %s", why.Detail)
			}
		})
	}
}

func TestAFallbackNamesItsCause(t *testing.T) {
	limited := infiniBand(0x8001, 0x7fff, 0x0001)
	tenant := infiniBand(0x8001, 0x7fff, 0x8001)
	both := infiniBand(0xffff, 0xffff, 0x8001)
	vendor := end{adapter: rdmatest.Adapter{VendorDriver: true}}
	container := end{adapter: rdmatest.Adapter{NoDeviceFile: true}}
	for _, c := range []struct {
		negotiation
		reason       rdma.Reason
		detail, hint string
	}{
		{negotiation{client: limited, server: limited}, rdma.NoPath, "limited members of the partition 0x0001", "full member"},
		{negotiation{client: tenant, server: infiniBand(0x8002, 0x7fff, 0x8002)}, rdma.NoPath, "0x8001, and the server has 0x8002", "--rdma-pkey"},
		{negotiation{client: both.choosing(0x8001), server: both}, rdma.NoPath, "0x8001, and the server has 0xffff", "--rdma-pkey"},
		{negotiation{client: tenant.choosing(0x8003), server: tenant}, rdma.NoDevice, "not a member of the partition 0x8003", ""},
		{negotiation{client: tenant}, rdma.NoPath, "one is on InfiniBand", ""},
		{negotiation{server: vendor}, rdma.NoDriver, "test0, whose kernel driver has ABI version 8", "RDMA=dynamic"},
		{negotiation{client: container}, rdma.NoDevice, "missing from /dev/infiniband", "container"},
	} {
		inBubble(t, c.detail, func(t *testing.T) {
			why := c.run(t, new(rdmatest.Fabric))
			if why == nil || why.Reason != c.reason || !strings.Contains(why.Detail, c.detail) || !strings.Contains(why.Reason.Hint(), c.hint) {
				t.Errorf("got %+v, want %s with the hint %q", why, c.reason, c.hint)
			}
		})
	}
}

func TestOnlyRoCETakesItsServiceLevelFromTheDSCP(t *testing.T) {
	plain := infiniBand(0xffff, 0xffff)
	for name, c := range map[string]struct {
		negotiation
		level uint8
	}{
		"unmarked":   {negotiation{}, 0},
		"DSCP 26":    {negotiation{dscp: 26}, 3},
		"DSCP 63":    {negotiation{dscp: 63}, 7},
		"InfiniBand": {negotiation{client: plain, server: plain, dscp: 26}, 0},
	} {
		inBubble(t, name, func(t *testing.T) {
			f := new(rdmatest.Fabric)
			why := c.run(t, f)
			if why != nil || f.BytesAtLevel(c.level) != f.Bytes(c.dscp) {
				t.Errorf("%d of %d bytes had service level %d (fallback: %v)", f.BytesAtLevel(c.level), f.Bytes(c.dscp), c.level, why)
			}
		})
	}
}

func TestAPortFollowsItsKeyWhenTheTableIsRewritten(t *testing.T) {
	e := infiniBand(0x8001, 0x7fff, 0x8001, 0x8002)
	adapters := new(rdmatest.Fabric).Machine(e.adapter)
	host := e.host(t, adapters)
	const table = "sys/class/infiniband/" + rdmatest.Device + "/ports/1/pkeys/"
	files := adapters.Root.(fstest.MapFS)
	for _, want := range []int{1, 2} {
		port, why := host.Port(netip.MustParseAddr("192.0.2.1"))
		if why != nil || port.PKeyIndex != want {
			t.Errorf("got index %d, want %d (fallback: %v)", port.PKeyIndex, want, why)
		}
		files[table+"1"], files[table+"2"] = files[table+"2"], files[table+"1"]
	}
}
