package qos

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/hardware"
	"strake/internal/skiptest"
)

const (
	ranksOfNode = 8
	// Each reader of a crowd keeps 64 MiB in flight.
	crowdReadBytes, crowdDepth = 4 * mib, 16
)

// crowd is many programs that read the dataset as fast as they can.
type crowd struct {
	programs []*client.Cell
	volumes  []*client.Volume
	read     []atomic.Int64 // the bytes that each has read
}

// newCrowd starts the programs of a training job. With agents, the ranks of a node share one client, as they do behind an agent.
func (c *cluster) newCrowd(readers int) *crowd {
	k := &crowd{read: make([]atomic.Int64, readers)}
	var node *hardware.Host
	var program *client.Cell
	for rank := range readers {
		if rank%ranksOfNode == 0 {
			node = c.AddNode()
		}
		if rank%ranksOfNode == 0 || !c.agents {
			program = c.Dial(node)
		}
		k.programs, k.volumes = append(k.programs, program), append(k.volumes, c.open(program, "dataset", "training"))
	}
	return k
}

// startReading has all programs of a crowd begin at once.
func (c *cluster) startReading(k *crowd) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var reads sync.WaitGroup
	for rank, v := range k.volumes {
		// The dataset repeats every 4 MiB, so a reader's reads can share one buffer. That saves the rig 12 GiB.
		buffer := make([]byte, crowdReadBytes)
		for range crowdDepth {
			random := c.newRandom()
			reads.Go(func() { c.readGreedily(ctx, v, buffer, random, &k.read[rank]) })
		}
	}
	return func() {
		cancel()
		reads.Wait()
	}
}

func (c *cluster) readGreedily(ctx context.Context, v *client.Volume, p []byte, random *rand.Rand, count *atomic.Int64) {
	for {
		n, err := v.ReadAtContext(ctx, p, random.Int64N(v.Size()/crowdReadBytes)*crowdReadBytes)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			c.t.Error(err)
			return
		}
		count.Add(int64(n))
	}
}

// take returns the bytes that the crowd has read since the last call, and the slowest reader's as a part of the mean.
func (k *crowd) take() (total int64, slowest float64) {
	var each []int64
	for i := range k.read {
		each = append(each, k.read[i].Swap(0))
		total += each[i]
	}
	return total, float64(slices.Min(each)) * float64(len(each)) / float64(total)
}

// extraBytes returns what the crowd has requested for hedges and degraded reads.
func (k *crowd) extraBytes() (sum int64) {
	for _, v := range k.volumes {
		sum += int64(v.Stats().ExtraBytes)
	}
	return sum
}

// Each reader waits for seconds, and gets a reply from a server only a few times a second.
func TestACrowdThatOverloadsTheDrivesGetsTheirRateInFairShares(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	s := scene{servers: 3, drive: hardware.DriveModel{Read: 50 * mib, Write: hardware.GB}, seed: 1, objective: 5 * time.Millisecond}
	s.play(t, func(c *cluster) {
		k := c.newCrowd(24)
		rate, slowest := c.overload(k)
		if extra := k.extraBytes() / mib; rate < 100 || slowest < 0.6 || extra > 100 {
			c.t.Errorf("the crowd got %.0f MiB/s, and its slowest reader %.2f of the mean; hedges took %d MiB", rate, slowest, extra)
		}
		c.t.Logf("%.0f MiB/s, and %.2f for the slowest", rate, slowest)
	})
}

// The scheduler shares a drive among tenants, however many readers each has.
func TestALoneReaderOfAnotherTenantIsNotPartOfTheCrowd(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	s := scene{servers: 3, drive: hardware.DriveModel{Read: 50 * mib, Write: hardware.GB}, seed: 1, objective: 5 * time.Millisecond}
	s.play(t, func(c *cluster) {
		const dataset = "other/dataset"
		c.must(c.write(c.admin, dataset, "training", int64(c.servers)*datasetBytes))
		lone := &crowd{volumes: []*client.Volume{c.open(c.Dial(c.AddNode()), dataset, "training")}, read: make([]atomic.Int64, 1)}
		defer c.startReading(c.newCrowd(16))()
		time.Sleep(time.Second)
		defer c.startReading(lone)()
		const seconds = 5
		time.Sleep(seconds * time.Second)
		bytes, _ := lone.take()
		share := float64(bytes) / seconds / float64(int64(c.servers)*int64(c.drive.Read))
		if share < 0.35 {
			c.t.Errorf("it got %.2f of the drives, want nearly half", share)
		}
		c.t.Logf("it got %.2f of the drives", share)
	})
}

func TestAReaderOfShortSlicesDoesNotReadAheadInACrowd(t *testing.T) {
	skiptest.Long(t, "it moves several gigabytes")
	s := scene{servers: 3, drive: hardware.DriveModel{Read: 50 * mib, Write: hardware.GB}, seed: 1, objective: 5 * time.Millisecond}
	s.play(t, func(c *cluster) {
		v := c.open(c.Dial(c.AddNode()), "dataset", "training")
		readSlice := func(start int64) (ahead uint64) {
			before, p := v.Stats().AheadBytes, make([]byte, 128<<10)
			for at := start; at < start+mib; at += int64(len(p)) {
				c.read(v, p, at)
			}
			time.Sleep(time.Second)
			return v.Stats().AheadBytes - before
		}
		alone := readSlice(32 * mib)
		defer c.startReading(c.newCrowd(16))()
		time.Sleep(time.Second)
		if crowded := readSlice(64 * mib); alone == 0 || crowded != 0 {
			c.t.Errorf("it has read %d bytes ahead alone, and %d in the crowd", alone, crowded)
		}
	})
}
