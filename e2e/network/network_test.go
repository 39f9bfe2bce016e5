package network

import (
	"context"
	"crypto/rand"
	mathrand "math/rand/v2"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/internal/skiptest"
)

const (
	mib       = 1 << 20
	modelSize = 64 * mib
	readEvery = 2 * time.Millisecond
	// settling is how long the checkpoint runs before the window, in which the settings reach the servers and enforcement reacts.
	settling = 5 * time.Second
	window   = 10 * time.Second
	af41     = 34
)

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}

// BenchmarkShapedLink measures inference reads of 4 KiB while a checkpoint or training on the same node fills the link.
func BenchmarkShapedLink(b *testing.B) {
	if os.Getenv("STRAKE_SHAPED_LINK") == "" {
		skiptest.Missing(b, "run `make bench-network`")
	}
	cell := dial(b)
	model, dataset := create(b, cell, "inference", modelSize), create(b, cell, "training", modelSize)
	checkpoint := create(b, cell, "checkpoint", 1<<40)
	content := make([]byte, modelSize)
	rand.Read(content)
	for _, v := range []*client.Volume{model, dataset} {
		_, err := v.WriteAt(content, 0)
		must(b, err)
		must(b, v.Flush(b.Context()))
	}
	saving := &load{name: "checkpoint", volume: checkpoint, transfer: checkpoint.WriteAt}
	training := &load{name: "training", volume: dataset, transfer: func(p []byte, at int64) (int, error) { return dataset.ReadAt(p, at%modelSize) }}
	for _, c := range []struct {
		name    string
		beside  *load
		enforce bool
		dscp    uint32
	}{
		{name: "alone"},
		{name: "both", beside: saving, dscp: af41, enforce: true},
		{name: "marks", beside: saving, dscp: af41}, // The cell forgets what it has learned while it does not enforce.
		{name: "unprotected", beside: saving},
		{name: "enforcement", beside: saving, enforce: true},
		{name: "training-unprotected", beside: training},
		{name: "training-enforcement", beside: training, enforce: true},
	} {
		b.Run(c.name, func(b *testing.B) {
			class, err := cell.Class(b.Context(), "inference")
			must(b, err)
			class.DSCP, class.Enforce = c.dscp, c.enforce
			_, err = cell.SetClass(b.Context(), class)
			must(b, err)
			if c.beside != nil {
				defer c.beside.start(b)()
			}
			readOnSchedule(b, model, settling)
			if c.beside != nil {
				defer c.beside.measure(b)()
			}
			latencies := readOnSchedule(b, model, window)
			b.ReportMetric(latencies[len(latencies)/2].Seconds()*1000, "p50-ms")
			b.ReportMetric(latencies[len(latencies)*99/100].Seconds()*1000, "p99-ms")
			b.ReportMetric(0, "ns/op")
			enforcements, err := cell.Enforcements(b.Context())
			must(b, err)
			for _, e := range enforcements {
				b.Logf("enforcement is %s, and %.1f%% of the recent reads were late", e.State, 100*e.Late)
			}
		})
	}
}

// dial returns the cell once its six chunk servers are up.
func dial(b *testing.B) *client.Cell {
	cell, err := client.Dial(b.Context(), client.Config{Addresses: os.Getenv("STRAKE_CELL"), WaitForServers: true})
	must(b, err)
	b.Cleanup(func() { must(b, cell.Close()) })
	for {
		servers, err := cell.Servers(b.Context())
		must(b, err)
		if len(servers) == 6 {
			return cell
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// create opens a new volume of a class.
func create(b *testing.B, cell *client.Cell, class string, size int64) *client.Volume {
	_, err := cell.CreateVolume(b.Context(), class, client.VolumeOptions{Size: size, K: 4, M: 2, Class: class, Overcommit: true})
	must(b, err)
	v, err := cell.Open(b.Context(), class, client.OpenOptions{Write: true})
	must(b, err)
	b.Cleanup(func() { must(b, v.Close()) })
	return v
}

// load is a bulk workload, which reads or writes a volume in order.
type load struct {
	name     string
	volume   *client.Volume
	transfer func(p []byte, at int64) (int, error)
	// begun and done count the bytes of its transfers.
	begun, done atomic.Int64
}

// start runs the load as fast as it can, until stop is called.
func (l *load) start(b *testing.B) (stop func()) {
	const piece, depth = 4 * mib, 4
	ctx, cancel := context.WithCancel(b.Context())
	var workers sync.WaitGroup
	for range depth {
		workers.Go(func() {
			buffer := make([]byte, piece)
			rand.Read(buffer)
			for ctx.Err() == nil {
				if _, err := l.transfer(buffer, l.begun.Add(piece)-piece); err != nil {
					b.Error(err)
					return
				}
				l.done.Add(piece)
			}
		})
	}
	return func() {
		cancel()
		workers.Wait()
		must(b, l.volume.Flush(b.Context()))
	}
}

// measure returns a function that reports the load's rate since now, and how often it took a server for slow.
func (l *load) measure(b *testing.B) (report func()) {
	done, before, began := l.done.Load(), l.volume.Stats(), time.Now()
	return func() {
		after := l.volume.Stats()
		b.ReportMetric(float64(l.done.Load()-done)/mib/time.Since(began).Seconds(), l.name+"-MiB/s")
		b.ReportMetric(float64(after.HedgedReads-before.HedgedReads), "hedges")
		b.ReportMetric(float64(after.Moves-before.Moves), "moved-stripes")
	}
}

// readOnSchedule returns the sorted latencies of reads that are due at a fixed rate, each from the moment when it was due.
func readOnSchedule(b *testing.B, v *client.Volume, length time.Duration) []time.Duration {
	const block = 4096
	latencies, began := make([]time.Duration, length/readEvery), time.Now()
	var reads sync.WaitGroup
	for i := range latencies {
		due := began.Add(time.Duration(i) * readEvery)
		time.Sleep(time.Until(due))
		reads.Go(func() {
			if _, err := v.ReadAt(make([]byte, block), mathrand.Int64N(modelSize/block)*block); err != nil {
				b.Error(err)
			}
			latencies[i] = time.Since(due)
		})
	}
	reads.Wait()
	slices.Sort(latencies)
	return latencies
}
