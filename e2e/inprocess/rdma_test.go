package inprocess

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/admin"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/internal/network/rdma/flow"
	"strake/internal/network/rdma/rdmatest"
)

// rdmaCell has three chunk servers on a fabric in memory. The tests in e2e/guest use a real one.
type rdmaCell struct {
	*Cell
	fabric   *rdmatest.Fabric
	warnings chan error
}

func startRDMA(t *testing.T, o Options, s rdma.Settings) rdmaCell {
	fabric := new(rdmatest.Fabric)
	o.Chunkds, o.BeforeChunkds = 3, func(c *Cell) { c.Policy.RDMA = fabric.Host(s) }
	return rdmaCell{start(t, o), fabric, make(chan error, 100)}
}

type withAdapters struct {
	network.Network
	adapters *rdma.Adapters
}

func (n withAdapters) Adapters() *rdma.Adapters { return n.adapters }

// open creates a volume, and opens it from a machine with an adapter.
func (c rdmaCell) open(t *testing.T, name string, cfg client.Config) *client.Volume {
	t.Helper()
	cfg = c.Config(cfg)
	cfg.Network, cfg.RDMADevice, cfg.RDMAFallback = withAdapters{cfg.Network, c.fabric.Adapters()}, rdmatest.Device, func(err error) { c.warnings <- err }
	cell, err := client.Dial(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cell.Abandon)
	create(t, cell, name, 8*mib, 2, 1)
	return open(t, cell, name, writing)
}

// carries writes and reads 2 MiB, and reports whether that went over RDMA with a DSCP.
func (c rdmaCell) carries(t *testing.T, v *client.Volume, dscp uint8) bool {
	t.Helper()
	before := c.fabric.Bytes(dscp)
	data := pattern(uint64(time.Now().UnixNano()), 2*mib)
	write(t, v, data, 0)
	flush(t, v)
	holds(t, v, data, 0)
	return c.fabric.Bytes(dscp)-before >= 3*mib
}

// keepBusy uses the connections so often that none closes for idleness.
func (c rdmaCell) keepBusy(t *testing.T, v *client.Volume, d time.Duration) {
	t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(3 * time.Second) {
		write(t, v, pattern(1, 64*block), 0)
		flush(t, v)
	}
}

func (c rdmaCell) report(t *testing.T) (client.CellStatus, *admin.TransportInfo) {
	t.Helper()
	time.Sleep(2 * time.Second) // for a heartbeat
	status, err := c.Dial().Status(t.Context())
	servers, listErr := c.Dial().Servers(t.Context())
	if err := errors.Join(err, listErr); err != nil {
		t.Fatal(err)
	}
	return status, servers[0].Transport
}

func (c rdmaCell) wantWarning(t *testing.T, text string) {
	t.Helper()
	if len(c.warnings) != 1 {
		t.Fatalf("the client got %d warnings, want one with %q", len(c.warnings), text)
	}
	if err := <-c.warnings; !strings.Contains(err.Error(), text) {
		t.Errorf("the client was warned %q, want %q", err, text)
	}
}

func mentions(list []string, text string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return strings.Contains(s, text) })
}

func TestRDMAAndTCPClientsShareACell(t *testing.T) {
	for name, o := range map[string]Options{"plain": {}, "TLS": {TLS: true}, "trusted fabric": {TLS: true, TrustedFabric: true}} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := startRDMA(t, o, rdma.Settings{})
				if !c.carries(t, c.open(t, "new", client.Config{RDMA: "require"}), 0) {
					t.Error("a client that requires RDMA used TCP")
				}
				if c.carries(t, c.open(t, "old", client.Config{RDMA: "off"}), 0) {
					t.Error("a client with RDMA off used it")
				}
				status, server := c.report(t)
				if s := status.RDMA; s == nil || s.Servers != 3 || s.RDMAConnections < 3 || s.TCPConnections < 3 || mentions(status.Warnings, "RDMA") {
					t.Errorf("status: %+v, %q", s, status.Warnings)
				}
				if server.RDMADevice != "test0:1:0" || len(server.Fallbacks) != 1 || server.Fallbacks[0].Reason != "not-offered" {
					t.Errorf("server: %+v", server)
				}
			})
		})
	}
}

