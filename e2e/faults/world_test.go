//go:build faults

package faults

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/e2e/inprocess"
	"strake/e2e/rig"
)

const (
	kib = 1 << 10
	mib = 1 << 20
	ms  = time.Millisecond

	shardLength = 64 * mib // the default of a real cell
	// smallDrive is the size of each drive in a cell that is 80% full.
	smallDrive = 1024 * mib
)

// cell describes the hardware of a scene.
type cell struct {
	servers int
	drives  int  // of each server; 0 means 1
	full    bool // 80% of its space holds data
	// weak drives manage only about 1,000 small requests a second, so that a scene can afford to saturate them.
	weak bool
	// slowNodes receive only as much as two cores can decrypt, so that a stream's requests mostly wait for each other.
	slowNodes bool
}

func (c cell) String() string {
	name := fmt.Sprintf("%dx%d", c.servers, max(c.drives, 1))
	if c.full {
		name += "-full"
	}
	if c.weak {
		name += "-weak"
	}
	if c.slowNodes {
		name += "-slow-nodes"
	}
	return name
}

func (c cell) drive() hardware.DriveModel {
	return hardware.DriveModel{Read: 6 * hardware.GB, Write: 3 * hardware.GB, Latency: ms / 10, SyncTime: ms / 5, AllFiles: true}
}

// world is a running scene.
type world struct {
	*rig.Rig
	cell
	t      *testing.T
	random *rand.Rand
	admin  *client.Cell
	nodes  []*hardware.Host
	model  hardware.DriveModel // of a healthy drive
	// checks verify the written data when the load has ended.
	checks []func()

	// These are set when the fault begins.
	end     time.Time
	busiest []part // the busiest drive of each server, from the busiest down
	faulty  []part
}

// part is one drive of a server.
type part struct{ server, drive int }

func newWorld(t *testing.T, c cell, seed uint64) *world {
	machines := rig.Machines{Servers: c.servers, MoreDrives: max(c.drives-1, 0), Drive: c.drive(),
		ServerLink: 100 * hardware.Gbit, NodeLink: 400 * hardware.Gbit, Connection: 2 * hardware.GB}
	if c.full {
		machines.DriveBytes = smallDrive
	}
	if c.slowNodes {
		machines.NodeLink = 2 * hardware.GB
	}
	w := &world{cell: c, t: t, random: rand.New(rand.NewPCG(seed, 0)), model: c.drive()}
	w.Rig = rig.Start(t, machines, inprocess.Options{ShardLength: shardLength, Seed: seed})
	w.admin = w.Dial(w.AddNode())
	if c.full {
		w.fill("ballast", int64(c.servers)*smallDrive*80/100*4/6/(4*mib)*(4*mib))
	}
	return w
}

// weaken gives the drives of a weak cell their speed. The load's set-up would take long at that.
func (w *world) weaken() {
	if w.weak {
		w.model.Read, w.model.Write = 4e6, 8e6
		w.eachDrive(func(p part) { w.driveAt(p).SetModel(w.model) })
	}
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) driveAt(p part) *hardware.Drive { return w.DrivesOf[p.server][p.drive] }

func (w *world) eachDrive(f func(part)) {
	for server, drives := range w.DrivesOf {
		for drive := range drives {
			f(part{server, drive})
		}
	}
}

// program starts a client on a node of its own.
func (w *world) program() *client.Cell {
	node := w.AddNode()
	w.nodes = append(w.nodes, node)
	return w.Dial(node)
}

func (w *world) create(program *client.Cell, name string, size int64) *client.Volume {
	_, err := program.CreateVolume(w.t.Context(), name, client.VolumeOptions{Size: size, K: 4, M: 2})
	w.must(err)
	v, err := program.Open(w.t.Context(), name, client.OpenOptions{Write: true})
	w.must(err)
	return v
}

// fill creates a volume that holds stamped data.
func (w *world) fill(name string, size int64) {
	v := w.create(w.admin, name, size)
	w.must(newStream(16).write(v, 0, size))
	w.must(v.Close())
}

// moved returns the bytes that the programs have sent and received.
func (w *world) moved() (bytes int64) {
	for _, node := range w.nodes {
		bytes += node.Sent() + node.Received()
	}
	return bytes
}

// traffic returns the bytes that each drive has moved.
func (w *world) traffic() map[part]int64 {
	bytes := map[part]int64{}
	w.eachDrive(func(p part) { bytes[p] = w.driveAt(p).BytesRead() + w.driveAt(p).BytesWritten() })
	return bytes
}

// rankDrives sets busiest by the traffic since an earlier count, so that a fault hits what the load uses.
func (w *world) rankDrives(before map[part]int64) {
	var all []part
	w.eachDrive(func(p part) { all = append(all, p) })
	now := w.traffic()
	slices.SortStableFunc(all, func(a, b part) int { return cmp.Compare(now[b]-before[b], now[a]-before[a]) })
	for _, p := range all {
		if !slices.ContainsFunc(w.busiest, func(other part) bool { return other.server == p.server }) {
			w.busiest = append(w.busiest, p)
		}
	}
}

// victim returns the busiest drive whose server has no fault yet.
func (w *world) victim() part {
	p := w.busiest[len(w.faulty)]
	w.faulty = append(w.faulty, p)
	return p
}

// verdicts returns when the cell first called a faulty drive slow, and how often it called a healthy one that.
func (w *world) verdicts() (named time.Time, wrong int) {
	servers, err := w.admin.Servers(w.t.Context())
	w.must(err)
	var faulty []uint64
	for _, s := range servers {
		for _, p := range w.faulty {
			if s.ID == uint64(w.Cell.Chunkds[p.server].ID()) {
				faulty = append(faulty, s.Devices[p.drive].ID)
			}
		}
	}
	events, err := w.admin.Events(w.t.Context(), 0, 1000)
	w.must(err)
	for _, e := range events {
		if e.Name != "device-limps" {
			continue
		}
		var device uint64
		_, err := fmt.Sscanf(e.Text, "device %d", &device)
		w.must(err)
		if !slices.Contains(faulty, device) {
			w.t.Logf("at %v, a healthy drive was blamed: %s", e.At.Format("04:05.000"), e.Text)
			wrong++
		} else if named.IsZero() {
			named = e.At
		}
	}
	return named, wrong
}
