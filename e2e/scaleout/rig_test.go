package scaleout

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/e2e/internal/hardware"
	"strake/internal/membudget"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

const (
	mib = 1 << 20
	gib = 1 << 30

	shardLength = 64 * mib
	// Volumes have the default geometry.
	dataShards, parityShards = 4, 2
)

// machines describes the hardware of a cell. Each server has one drive and no read cache.
type machines struct {
	servers                          int
	serverLink, nodeLink, connection hardware.Rate
	drive                            hardware.DriveModel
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
	machines
	t      *testing.T
	cell   *inprocess.Cell
	sw     *hardware.Switch
	hosts  []*hardware.Host // of the chunk servers
	drives []*hardware.Drive
}

// startRig starts a cell. It must be called in a bubble.
func startRig(t *testing.T, m machines) *rig {
	wires := memnet.New()
	wires.Latency = 50 * time.Microsecond
	r := &rig{machines: m, t: t, sw: hardware.NewSwitch(wires, m.connection)}
	for range m.servers {
		r.hosts = append(r.hosts, r.sw.AddHost(m.serverLink))
		r.drives = append(r.drives, hardware.NewDrive(memfs.New(memfs.Options{}), m.drive))
	}
	// A bubble must not end while a piece still crosses a link.
	t.Cleanup(func() { time.Sleep(time.Minute) })
	r.cell = inprocess.Start(t, inprocess.Options{Network: wires, Direct: true, Chunkds: m.servers, ShardLength: shardLength,
		Host:       r.sw.AddHost(0),
		ChunkdHost: func(server int) network.Network { return r.hosts[server] },
		Disk:       func(server int) (vfs.FS, error) { return r.drives[server], nil }})
	r.cell.WaitUp(r.node(), m.servers)
	return r
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// node connects a new client machine.
func (r *rig) node() *client.Cell {
	policy := r.cell.Policy
	policy.Network = r.sw.AddHost(r.nodeLink)
	return r.cell.DialAs(policy)
}

// open opens a volume on a new node.
func (r *rig) open(name string) *client.Volume {
	v, err := r.node().Open(r.t.Context(), name, client.OpenOptions{})
	r.must(err)
	return v
}

// result is the outcome of a measurement.
type result struct {
	took time.Duration
	rate hardware.Rate
	// wire is the bytes that the servers sent, for each byte that the application moved.
	wire float64
}

// measure runs jobs at the same time, which move some bytes in all.
func (r *rig) measure(bytes int64, jobs ...func() error) result {
	began, sent := time.Now(), r.sentByServers()
	var all errgroup.Group
	for _, job := range jobs {
		all.Go(job)
	}
	r.must(all.Wait())
	took := time.Since(began)
	// Replies to canceled and unneeded requests count too, and may still be on their way.
	for last := sent; r.sentByServers()-last > 64<<10; time.Sleep(100 * time.Millisecond) {
		last = r.sentByServers()
	}
	return result{took, hardware.Rate(float64(bytes) / took.Seconds()), float64(r.sentByServers()-sent) / float64(bytes)}
}

func (r *rig) sentByServers() (bytes int64) {
	for _, h := range r.hosts {
		bytes += h.Sent()
	}
	return bytes
}

// access says how a program goes through a range: in order, with depth requests in flight.
type access struct{ request, depth int }

var (
	plain = access{request: mib, depth: 1}
	deep  = access{request: 4 * mib, depth: 16}
)

// each calls do with a buffer for each request from one offset to another.
func (a access) each(from, to int64, do func(p []byte, at int64) error) error {
	var taken atomic.Int64
	next := func() int64 { return from + (taken.Add(1)-1)*int64(a.request) }
	var workers errgroup.Group
	for range a.depth {
		workers.Go(func() (err error) {
			p := make([]byte, a.request)
			for at := next(); at < to && err == nil; at = next() {
				err = do(p, at)
			}
			return err
		})
	}
	return workers.Wait()
}

// write creates a volume, fills it and flushes. The data is zeros, which take no memory in the
// drives, except that each MiB begins with the offset of its end.
func (r *rig) write(name string, size int64) result {
	node, ctx := r.node(), r.t.Context()
	_, err := node.CreateVolume(ctx, name, client.VolumeOptions{Size: size, K: dataShards, M: parityShards})
	r.must(err)
	v, err := node.Open(ctx, name, client.OpenOptions{Write: true})
	r.must(err)
	written := r.measure(size, func() error {
		err := deep.each(0, size, func(p []byte, at int64) error {
			for i := 0; i < len(p); i += mib {
				binary.LittleEndian.PutUint64(p[i:], uint64(at)+uint64(i)+mib)
			}
			_, err := v.WriteAt(p, at)
			return err
		})
		if err != nil {
			return err
		}
		return v.Flush(ctx)
	})
	r.must(node.Close())
	return written
}

// reading returns a job that reads and checks a range of what write has stored.
func reading(v *client.Volume, a access, from, to int64) func() error {
	return func() error {
		return a.each(from, to, func(p []byte, at int64) error {
			_, err := v.ReadAt(p, at)
			for i := 0; i < len(p) && err == nil; i += mib {
				if stamp := binary.LittleEndian.Uint64(p[i:]); stamp != uint64(at)+uint64(i)+mib {
					err = fmt.Errorf("the MiB at %d has the stamp %d", at+int64(i), stamp)
				}
			}
			return err
		})
	}
}

// read has a new node for each name read the first bytes of that volume, all at the same time.
func (r *rig) read(a access, size int64, names ...string) result {
	// Each node would be a process with a memory budget of its own, whatever machine runs the rig.
	budgets := int64(len(names)) * gib
	membudget.Process().Add(budgets)
	defer membudget.Process().Add(-budgets)
	var jobs []func() error
	for _, name := range names {
		v := r.open(name)
		defer func() { r.must(v.Close()) }()
		jobs = append(jobs, reading(v, a, 0, size))
	}
	return r.measure(size*int64(len(names)), jobs...)
}
