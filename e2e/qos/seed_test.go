package qos

import (
	"math/rand/v2"
	"sync"

	"strake/internal/task"
)

// seededRuntime draws its random numbers from a seed. The leader places segments by them.
type seededRuntime struct {
	task.Runtime
	mu     sync.Mutex
	source *rand.PCG // guarded by mu
}

// seedRuntime replaces the process's runtime, so scenes cannot run in parallel.
func seedRuntime(seed uint64) (restore func()) {
	original := task.Real
	task.Real = &seededRuntime{Runtime: original, source: rand.NewPCG(seed, 1)}
	return func() { task.Real = original }
}

func (r *seededRuntime) Uint64() uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.source.Uint64()
}
