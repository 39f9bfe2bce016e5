package fusemount

import (
	"context"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/call"
	"strake/internal/membudget"
	"strake/internal/readahead"
)

const kernelRequest = 256 << 10

// distant is a file on fake time, of which every request takes a millisecond. Each part that the kernel
// asks for begins with its offset.
type distant struct {
	direct, prefetched atomic.Int64
	throttled, crowded atomic.Bool
	// A prefetch that begins at slowAt takes slowFor longer.
	slowAt  int64
	slowFor time.Duration
}

func (d *distant) fill(p []byte, offset int64) {
	time.Sleep(time.Millisecond)
	for i := 0; i < len(p); i += kernelRequest {
		binary.LittleEndian.PutUint64(p[i:], uint64(offset)+uint64(i))
	}
}

func (d *distant) ReadAt(_ context.Context, p []byte, offset int64) (int, error) {
	d.direct.Add(int64(len(p)))
	d.fill(p, offset)
	return len(p), nil
}

func (d *distant) Prefetch(ctx context.Context, p []byte, offset int64) error {
	if d.throttled.Load() {
		call.NoteThrottled(ctx)
	}
	if d.crowded.Load() {
		call.NoteCrowded(ctx)
	}
	if offset == d.slowAt {
		time.Sleep(d.slowFor)
	}
	d.prefetched.Add(int64(len(p)))
	d.fill(p, offset)
	return nil
}

// withDistantFile gives a test a function that reads a range. At the end the mount must have given
// back all memory.
func withDistantFile(t *testing.T, size int64, test func(t *testing.T, source *distant, read func(from, to int64))) {
	const budget = 1 << 30 // whatever the machine has
	membudget.Process().Add(budget)
	defer membudget.Process().Add(-budget)
	synctest.Test(t, func(t *testing.T) {
		a := newReadAhead(func() (context.Context, context.CancelFunc) { return context.WithCancel(context.Background()) })
		a.streams.cores = 1024 // CPU work takes no fake time.
		source, free := &distant{}, membudget.Process().Free()
		test(t, source, func(from, to int64) {
			buf := make([]byte, kernelRequest)
			for at := from; at < to; at += kernelRequest {
				result, err := a.Read(t.Context(), File{ID: 1, Size: size, Source: source}, buf, at)
				if err != nil || binary.LittleEndian.Uint64(result.(*reply).parts[0]) != uint64(at) {
					t.Errorf("wrong data at %d: %v", at, err)
					return
				}
				result.Done()
			}
		})
		time.Sleep(time.Minute)
		a.mu.Lock()
		defer a.mu.Unlock()
		if owed := free - membudget.Process().Free(); len(a.held.byChunk) > 0 || owed > 0 {
			t.Errorf("an idle mount holds %d chunks, and %d bytes of the budget", len(a.held.byChunk), owed)
		}
	})
}

func TestRanksThatJumpBetweenSlicesKeepTheirReadAhead(t *testing.T) {
	const size, tensor, slice = 8 << 30, 256 << 20, 32 << 20
	withDistantFile(t, size, func(t *testing.T, source *distant, read func(from, to int64)) {
		var ranks sync.WaitGroup
		for rank := range int64(tensor / slice) {
			ranks.Go(func() {
				for from := rank * slice; from < size; from += tensor {
					read(from, from+slice)
				}
			})
		}
		ranks.Wait()
		direct, all := float64(source.direct.Load())/size, float64(source.direct.Load()+source.prefetched.Load())/size
		t.Logf("%.2f of the bytes were not read ahead, and %.2f times the file was fetched", direct, all)
		if direct > 0.25 || all > 1.3 {
			t.Error("want at most 0.25 and 1.3")
		}
	})
}

func TestALongStreamWidensItsWindowAndFetchesEachByteOnce(t *testing.T) {
	const size = 2<<30 + 3<<20 + kernelRequest
	withDistantFile(t, size, func(t *testing.T, source *distant, read func(from, to int64)) {
		began := time.Now()
		read(0, size)
		// An ordinary window needs 256 round trips or more.
		if took, fetched := time.Since(began), source.direct.Load()+source.prefetched.Load(); took > 64*time.Millisecond || fetched != size {
			t.Errorf("%d bytes took %v, and %d were fetched", size, took, fetched)
		}
		read(0, size/2) // This one leaves a wide window behind.
	})
}

func TestAStreamKeepsItsWindowWhileItWaitsForAPrefetch(t *testing.T) {
	const size = 1 << 30
	withDistantFile(t, size, func(t *testing.T, source *distant, read func(from, to int64)) {
		source.slowAt, source.slowFor = size/2, 3*readahead.Idle
		began := time.Now()
		read(0, size)
		if took, fetched := time.Since(began), source.direct.Load()+source.prefetched.Load(); took < source.slowFor || fetched != size {
			t.Errorf("%d MiB took %v, and %d MiB were fetched", size>>20, took, fetched>>20)
		}
	})
}

func TestAStreamWidensItsWindowOnlyOnceItIsNoLongerThrottled(t *testing.T) {
	const part, ordinary = 256 << 20, 16 << 20
	withDistantFile(t, 4*part, func(t *testing.T, source *distant, read func(from, to int64)) {
		aheadAfter := func(from, to int64) int64 {
			read(from, to)
			time.Sleep(time.Second)
			return source.direct.Load() + source.prefetched.Load() - to
		}
		source.throttled.Store(true)
		if ahead := aheadAfter(0, part); ahead > ordinary {
			t.Errorf("a throttled stream has %d MiB fetched ahead", ahead>>20)
		}
		source.throttled.Store(false)
		if ahead := aheadAfter(part, 2*part); ahead <= ordinary {
			t.Errorf("afterwards it has only %d MiB fetched ahead", ahead>>20)
		}
	})
}

func TestShortSlicesAreNotReadAheadInACrowd(t *testing.T) {
	const slice, apart = 6 << 20, 64 << 20
	withDistantFile(t, 4*apart, func(t *testing.T, source *distant, read func(from, to int64)) {
		wasteOf := func(from int64) int64 {
			before := source.direct.Load() + source.prefetched.Load()
			read(from, from+slice)
			time.Sleep(time.Second)
			return source.direct.Load() + source.prefetched.Load() - before - slice
		}
		alone := wasteOf(apart)
		source.crowded.Store(true)
		if crowded := wasteOf(2 * apart); alone == 0 || crowded != 0 {
			t.Errorf("a slice has wasted %d bytes alone, and %d in a crowd", alone, crowded)
		}
	})
}
