package e2e

import (
	"flag"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/internal/skiptest"
)

var (
	overloadSeconds = flag.Int("overload.seconds", 6, "how long the overload lasts")
	overloadMiB     = flag.Int64("overload.mib", 16<<10, "the size of a volume: small ones are overwritten, and cleaned meanwhile")
)

const (
	overloadVolumes = 4
	overloadWrite   = 256 << 10 // bytes of a write
	overloadDepth   = 2         // writes of a volume on their way, which is enough for its devices
	overloadTimes   = 10
	mostEarlySeals  = 10
	// overloadOfBar is how long an overload must last for the bars to count: what was
	// measured for a few seconds says little.
	overloadOfBar = time.Minute

	// A rate has settled when it has not risen by more than settledWithin in two times of
	// measurement in a row; one of mostSettling times must show that.
	settledWithin = 1.02
	mostSettling  = 10
	// mostAfter is by how much the rate may be higher after the overload: with more, the one
	// before it was too low to show a fall.
	mostAfter = 1.1
)

// TestAnOverloadMovesNoVolumeAround writes to a cell of slow devices as fast as they
// go, then with ten times as many writes on their way, then as before: writers wait,
// and no write fails. It tells how fast the cell was before and after, and how many
// segments were left before they were full from its begin on; a long run first lets
// the rate settle, and holds both against their bars.
func TestAnOverloadMovesNoVolumeAround(t *testing.T) {
	skiptest.Long(t, "the long tests overload a cell")
	c := start(t, localcell.Options{Chunkds: 6, ChunkdArgs: []string{"--emulate-device", "read=20MiB,write=20MiB,iops=2000,latency=100us"}})
	tap := newSealTap(t, c.Cell)
	c.Cell = tap.address
	var volumes []*stream
	for i := range overloadVolumes {
		name := fmt.Sprintf("v%d", i)
		create(t, c, name, *overloadMiB<<20/4096)
		volumes = append(volumes, &stream{Volume: open(t, c, name, client.OpenOptions{Write: true})})
	}
	usual := time.Duration(*overloadSeconds) * time.Second / 2
	pressed(t, volumes, overloadDepth, usual/2) // segments grow, schedulers learn
	if 2*usual >= overloadOfBar {
		settle(t, volumes, usual/2)
	}
	before := pressed(t, volumes, overloadDepth, usual)
	t.Logf("%d seals before the overload", tap.forget())
	during := pressed(t, volumes, overloadDepth*overloadTimes, 2*usual)
	after := pressed(t, volumes, overloadDepth, usual)
	t.Logf("MiB/s: before %.1f, during %v of %d times as many writes %.1f, in the %v after %.1f: %.0f %%",
		before, 2*usual, overloadTimes, during, usual, after, 100*after/before)
	if 2*usual < overloadOfBar {
		t.Log("NOT CHECKED: that throughput is back to 90 %, and that few seals are early; `make overload` does")
	} else if after < 0.9*before {
		t.Errorf("%.1f MiB/s after the overload, %.1f before it: less than 90 %%", after, before)
	} else if after > mostAfter*before {
		t.Errorf("%.1f MiB/s after the overload, %.1f before it: that had not settled, and is no bar", after, before)
	}
	for i, v := range volumes {
		check(t, v.Flush(t.Context()))
		info, err := dial(t, c).Volume(t.Context(), v.Name())
		check(t, err)
		early, empty, of := tap.count(info.ID) // before the close, which seals whatever is open
		t.Logf("volume %d: %d of %d segments were sealed before they were full, %d of them empty; %d stripes moved", i, early, of, empty, v.Stats().Moves)
		if 2*usual >= overloadOfBar && early > mostEarlySeals {
			t.Errorf("volume %d: %d early seals, at most %d", i, early, mostEarlySeals)
		}
		check(t, v.Close())
		if _, _, of := tap.count(info.ID); of == 0 {
			t.Errorf("volume %d: no seal passed the tap", i)
		}
	}
}

// settle writes as usual until the rate rises no more, measured for d at a time.
func settle(t *testing.T, volumes []*stream, d time.Duration) {
	t.Helper()
	var rates []float64
	for n := 1; n <= mostSettling; n++ {
		rates = append(rates, pressed(t, volumes, overloadDepth, d))
		if n > 2 && slices.Max(rates[n-2:]) <= settledWithin*slices.Max(rates[:n-2]) {
			t.Logf("MiB/s until they settled, each %v: %.1f", d, rates)
			return
		}
	}
	t.Fatalf("MiB/s, each %v: %.1f: they do not settle", d, rates)
}

// stream is a volume that is written in sequence.
type stream struct {
	*client.Volume
	at atomic.Int64
}

// pressed keeps depth writes of each volume on their way for a while, and gives MiB a
// second that were acknowledged.
func pressed(t *testing.T, volumes []*stream, depth int, d time.Duration) float64 {
	t.Helper()
	p := make([]byte, overloadWrite)
	var done atomic.Int64
	var wg sync.WaitGroup
	begun := time.Now()
	for _, v := range volumes {
		for range depth {
			wg.Go(func() {
				for time.Since(begun) < d {
					if _, err := v.WriteAt(p, v.at.Add(overloadWrite)%(*overloadMiB<<20)); err != nil {
						t.Error(err)
						return
					}
					done.Add(overloadWrite)
				}
			})
		}
	}
	wg.Wait()
	return float64(done.Load()) / (1 << 20) / time.Since(begun).Seconds()
}
