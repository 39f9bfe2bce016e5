package scaleout

import (
	"runtime"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/e2e/internal/hardware"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	shardLength = 64 * mib
	nodeCores   = 192
	// Volumes have the default geometry.
	dataShards, parityShards = 4, 2
)

// machines describes the hardware of a cell. Each server has one drive, unless moreDrives is set, and no read cache.
type machines struct {
	servers, moreDrives              int
	serverLink, nodeLink, connection hardware.Rate
	drive                            hardware.DriveModel
	tls                              bool
}

// datacenter is a cell for GPU nodes. A small read takes 0.3 ms there.
func datacenter(servers int) machines {
	return machines{servers: servers, serverLink: 100 * hardware.Gbit, nodeLink: 400 * hardware.Gbit, connection: 2 * hardware.GB,
		drive: hardware.DriveModel{Read: 6 * hardware.GB, Write: 3 * hardware.GB, Latency: 200 * time.Microsecond, SyncTime: 500 * time.Microsecond}}
}

// slowLinks is a cell that only the servers' links limit.
func slowLinks(servers int, link hardware.Rate) machines {
	return machines{servers: servers, serverLink: link}
}

// rig is a running cell on modelled hardware.
type rig struct {
	bench
	cell   *inprocess.Cell
	sw     *hardware.Switch
	hosts  []*hardware.Host  // of the chunk servers
	drives []*hardware.Drive // the first of each
}

// startRig starts a cell. It must be called in a bubble.
func startRig(t *testing.T, m machines) *rig {
	wires := memnet.New()
	wires.Latency = 50 * time.Microsecond
	r := &rig{sw: hardware.NewSwitch(wires, m.connection)}
	r.bench = bench{machines: m, t: t, node: r.addNode, sentByServers: r.sentByHosts}
	for range m.servers {
		r.hosts = append(r.hosts, r.sw.AddHost(m.serverLink))
		r.drives = append(r.drives, hardware.NewDrive(memfs.New(memfs.Options{}), m.drive))
	}
	// A bubble must not end while a piece still crosses a link.
	t.Cleanup(func() { time.Sleep(time.Minute) })
	r.cell = inprocess.Start(t, inprocess.Options{Network: wires, Direct: true, TLS: m.tls, Chunkds: m.servers, ShardLength: shardLength,
		Host:       r.sw.AddHost(0),
		ChunkdHost: func(server int) network.Network { return r.hosts[server] },
		Disks:      r.disksOf})
	r.cell.WaitUp(r.node(), m.servers)
	return r
}

func (r *rig) disksOf(server int) []vfs.FS {
	disks := []vfs.FS{r.drives[server]}
	for range r.moreDrives {
		disks = append(disks, hardware.NewDrive(memfs.New(memfs.Options{}), r.drive))
	}
	return disks
}

func (r *rig) addNode() *client.Cell {
	// A client counts its cores when it connects.
	cores := runtime.GOMAXPROCS(nodeCores)
	defer runtime.GOMAXPROCS(cores)
	policy := r.cell.Policy
	policy.Network = r.sw.AddHost(r.nodeLink)
	return r.cell.DialAs(policy)
}

func (r *rig) sentByHosts() (bytes int64) {
	for _, h := range r.hosts {
		bytes += h.Sent()
	}
	return bytes
}
