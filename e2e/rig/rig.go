// Package rig runs the real servers and clients on the links and drives of package hardware, on fake time.
package rig

import (
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/meta/server"
)

const (
	nodeCores   = 192
	wireLatency = 50 * time.Microsecond
)

// Machines describes the hardware of a cell.
type Machines struct {
	// Each server has one drive, and MoreDrives further ones.
	Servers, MoreDrives int
	// Connection is the maximum rate of one connection.
	ServerLink, NodeLink, Connection hardware.Rate
	Drive                            hardware.DriveModel
	// DriveBytes is the capacity of a drive. Zero means 1 TiB.
	DriveBytes int64
}

// Rig is a running cell on modelled hardware.
type Rig struct {
	Cell   *inprocess.Cell
	Hosts  []*hardware.Host  // the chunk servers' hosts
	Drives []*hardware.Drive // the first drive of each server
	// DrivesOf has all drives, by server.
	DrivesOf [][]*hardware.Drive

	machines Machines
	sw       *hardware.Switch
}

// Start starts a cell, and must be called in a testing/synctest bubble. It fills in the options that
// concern hardware. The cell uses production timeouts.
func Start(t inprocess.T, m Machines, o inprocess.Options) *Rig {
	wires := memnet.New()
	wires.Latency = wireLatency
	r := &Rig{machines: m, sw: hardware.NewSwitch(wires, m.Connection)}
	for range m.Servers {
		r.Hosts = append(r.Hosts, r.sw.AddHost(m.ServerLink))
		drives := r.newDrives()
		r.Drives, r.DrivesOf = append(r.Drives, drives[0]), append(r.DrivesOf, drives)
	}
	// A bubble must not end while a piece still crosses a link.
	t.Cleanup(func() { time.Sleep(time.Minute) })
	o.Network, o.Direct, o.Host = wires, true, r.sw.AddHost(0)
	o.Timing = server.Timing{Control: time.Second} // The zero value would select the short times of tests.
	// Raising GOMAXPROCS instead would let several threads run the bubble's timers, which can crash the race detector.
	o.Client.Internal.Processors = nodeCores
	o.Chunkds, o.Disks, o.DiskBytes = m.Servers, r.disksOf, m.DriveBytes
	o.ChunkdHost = func(server int) network.Network { return r.Hosts[server] }
	r.Cell = inprocess.Start(t, o)
	r.Cell.WaitUp(r.Dial(r.AddNode()), m.Servers)
	return r
}

func (r *Rig) newDrives() (drives []*hardware.Drive) {
	for range 1 + r.machines.MoreDrives {
		drives = append(drives, hardware.NewDrive(memfs.New(memfs.Options{Capacity: r.machines.DriveBytes}), r.machines.Drive))
	}
	return drives
}

func (r *Rig) disksOf(server int) (disks []vfs.FS) {
	for _, drive := range r.DrivesOf[server] {
		disks = append(disks, drive)
	}
	return disks
}

// AddNode attaches a client machine.
func (r *Rig) AddNode() *hardware.Host { return r.sw.AddHost(r.machines.NodeLink) }

// Dial connects a new program on a node to the cell.
func (r *Rig) Dial(node *hardware.Host) *client.Cell {
	policy := r.Cell.Policy
	policy.Network = node
	return r.Cell.DialAs(policy)
}
