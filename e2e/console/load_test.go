//go:build chromium

package console

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/client/dataset"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
)

const (
	chunkServers = 8
	volumeBytes  = 32 << 20
)

// workload is a job that keeps a volume busy.
type workload struct {
	job, volume, class string
	reserved           int64 // bytes per second, if the machine is fast enough
	size               int   // of a request
	write              bool
	pause              func(elapsed time.Duration) time.Duration // after each request
}

var workloads = []workload{
	{"pretrain-7b", "tokens", "training", 96 << 20, 1 << 20, false, func(t time.Duration) time.Duration {
		return time.Duration(float64(8*time.Millisecond) * (1 + 0.25*math.Sin(t.Seconds()/9)))
	}},
	{"serve-chat", "weights", "inference", 16 << 20, 64 << 10, false, func(time.Duration) time.Duration { return 3 * time.Millisecond }},
	{"checkpoint-7b", "checkpoints", "checkpoint", 48 << 20, 1 << 20, true, func(t time.Duration) time.Duration {
		if phase := t % (40 * time.Second); phase > 10*time.Second {
			return 40*time.Second - phase
		}
		return 20 * time.Millisecond
	}},
}

// startBusyCell starts real servers in four racks, with a dataset and the workloads.
func startBusyCell(t *testing.T) (_ *localcell.Cluster, _ *client.Cell, stopLoad func()) {
	// The volumes would fit in a read cache, and its hits have no time at a device to chart.
	c := testcell.New(t, localcell.Options{Binary: *strake, Chunkds: chunkServers, ChunkdArgs: []string{"--read-cache", "0"}})
	for i, p := range c.Chunkds {
		must(t, p.Stop())
		must(t, p.Restart("--domain", fmt.Sprintf("zone%d/rack%d/store%d", i/4+1, i/2+1, i+1)))
	}
	must(t, c.WaitHealthy(t.Context()))
	cell, err := c.Dial(t.Context())
	must(t, err)
	t.Cleanup(func() { cell.Close() })
	for _, args := range [][]string{
		{"server", "calibrate", "--for", "2s"},
		{"class", "set", "inference", "--slo", "5ms", "--slo-size", "64KiB"},
		{"class", "set", "training", "--slo", "20ms"},
	} {
		if r, err := c.Run(t.Context(), args...); err != nil || r.Code != 0 {
			t.Fatalf("%q: %v: %s", args, err, r.Stderr)
		}
	}
	_, err = dataset.Import(t.Context(), cell, "manual@v1", dataset.ImportOptions{}, dataset.Path("../../docs"))
	must(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	stopLoad = func() { cancel(); running.Wait() }
	t.Cleanup(stopLoad)
	capacity := awaitCapacity(t, c, cell)
	for _, w := range workloads {
		w.reserved = min(w.reserved, capacity/4)
		job := cell.ForJob(w.job, w.class)
		v := w.prepare(t, job)
		running.Go(func() {
			if err := w.run(ctx, job, v); ctx.Err() == nil {
				t.Errorf("%s: %v", w.job, err)
			}
			v.Close()
		})
	}
	return c, cell, stopLoad
}

// awaitCapacity returns the bytes per second that jobs can reserve, once all devices are measured.
func awaitCapacity(t *testing.T, c *localcell.Cluster, cell *client.Cell) (bytes int64) {
	must(t, c.WaitStatus(t.Context(), "calibrated", func(client.CellStatus) bool {
		_, capacity, err := cell.Reservations(t.Context(), "")
		bytes = capacity.Total.Bytes
		return err == nil && capacity.Unmeasured == 0
	}))
	return bytes
}

func (w workload) prepare(t *testing.T, cell *client.Cell) *client.Volume {
	_, err := cell.Reserve(t.Context(), client.Reservation{Job: w.job, Class: w.class, Rate: client.Rate{Bytes: w.reserved}, TTL: 2 * time.Hour}, false)
	must(t, err)
	_, err = cell.CreateVolume(t.Context(), w.volume, client.VolumeOptions{Size: volumeBytes, Class: w.class})
	must(t, err)
	v, err := cell.Open(t.Context(), w.volume, client.OpenOptions{Write: true})
	must(t, err)
	data := make([]byte, volumeBytes)
	rand.Read(data)
	_, err = v.WriteAt(data, 0)
	must(t, errors.Join(err, v.Close()))
	v, err = cell.Open(t.Context(), w.volume, client.OpenOptions{Write: w.write})
	must(t, err)
	return v
}

// run does I/O until ctx ends. The time by which a request outlasts the pause counts as a stall.
func (w workload) run(ctx context.Context, cell *client.Cell, v *client.Volume) (err error) {
	buf, io, start := make([]byte, w.size), v.ReadAtContext, time.Now()
	if rand.Read(buf); w.write {
		io = v.WriteDurable
	}
	for n := int64(0); err == nil; n++ {
		began := time.Now()
		_, err = io(ctx, buf, n*7*int64(w.size)%volumeBytes)
		pause := w.pause(time.Since(start))
		cell.ReportStall(max(0, time.Since(began)-pause))
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
	}
	return err
}
