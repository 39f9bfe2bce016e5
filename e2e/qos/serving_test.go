package qos

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
)

const kvBlock = 2 * mib

// servingMix is what a model server asks for: embeddings, pages of an index, and the blocks of its KV cache.
var servingMix = [...]struct {
	name  string
	bytes int64
	write bool
	every time.Duration // on average
}{
	{"read of 4 KiB", 4 << 10, false, time.Millisecond},
	{"read of 64 KiB", 64 << 10, false, 4 * time.Millisecond},
	{"read of 2 MiB", kvBlock, false, 50 * time.Millisecond},
	{"durable write of 2 MiB", kvBlock, true, 500 * time.Millisecond},
}

// servingLatencies has a list for each kind of request in servingMix.
type servingLatencies [len(servingMix)][]time.Duration

// modelServer makes the requests of servingMix, each when it is due.
type modelServer struct {
	stop    func()
	written atomic.Int64 // the end of its KV blocks

	mu        sync.Mutex
	latencies servingLatencies // guarded by mu
}

func (c *cluster) startServing(program *client.Cell) *modelServer {
	ctx, cancel := context.WithCancel(c.t.Context())
	_, err := program.CreateVolume(ctx, "kv", client.VolumeOptions{Size: 16 << 30, Class: "inference"})
	c.must(err)
	kv, err := program.Open(ctx, "kv", client.OpenOptions{Write: true})
	c.must(err)
	dataset := c.open(program, "dataset", "inference")

	var running sync.WaitGroup
	s := &modelServer{stop: func() {
		cancel()
		running.Wait()
	}}
	serve := func(kind int, at int64) {
		due, p := time.Now(), make([]byte, servingMix[kind].bytes)
		p[0] = 1
		if !servingMix[kind].write {
			c.read(dataset, p, at)
		} else if _, err := kv.WriteDurable(c.t.Context(), p, s.written.Add(kvBlock)); err != nil {
			c.t.Error(err)
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		s.latencies[kind] = append(s.latencies[kind], time.Since(due))
	}
	for kind, request := range servingMix {
		random := c.newRandom()
		running.Go(func() {
			for ; ctx.Err() == nil; sleepAbout(request.every, random) {
				at := random.Int64N(dataset.Size()/request.bytes) * request.bytes
				running.Go(func() { serve(kind, at) })
			}
		})
	}
	return s
}

// take returns the latencies of the requests that have ended since the last call.
func (s *modelServer) take() (taken servingLatencies) {
	s.mu.Lock()
	defer s.mu.Unlock()
	taken, s.latencies = s.latencies, taken
	return taken
}

func (l servingLatencies) bytesRead() (sum int64) {
	for kind, request := range servingMix {
		if !request.write {
			sum += request.bytes * int64(len(l[kind]))
		}
	}
	return sum
}
