//go:build faults

package faults

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/internal/errs"
)

// call is what one caller does again and again.
type call func(random *rand.Rand) error

// load is a number of callers.
type load struct {
	name    string
	callers func(*world) []call
	// every is the mean time between the starts of one caller's calls. Zero selects half of what the cell can do.
	every time.Duration
	// streams says that each call moves much data. Its rate counts only the time in calls.
	streams bool
	// longerBy extends both periods in which the rate is measured. A rate that depends on the placement of a
	// few segments is otherwise the ratio of two single draws.
	longerBy time.Duration
}

var (
	busyVolume      = load{name: "1-busy", callers: commits(1, 0), every: 4 * ms}
	throttledVolume = load{name: "1-throttled", callers: commitsAfterThrottling, every: 4 * ms}
	idleVolume      = load{name: "1-idle", callers: commits(1, 0), every: 310 * ms}
	busyVolumes     = load{name: "100-busy", callers: commits(100, 0), every: 150 * ms}
	idleVolumes     = load{name: "100-idle", callers: commits(100, 0), every: 2000 * ms}
	unflushed       = load{name: "100-unflushed", callers: commits(100, mib), every: 3000 * ms}
	newVolumes      = load{name: "new-volumes", callers: firstCommits, every: 400 * ms}
	halfLoadCommits = load{name: "half-load-commits", callers: commits(30, 0), longerBy: 10 * time.Second}
	halfLoadReads   = load{name: "half-load-reads", callers: reads(4*kib, 32)}
	smallReads      = load{name: "small-reads", callers: reads(4*kib, 1), every: 2 * ms}
	mediumReads     = load{name: "medium-reads", callers: reads(8*kib, 1), every: 3 * ms}
	hastyReads      = load{name: "reads-with-deadlines", callers: readsWithin(3 * ms), every: 20 * ms}
	edgeReads       = load{name: "unaligned-reads", callers: unalignedReads, every: 200 * ms}
	opens           = load{name: "opens", callers: opensVolume, every: 500 * ms}
	largeReads      = load{name: "large-reads", callers: reads(mib, 16), every: 400 * ms}
	heavyReads      = load{name: "heavy-reads", callers: reads(mib, 16), every: 200 * ms}
	wideWriter      = load{name: "wide-writer", callers: writeBursts(256 * mib), every: 1500 * ms, streams: true, longerBy: 20 * time.Second}
	shortWriter     = load{name: "writer", callers: writeBursts(32 * mib), every: 1000 * ms, streams: true}
	longWriter      = load{name: "long-writer", callers: writeBursts(160 * mib), every: 2000 * ms, streams: true}
	steadyWriters   = load{name: "steady-writers", callers: writesWithoutFlush(4), every: 10 * ms}
	streamReader    = load{name: "stream-reader", callers: readBursts(256 * mib), every: 1000 * ms, streams: true}
	fileSaves       = load{name: "file-system", callers: saves, every: 50 * ms}
)

// commits write and flush 4 KiB, after some bytes that were written without a flush. A program has ten volumes.
func commits(volumes, before int) func(*world) []call {
	return func(w *world) (callers []call) {
		var program *client.Cell
		for i := range volumes {
			if i%10 == 0 {
				program = w.program()
			}
			callers = append(callers, w.committer(w.create(program, fmt.Sprint("v", i), 4*mib), before))
		}
		return callers
	}
}

// firstCommits each come from a new volume, which has no segment yet.
func firstCommits(w *world) []call {
	program := w.program()
	return []call{func(random *rand.Rand) error {
		return w.committer(w.create(program, fmt.Sprint("v", random.Uint64()), 4*mib), 0)(random)
	}}
}

// commitsAfterThrottling has one volume, whose program has just been held up by its class's limit.
func commitsAfterThrottling(w *world) []call {
	w.limitClass(64 * mib)
	time.Sleep(3 * time.Second) // The limit reaches the servers.
	v := w.create(w.program(), "v", 32*mib)
	w.must(newStream(4).write(v, 0, v.Size()))
	return []call{w.committer(v, 0)}
}

func (w *world) committer(v *client.Volume, before int) call {
	block, bulk, stamps := make([]byte, 4*kib), make([]byte, before), map[int64]uint64{}
	w.checks = append(w.checks, func() {
		for at, want := range stamps {
			_, err := v.ReadAt(block, at)
			if got := binary.LittleEndian.Uint64(block); err != nil || got != want {
				w.t.Fatalf("the block at %d has the stamp %d, want %d: %v", at, got, want, err)
			}
		}
	})
	return func(random *rand.Rand) error {
		if before > 0 {
			bulk[0] = 1
			if _, err := v.WriteAt(bulk, mib); err != nil {
				return err
			}
		}
		at := random.Int64N(16) * 4 * kib
		stamps[at] = random.Uint64()
		binary.LittleEndian.PutUint64(block, stamps[at])
		_, err := v.WriteAt(block, at)
		return errors.Join(err, v.Flush(w.t.Context()))
	}
}

