package scaleout

import (
	"encoding/binary"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/e2e/hardware"
	"strake/internal/membudget"
)

// bench runs workloads on a cell, whether its hardware is modelled or real.
type bench struct {
	machines
	t *testing.T
	// node connects a new client machine.
	node func() *client.Cell
	// sentByServers returns the bytes that the servers have sent to the nodes. With real processes, it also
	// includes what they have sent to each other.
	sentByServers func() int64
}

func (b *bench) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

// open opens a volume on a new node.
func (b *bench) open(name string) *client.Volume {
	v, err := b.node().Open(b.t.Context(), name, client.OpenOptions{})
	b.must(err)
	return v
}

// result is the outcome of a measurement.
type result struct {
	rate hardware.Rate
	// wire is the bytes that the servers sent, for each byte that the application moved.
	wire float64
}

// measure runs jobs at the same time, which move some bytes in all.
func (b *bench) measure(bytes int64, jobs ...func() error) result {
	began, sent := time.Now(), b.sentByServers()
	var all errgroup.Group
	for _, job := range jobs {
		all.Go(job)
	}
	b.must(all.Wait())
	took := time.Since(began)
	// Replies to canceled and unneeded requests count too, and may still be on their way.
	for last := sent; b.sentByServers()-last > 128<<10; time.Sleep(100 * time.Millisecond) {
		last = b.sentByServers()
	}
	return result{hardware.Rate(float64(bytes) / took.Seconds()), float64(b.sentByServers()-sent) / float64(bytes)}
}

// access says how a program goes through a range: in order, with depth requests in flight.
type access struct{ request, depth int }

var (
	plain = access{request: mib, depth: 1}
	deep  = access{request: 4 * mib, depth: 16}
	// narrow writes are too small to widen a writer, so they are stored as release 0.4.0 stores all data.
	narrow = access{request: mib / 2, depth: 128}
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
func (b *bench) write(name string, size int64) result { return b.writeAs(deep, name, size) }

func (b *bench) writeAs(a access, name string, size int64) result {
	node, ctx := b.node(), b.t.Context()
	_, err := node.CreateVolume(ctx, name, client.VolumeOptions{Size: size, K: dataShards, M: parityShards})
	b.must(err)
	v, err := node.Open(ctx, name, client.OpenOptions{Write: true})
	b.must(err)
	written := b.measure(size, func() error {
		err := a.each(0, size, func(p []byte, at int64) error {
			clear(p[:8])
			for i := 0; i < len(p) && at%mib == 0; i += mib {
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
	b.must(node.Close())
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
func (b *bench) read(a access, size int64, names ...string) result {
	// Each node would be a process with a memory budget of its own, whatever machine runs the rig.
	budgets := int64(len(names)) * gib
	membudget.Process().Add(budgets)
	defer membudget.Process().Add(-budgets)
	var jobs []func() error
	for _, name := range names {
		node := b.node()
		defer func() { b.must(node.Close()) }()
		v, err := node.Open(b.t.Context(), name, client.OpenOptions{})
		b.must(err)
		jobs = append(jobs, reading(v, a, 0, size))
	}
	return b.measure(size*int64(len(names)), jobs...)
}
