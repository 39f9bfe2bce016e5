package train

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"strake/client"
)

// Parameters of the loads that run alongside training in the mixed phase. Each kind of load has its own client.
const (
	burstRanks           = 4
	burstPause           = 5 * time.Second // as in MLPerf Storage
	inferenceBytes       = 4096
	inferencePause       = 2 * time.Millisecond
	maxInferenceOnlyTime = 10 * time.Second // maximum duration of the inference-only measurement
)

// repeat calls f, and again after each pause, until done is closed.
func repeat(done <-chan struct{}, pause time.Duration, f func() error) error {
	for {
		if err := f(); err != nil {
			return err
		}
		select {
		case <-done:
			return nil
		case <-time.After(pause):
		}
	}
}

// saveRepeatedly saves checkpoints of size bytes, and returns their rate in MiB/s.
func saveRepeatedly(ctx context.Context, cell Cell, size int64, done <-chan struct{}) (float64, error) {
	conn, err := client.Dial(ctx, client.Config{Addresses: cell.Address})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	state, steps, took := newState(burstRanks, size), int64(0), time.Duration(0)
	err = repeat(done, burstPause, func() error {
		began := time.Now()
		steps++
		err := state.save(ctx, conn, steps)
		took += time.Since(began)
		return err
	})
	return float64(steps*state.size()) / mib / took.Seconds(), err
}

// serveInference reads random blocks, one at a time, from the first `stored` bytes of the dataset, and
// returns their p99 latency in microseconds.
func serveInference(ctx context.Context, cell Cell, stored int64, done <-chan struct{}) (float64, error) {
	conn, err := client.Dial(ctx, client.Config{Addresses: cell.Address})
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	volume, err := conn.Open(ctx, datasetName, client.OpenOptions{Class: "inference"})
	if err != nil {
		return 0, err
	}
	defer volume.Close()
	var latencies []time.Duration
	block := make([]byte, inferenceBytes)
	err = repeat(done, inferencePause, func() error {
		began := time.Now()
		_, err := volume.ReadAtContext(ctx, block, rand.Int64N(stored/inferenceBytes)*inferenceBytes)
		latencies = append(latencies, time.Since(began))
		return err
	})
	slices.Sort(latencies)
	return float64(latencies[len(latencies)*99/100].Microseconds()), err
}