func TestACellWithoutRDMASaysNothingOfItUntilAClientAsks(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startRDMA(t, Options{}, rdma.Settings{Mode: rdma.Off})
		c.carries(t, c.open(t, "old", client.Config{RDMA: "off"}), 0)
		if status, server := c.report(t); status.RDMA != nil || len(server.Fallbacks) > 0 || server.TCPConnections == 0 {
			t.Errorf("%+v, %+v", status.RDMA, server)
		}
		c.carries(t, c.open(t, "new", client.Config{}), 0)
		c.wantWarning(t, "at the server: RDMA is off")
		if status, server := c.report(t); status.RDMA == nil || server.NoRDMA.Reason != "off" || len(server.Fallbacks) != 1 {
			t.Errorf("%+v, %+v", status.RDMA, server)
		}
	})
}

func TestConnectionsLeaveRDMAWhenItsLinkFailsAndReturnAfterwards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startRDMA(t, Options{TLS: true}, rdma.Settings{})
		v := c.open(t, "v", client.Config{})
		c.carries(t, v, 0)
		c.fabric.Cut(true)
		c.carries(t, v, 0)
		c.keepBusy(t, v, 20*time.Second)
		c.wantWarning(t, "did not come back")
		if status, _ := c.report(t); status.RDMA.RDMAConnections > 0 || !mentions(status.Warnings, "chunk server 1 and 2 more could not use RDMA") {
			t.Errorf("%+v, %q", status.RDMA, status.Warnings)
		}
		c.fabric.Cut(false)
		if c.keepBusy(t, v, time.Minute); !c.carries(t, v, 0) {
			t.Error("the connections stayed on TCP")
		}
		time.Sleep(11 * time.Minute)
		if status, _ := c.report(t); mentions(status.Warnings, "RDMA") || status.RDMA.TCPConnections > 0 || c.fabric.Open() > 0 {
			t.Errorf("idle: %+v, %q, %d queues", status.RDMA, status.Warnings, c.fabric.Open())
		}
	})
}

func TestRDMAConnectionsHaveTheirClassesDSCP(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startRDMA(t, Options{}, rdma.Settings{})
		mark := func(class string, dscp uint8) {
			settings, err := c.Dial().Class(t.Context(), class)
			if settings.DSCP = uint32(dscp); err == nil {
				_, err = c.Dial().SetClass(t.Context(), settings)
			}
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * time.Second)
		}
		mark("checkpoint", 10)
		mark("training", 26)
		training, checkpoint := c.open(t, "a", client.Config{}), c.open(t, "b", client.Config{Class: "checkpoint"})
		if !c.carries(t, training, 26) || !c.carries(t, checkpoint, 10) {
			t.Error("a new connection lacks its class's mark")
		}
		mark("training", 24)
		if c.keepBusy(t, training, 10*time.Second); !c.carries(t, training, 24) {
			t.Error("a busy connection kept its old mark")
		}
	})
}

func TestConnectionsBeyondTheRDMAMemoryUseTCP(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := startRDMA(t, Options{}, rdma.Settings{})
		c.carries(t, c.open(t, "v", client.Config{RDMAMemory: 2 * flow.Bytes}), 0)
		c.wantWarning(t, "at the client: other connections use all of rdma-memory")
		if status, _ := c.report(t); status.RDMA.RDMAConnections != 2 || !mentions(status.Warnings, "rdma-memory") {
			t.Errorf("%+v, %q", status.RDMA, status.Warnings)
		}
	})
}

func TestWhoRequiresRDMARefusesTCP(t *testing.T) {
	for want, modes := range map[string][2]rdma.Mode{
		"the server requires RDMA, which cannot be used: the client has no RDMA support": {rdma.Off, rdma.Require},
		"the server requires RDMA, which cannot be used: test packets":                   {rdma.Auto, rdma.Require},
		"this client requires RDMA, which cannot be used: test packets":                  {rdma.Require, rdma.Auto},
		"this client requires RDMA, which cannot be used: at the server: RDMA is off":    {rdma.Require, rdma.Off},
	} {
		t.Run(string(modes[0]+"/"+modes[1]), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c := startRDMA(t, Options{}, rdma.Settings{Mode: modes[1]})
				c.fabric.Cut(true)
				waits := make(chan string, 100)
				v := c.open(t, "v", client.Config{RDMA: string(modes[0]), Waiting: func(w client.Waiting) { waits <- w.Reason }})
				go v.WriteDurable(t.Context(), pattern(1, block), 0)
				if got := <-waits; !strings.Contains(got, want) {
					t.Errorf("the write waits for %q, want %q", got, want)
				}
				if modes[0] != rdma.Off {
					c.wantWarning(t, "leaving out a chunk server")
				}
				if status, _ := c.report(t); mentions(status.Warnings, "refused clients") != (modes[1] == rdma.Require) {
					t.Errorf("status warns: %q", status.Warnings)
				}
			})
		})
	}
}
