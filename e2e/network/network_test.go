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

// BenchmarkShapedLink measures inference reads of 4 KiB while a checkpoint from the same node fills the link.
func BenchmarkShapedLink(b *testing.B) {
	if os.Getenv("STRAKE_SHAPED_LINK") == "" {
		skiptest.Missing(b, "run `make bench-network`")
	}
	cell := dial(b)
	model, checkpoint := create(b, cell, "inference", modelSize), create(b, cell, "checkpoint", 16<<30)
	content := make([]byte, modelSize)
	rand.Read(content)
	_, err := model.WriteAt(content, 0)
	must(b, err)
	must(b, model.Flush(b.Context()))
	var written atomic.Int64
	for _, c := range []struct {
		name           string
		saves, enforce bool
		dscp           uint32
	}{
		{name: "alone"},
		{name: "both", saves: true, dscp: af41, enforce: true},
		{name: "marks", saves: true, dscp: af41}, // The cell forgets what it has learned while it does not enforce.
		{name: "unprotected", saves: true},
		{name: "enforcement", saves: true, enforce: true},
	} {
		b.Run(c.name, func(b *testing.B) {
			class, err := cell.Class(b.Context(), "inference")
			must(b, err)
			class.DSCP, class.Enforce = c.dscp, c.enforce
			_, err = cell.SetClass(b.Context(), class)
			must(b, err)
			if c.saves {
				defer save(b, checkpoint, content, &written)()
			}
			readOnSchedule(b, model, settling)
			before, began := written.Load(), time.Now()
			latencies := readOnSchedule(b, model, window)
			b.ReportMetric(float64(written.Load()-before)/mib/time.Since(began).Seconds(), "checkpoint-MiB/s")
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

// save appends to a volume as fast as it can, until stop is called.
func save(b *testing.B, v *client.Volume, content []byte, written *atomic.Int64) (stop func()) {
	const piece, depth = 4 * mib, 4
	ctx, cancel := context.WithCancel(b.Context())
	var writers sync.WaitGroup
	var end atomic.Int64
	end.Store(written.Load())
	for range depth {
		writers.Go(func() {
			for ctx.Err() == nil {
				if _, err := v.WriteAt(content[:piece], end.Add(piece)-piece); err != nil {
					b.Error(err)
					return
				}
				written.Add(piece)
			}
		})
	}
	return func() {
		cancel()
		writers.Wait()
		must(b, v.Flush(b.Context()))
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
