package qos

import (
	"cmp"
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"strake/client"
)

const (
	inferenceClients = 2
	inferenceBytes   = 4096
	// meanArrival is the mean time between two requests of one inference client.
	meanArrival = time.Millisecond

	// A stalling node or drive moves nothing for stallTime, on average once in meanStallInterval.
	stallTime, meanStallInterval = 20 * time.Millisecond, 500 * time.Millisecond

	sampleBytes  = mib
	batchSamples = 32
	// A node's loader has loaderDepth reads in flight, until prefetchedBatches are ready.
	loaderDepth, prefetchedBatches = 16, 2
)

// sleepAbout waits for the next event of a Poisson process.
func sleepAbout(mean time.Duration, random *rand.Rand) {
	time.Sleep(time.Duration(random.ExpFloat64() * float64(mean)))
}

// infer starts each read when it is due, however many are still in flight.
func (c *cluster) infer(ctx context.Context, number int, v *client.Volume, random *rand.Rand) {
	var reads sync.WaitGroup
	defer reads.Wait()
	for ; ctx.Err() == nil; sleepAbout(meanArrival, random) {
		due, p := time.Now(), c.current.Load()
		at := random.Int64N(cmp.Or(c.hotBytes, v.Size())/inferenceBytes) * inferenceBytes
		reads.Go(func() {
			c.read(v, make([]byte, inferenceBytes), at)
			p.addRead(number, due)
		})
	}
}

func stall(ctx context.Context, pause func(time.Duration), random *rand.Rand) {
	for ; ctx.Err() == nil; sleepAbout(meanStallInterval, random) {
		pause(stallTime)
	}
}

// train runs a node's accelerator, which computes one batch after another. The wait for the first batch does not count.
func (c *cluster) train(ctx context.Context, v *client.Volume, random *rand.Rand) {
	var loaders sync.WaitGroup
	defer loaders.Wait()
	samples := make(chan struct{}, prefetchedBatches*batchSamples)
	for range loaderDepth {
		own := rand.New(rand.NewPCG(random.Uint64(), 0))
		loaders.Go(func() { c.load(ctx, v, own, samples) })
	}
	demand := trainingShare * float64(c.servers) * float64(c.drive.Read) / trainingNodes
	compute := time.Duration(batchSamples * sampleBytes / demand * float64(time.Second))
	for step := 0; ; step++ {
		began := time.Now()
		for range batchSamples {
			select {
			case <-samples:
			case <-ctx.Done():
				return
			}
		}
		if step > 0 {
			c.current.Load().addStep(compute, time.Since(began))
		}
		time.Sleep(compute)
	}
}

// load reads random samples, for as long as the channel has room for them.
func (c *cluster) load(ctx context.Context, v *client.Volume, random *rand.Rand, samples chan<- struct{}) {
	sample := make([]byte, sampleBytes)
	for ctx.Err() == nil {
		c.read(v, sample, random.Int64N(v.Size()/sampleBytes)*sampleBytes)
		select {
		case samples <- struct{}{}:
		case <-ctx.Done():
		}
	}
}

func (c *cluster) read(v *client.Volume, p []byte, at int64) {
	if _, err := v.ReadAt(p, at); err != nil {
		c.t.Error(err)
	}
}
