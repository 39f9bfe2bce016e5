package scaleout

import (
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	sharedrig "strake/e2e/rig"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	shardLength = 64 * mib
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

// rig runs workloads on a cell with modelled hardware.
type rig struct {
	bench
	*sharedrig.Rig

	mu    sync.Mutex
	nodes []*hardware.Host // guarded by mu
}

// startRig starts a cell. It must be called in a bubble.
func startRig(t *testing.T, m machines) *rig {
	modelled := sharedrig.Machines{Servers: m.servers, MoreDrives: m.moreDrives, Drive: m.drive,
		ServerLink: m.serverLink, NodeLink: m.nodeLink, Connection: m.connection}
	r := &rig{Rig: sharedrig.Start(t, modelled, inprocess.Options{TLS: m.tls, ShardLength: shardLength})}
	r.bench = bench{machines: m, t: t, node: r.newNode, sentByServers: r.receivedByNodes}
	return r
}

func (r *rig) newNode() *client.Cell {
	node := r.AddNode()
	r.mu.Lock()
	r.nodes = append(r.nodes, node)
	r.mu.Unlock()
	return r.Dial(node)
}

// receivedByNodes counts at the nodes, because the servers' own counters include their probes of each other.
func (r *rig) receivedByNodes() (bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, node := range r.nodes {
		bytes += node.Received()
	}
	return bytes
}
