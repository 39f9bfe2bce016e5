package store

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"

	"strake/chunkd/store/internal/device"
	"strake/internal/cpuyield"
	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
)

// workload touches every path: creates, small and large appends, discards, syncs
// of one and several shards, enough small appends to move log files and to pass
// them by, a fence, a finalize that drops a tail, a delete, reads through the engine and
// the cache, two lives.
func workload(m *model, fsys vfs.FS) {
	if Format(fsys, testID) != nil {
		return
	}
	m.formatted = true
	m.life(fsys, testOptions, func(r *run) {
		for id := range 4 {
			r.create(segment(id + 1))
		}
		r.append(1, 4096, false)
		r.append(2, 4096, true)
		r.append(1, 32<<10, false)
		r.read(1)
		r.sync(1, 2)
		r.append(2, 0, false)
		r.append(2, 16<<10, false)
		r.append(3, 12<<10, true)
		r.append(1, 4096, false)
		for range 5 {
			r.append(4, 8192, true)
		}
		r.fence(2, 6)
		r.append(1, 0, true)
		r.append(1, 20<<10, false)
		r.append(3, 4096, false)
		r.finalize(1, 3)
		r.read(1)
		r.read(2)
		r.delete(3)
		r.append(4, 4096, false)
	})
	m.life(fsys, besideInference(), func(r *run) {
		r.append(4, 4096, false)
		r.append(4, 40<<10, false)
		r.sync(4)
		r.create(5)
		for i := range 12 {
			r.append(5, 4096, i%2 == 0)
		}
		for range 5 {
			r.append(5, 8192, false)
		}
		r.sync(4, 5)
		r.fence(4, 7)
		r.delete(1)
		r.create(6)
		r.append(6, 12<<10, true)
		r.delete(6)
		r.append(5, 4096, false)
	})
}

// besideInference has the log written in pieces, and files freed in steps.
func besideInference() Options {
	opts := testOptions
	opts.Queue, opts.Yield = shortPieces{}, cpuyield.New()
	opts.Yield.Ask()
	return opts
}

type shortPieces struct{ device.Unqueued }

func (shortPieces) Piece() int { return 8 << 10 }

// countOps counts the disk operations of the workload without faults.
func countOps(t *testing.T) int64 {
	t.Helper()
	fault := faultfs.NewFault(newMem())
	m := newModel()
	workload(m, fault)
	for id, sh := range m.shards {
		for _, u := range sh.units {
			if sh.created && id != 2 && id != 3 && !u.synced {
				t.Fatalf("the workload itself fails: shard %d, seq %d", id, u.seq)
			}
		}
	}
	return fault.Ops()
}

var exhaustive = flag.Bool("exhaustive", false, "inject every variant of a fault at every operation")

// stride is the distance between the operations at which one variant of a fault is injected.
// Each test has four variants that begin at different operations, so by default every
// operation meets one of them.
func stride() int64 {
	switch {
	case *exhaustive:
		return 1
	case testing.Short():
		return 17
	}
	return 4
}

func TestPowerCutAfterEveryOperationKeepsPromises(t *testing.T) {
	ops := countOps(t)
	t.Logf("%d operations", ops)
	for variant, keep := range []int{0, 10, 50, 100} {
		t.Run(fmt.Sprintf("keep=%d", keep), func(t *testing.T) {
			t.Parallel()
			for n := 1 + int64(variant)%stride(); n <= ops+1; n += stride() {
				mem := newMem()
				fault := faultfs.NewFault(mem)
				fault.CutAt(n)
				m := newModel()
				workload(m, fault)
				after := mem.Crash(rand.New(rand.NewPCG(uint64(n), uint64(keep))), keep)
				if !t.Run(fmt.Sprintf("n=%d", n), func(t *testing.T) { m.verify(t, after) }) {
					return
				}
			}
		})
	}
}

func TestErrorAtEveryOperationKeepsPromises(t *testing.T) {
	ops := countOps(t)
	for i, e := range []syscall.Errno{syscall.EIO, syscall.ENOSPC} {
		for j, forever := range []bool{false, true} {
			t.Run(fmt.Sprintf("%v/forever=%v", e, forever), func(t *testing.T) {
				t.Parallel()
				for n := 1 + int64(2*i+j)%stride(); n <= ops; n += stride() {
					mem := newMem()
					fault := faultfs.NewFault(mem)
					if forever {
						fault.FailFrom(n, e)
					} else {
						fault.FailAt(n, e)
					}
					m := newModel()
					begun := traced(fmt.Sprint(t.Name(), n), func() { workload(m, fault) })
					after := mem.Crash(rand.New(rand.NewPCG(uint64(n), 1)), int(n%3)*50)
					if !t.Run(fmt.Sprintf("n=%d", n), func(t *testing.T) {
						m.verify(t, after)
						begun.end(t)
					}) {
						return
					}
				}
			})
		}
	}
}
