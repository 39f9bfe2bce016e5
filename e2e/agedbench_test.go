package e2e

import (
	"context"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
)

// agedBench is a cell with TLS and without read caches, and a client of it.
type agedBench struct {
	*testing.B
	cluster *localcell.Cluster
	cell    *client.Cell
}

func newAgedBench(b *testing.B) *agedBench {
	ca := identitytest.New(b, nil)
	a := &agedBench{B: b, cluster: testcell.New(b, localcell.Options{
		Binary: binary(b), Credentials: ca.Dir(identity.Admin, "admin"), ChunkdArgs: []string{"--read-cache", "0", "--scrub-cycle", "0"},
		Program: func(server string) (string, []string) {
			role := identity.Chunk
			if strings.HasPrefix(server, "meta") {
				role = identity.Meta
			}
			return binary(b), []string{"STRAKE_CREDENTIALS=" + ca.Dir(role, server)}
		},
	})}
	a.cell = a.dial()
	return a
}

func (a *agedBench) must(err error) {
	if err != nil {
		a.Error(err)
	}
}

func (a *agedBench) dial() *client.Cell {
	cell, err := a.cluster.Dial(a.Context())
	if err != nil {
		a.Fatal(err)
	}
	a.Cleanup(func() { a.must(cell.Close()) })
	return cell
}

// inParallel makes requests that move size bytes in all, and returns their rate in MiB a second.
func inParallel(size int64, length, depth int, request func(p []byte, at int64)) float64 {
	var next atomic.Int64
	var workers sync.WaitGroup
	buffers := make([][]byte, depth)
	for i := range buffers {
		buffers[i] = []byte(strings.Repeat("data", length/4))
	}
	began := time.Now()
	for _, p := range buffers {
		workers.Go(func() {
			for end := next.Add(int64(length)); end <= size; end = next.Add(int64(length)) {
				request(p, end-int64(length))
			}
		})
	}
	workers.Wait()
	return float64(size>>20) / time.Since(began).Seconds()
}

// filled returns the writer's handle of a volume that was written in order.
func (a *agedBench) filled(name string, size int64) *client.Volume {
	_, err := a.cell.CreateVolume(a.Context(), name, client.VolumeOptions{Size: size})
	a.must(err)
	v, err := a.cell.Open(a.Context(), name, client.OpenOptions{Write: true})
	if err != nil {
		a.Fatal(err)
	}
	inParallel(size, 4<<20, 16, func(p []byte, at int64) { _, err := v.WriteAt(p, at); a.must(err) })
	a.must(v.Flush(a.Context()))
	return v
}

// age gives a volume as many bytes of random 4 KiB writes as it has. It then writes one durable block a second.
func (a *agedBench) age(v *client.Volume) {
	overwrite := func(p []byte, _ int64) { _, err := v.WriteAt(p, rand.Int64N(v.Size()/4096)*4096); a.must(err) }
	inParallel(v.Size(), 4096, 32, overwrite)
	a.must(v.Flush(a.Context()))
	var journal sync.WaitGroup
	done := make(chan struct{})
	a.Cleanup(func() { close(done); journal.Wait() })
	journal.Go(func() {
		for tick := time.Tick(time.Second); ; {
			select {
			case <-done:
				return
			case <-tick:
				overwrite([]byte(strings.Repeat("note", 1024)), 0)
				a.must(v.Flush(context.Background()))
			}
		}
	})
}

func (a *agedBench) read(v *client.Volume) (mibPerSecond float64) {
	return inParallel(v.Size(), 4<<20, 16, func(p []byte, at int64) { _, err := v.ReadAt(p, at); a.must(err) })
}

// BenchmarkAgedPasses reads a volume three times after random writes, and compares each pass with a fresh volume's.
// The targets are 0.45 for the first with at most 1.05 bytes sent for each byte, and 0.85 for the third.
func BenchmarkAgedPasses(b *testing.B) {
	a := newAgedBench(b)
	fresh, aged := a.filled("fresh", 1<<30), a.filled("aged", 1<<30)
	a.age(aged)
	a.read(fresh) // It opens the connections.
	before := a.read(fresh)
	traffic := a.cell.Internal().Traffic().BytesReceived
	first := a.read(aged)
	b.ReportMetric(float64(a.cell.Internal().Traffic().BytesReceived-traffic)/float64(aged.Size()), "first-sent/byte")
	second, third := a.read(aged), a.read(aged)
	usual := (before + a.read(fresh)) / 2
	b.ReportMetric(usual, "fresh-MiB/s")
	b.ReportMetric(first/usual, "first-of-fresh")
	b.ReportMetric(second/usual, "second-of-fresh")
	b.ReportMetric(third/usual, "third-of-fresh")
}

// BenchmarkAgedOpen opens a volume of 2.5 GiB whose writer has not closed it after random writes. The target is
// 0.3 s of the reader's CPU time.
func BenchmarkAgedOpen(b *testing.B) {
	a := newAgedBench(b)
	a.age(a.filled("aged", 2560<<20))
	reader := a.dial()
	cpu := func() float64 {
		var usage syscall.Rusage
		a.must(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
		return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
	}
	before := cpu()
	v, err := reader.Open(b.Context(), "aged", client.OpenOptions{})
	if err != nil {
		b.Fatal(err)
	}
	_, err = v.ReadAt(make([]byte, 4096), 0)
	b.ReportMetric(cpu()-before, "cpu-s")
	a.must(err)
}