// dataSize is the size of the volume that readers use.
const dataSize = 512 * mib

func (w *world) openData() *client.Volume {
	w.fill("data", dataSize)
	v, err := w.program().Open(w.t.Context(), "data", client.OpenOptions{})
	w.must(err)
	return v
}

// reads are at random places.
func reads(size int64, depth int) func(*world) []call {
	return func(w *world) (callers []call) {
		v := w.openData()
		for range depth {
			p := make([]byte, size)
			callers = append(callers, func(random *rand.Rand) error { return readStamped(v, p, random.Int64N(dataSize/size)*size) })
		}
		return callers
	}
}

// readsWithin has several callers, which repeat a small read until it meets a deadline.
func readsWithin(deadline time.Duration) func(*world) []call {
	return func(w *world) []call {
		v := w.openData()
		read := func(random *rand.Rand) error {
			p, at := make([]byte, 4*kib), random.Int64N(dataSize/mib)*mib
			for ; ; time.Sleep(ms) {
				ctx, cancel := context.WithTimeout(w.t.Context(), deadline)
				_, err := v.ReadAtContext(ctx, p, at)
				cancel()
				if errs.KindOf(err) != errs.Deadline {
					return err
				}
			}
		}
		return slices.Repeat([]call{read}, 4)
	}
}

// unalignedReads take one block from one unit, and the rest from the next.
func unalignedReads(w *world) []call {
	v, p := w.openData(), make([]byte, mib)
	return []call{func(random *rand.Rand) error { return readStamped(v, p, random.Int64N(dataSize/mib-1)*mib+mib-4*kib) }}
}

// opensVolume opens a volume whose few stripes are in no map checkpoint, so that their headers must be listed.
func opensVolume(w *world) []call {
	w.fill("data", 16*mib)
	program, p := w.program(), make([]byte, 4*mib)
	return []call{func(*rand.Rand) error {
		v, err := program.Open(w.t.Context(), "data", client.OpenOptions{})
		if err != nil {
			return err
		}
		return errors.Join(readStamped(v, p, 0), v.Close())
	}}
}

// A stream at the speed of this hardware would take hours to simulate, so it comes in bursts.
func readBursts(length int64) func(*world) []call {
	return func(w *world) []call {
		v, s := w.openData(), newStream(16)
		return []call{func(*rand.Rand) error { return s.read(v, dataSize-length, length) }}
	}
}

func writeBursts(length int64) func(*world) []call {
	return func(w *world) []call {
		v, s, written := w.create(w.program(), "v", 1024*length), newStream(16), int64(0)
		w.checks = append(w.checks, func() { w.must(s.read(v, written-length, length)) })
		return []call{func(*rand.Rand) error {
			err := s.write(v, written, length)
			written += length
			return errors.Join(err, v.Flush(w.t.Context()))
		}}
	}
}

// writesWithoutFlush has one volume in each program. Their units are small enough to stay in a server's
// memory until the client flushes by itself.
func writesWithoutFlush(programs int) func(*world) []call {
	return func(w *world) (callers []call) {
		for i := range programs {
			v, p, written := w.create(w.program(), fmt.Sprint("v", i), 16*1024*mib), make([]byte, 256*kib), int64(0)
			p[0] = 1
			callers = append(callers, func(*rand.Rand) error {
				n, err := v.WriteAt(p, written)
				written += int64(n)
				return err
			})
		}
		return callers
	}
}

// saves create small files.
func saves(w *world) []call {
	ctx, program := w.t.Context(), w.program()
	_, err := program.CreateFileSystem(ctx, "files", client.FileSystemOptions{Size: 1024 * mib})
	w.must(err)
	files, err := filesys.Open(ctx, program, "files", filesys.Options{})
	w.must(err)
	w.checks = append(w.checks, func() { w.must(files.Close(ctx)) })
	return []call{func(random *rand.Rand) error {
		f, err := files.OpenFile(ctx, fmt.Sprint(random.Uint64()), os.O_WRONLY|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		_, err = fmt.Fprintf(f.Stream(ctx), "%8000s", "text")
		return errors.Join(err, f.Close(ctx))
	}}
}
