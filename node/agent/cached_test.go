package agent

import (
	"bytes"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/node/agent/cached"
	wire "strake/proto/agent"
	"strake/proto/pb"
)

// cacheStatus waits for the fills in progress, and returns what `strake cache show` prints.
func (a *application) cacheStatus() (s wire.CacheStatus) {
	if a.server.cache.enabled() {
		a.server.cache.store.Drain()
	}
	a.must(a.call("cache.show", nil, &s))
	return s
}

func TestVersionsShareCachedDataButNeverMixIt(t *testing.T) {
	t.Parallel()
	a := startNode(t, 16<<20).connect("")
	v1 := make([]byte, 4<<20) // with a hole at each end
	copy(v1[10_000:], randomBytes(3<<20))
	v2 := bytes.Clone(v1)
	copy(v2[1<<20:], randomBytes(8192))
	a.tag("v", "v1", 10_000, v1[10_000:][:3<<20])
	a.tag("v", "v2", 1<<20, v2[1<<20:][:8192])
	h1, h2 := a.open(wire.Open{Name: "v@v1"}), a.open(wire.Open{Name: "v@v2"})
	rng := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		off := rng.IntN(3 << 20)
		a.expect(h1, off, v1[off:][:rng.IntN(300_000)])
	}
	a.expect(h1, 0, v1)
	before := a.cacheStatus()
	a.expect(h2, 0, v2)
	if missed := a.cacheStatus().MissBytes - before.MissBytes; missed != 8192 {
		t.Errorf("the second version missed %d bytes, want the 8192 that changed", missed)
	}
	a.expect(h1, 0, v1)

	before = a.cacheStatus()
	a.expect(a.open(wire.Open{Name: "v"}), 0, v2)
	if after := a.cacheStatus(); after.HitBytes != before.HitBytes || after.MissBytes != before.MissBytes {
		t.Error("a volume was read through the cache")
	}
	a.must(a.call("close", params{"handle": h1.Handle}, nil))
	a.must(a.admin.RemoveSnapshot(t.Context(), "v@v1"))
	a.refused("a removed tag that is cached", a.call("open", wire.Open{Name: "v@v1"}, nil), errs.NotFound)
	a.tag("v", "v1", 20_000, []byte("again"))
	copy(v2[20_000:], "again")
	a.expect(a.open(wire.Open{Name: "v@v1"}), 0, v2)
}

func TestHalfADatasetHitsThroughTheAgent(t *testing.T) {
	t.Parallel()
	const sample, samples = 110_000, 152 // 16 MiB
	a, data := startNode(t, 8<<20).connect(""), randomBytes(sample*samples)
	a.tag("v", "v1", 0, data)
	h, rng := a.open(wire.Open{Name: "v@v1"}), rand.New(rand.NewPCG(1, 2))
	for epoch := 1; epoch <= 3; epoch++ {
		before := a.cacheStatus().HitBytes
		for _, i := range rng.Perm(samples) {
			a.expect(h, i*sample, data[i*sample:][:sample])
		}
		if share := float64(a.cacheStatus().HitBytes-before) / float64(len(data)); epoch > 1 && share < 0.45 {
			t.Errorf("epoch %d: %.3f hit, want at least 0.45", epoch, share)
		}
	}
}

func TestAPinnedTagIsServedFromDiskAfterARestart(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 4<<20), randomBytes(3<<20)
	n.tag("v", "v1", 8<<20, data)
	n.tag("w", "v1", 0, data)
	a := n.connect("")
	var first, rest wire.Prefetched
	h := a.open(wire.Open{Name: "v@v1"})
	a.must(a.call("cache.prefetch", wire.Prefetch{Handle: h.Handle, Length: 1 << 20, Pin: true}, &first))
	a.must(a.call("cache.prefetch", wire.Prefetch{Handle: h.Handle, Length: 1 << 40}, &rest))
	if first != (wire.Prefetched{FetchedBytes: 1 << 20, Next: 9 << 20, TotalBytes: 3 << 20}) ||
		rest != (wire.Prefetched{CachedBytes: 1 << 20, FetchedBytes: 2 << 20, Next: h.Size, TotalBytes: 3 << 20}) {
		t.Errorf("got %+v, then %+v", first, rest)
	}
	n.restart()
	a = n.connect("")
	a.expect(a.open(wire.Open{Name: "v@v1"}), 8<<20, data)
	if s := a.cacheStatus(); s.MissBytes != 0 || len(s.Pins) != 1 || s.Pins[0].CachedBytes != 3<<20 || n.metric("strake_cache_hit_bytes_total", "") != 3<<20 {
		t.Errorf("after a restart: %+v", s)
	}
	other := wire.Prefetch{Handle: a.open(wire.Open{Name: "w@v1"}).Handle, Length: 1 << 40}
	a.refused("a prefetch that does not fit", a.call("cache.prefetch", other, nil), errs.NoSpace)
	a.must(a.call("cache.unpin", params{"name": "default/v@v1"}, nil))
	a.must(a.call("cache.prefetch", other, nil))
	a.refused("a volume", a.call("cache.prefetch", wire.Prefetch{Handle: a.open(wire.Open{Name: "v"}).Handle}, nil), errs.InvalidArgument)
}

func TestShuffledPrefetchesBeginAtDifferentPlacesAndMissNothing(t *testing.T) {
	t.Parallel()
	a, data := startNode(t, 16<<20).connect(""), randomBytes(cached.RunBytes+1<<20)
	a.tag("v", "v1", 1<<20, data)
	// The two runs differ in length, which shows where a prefetch began.
	firstRuns := map[int64]bool{}
	for range 64 {
		h := a.open(wire.Open{Name: "v@v1"})
		var lengths []int64
		for step := (wire.Prefetched{}); step.Next < h.Size; {
			request := wire.Prefetch{Handle: h.Handle, Offset: step.Next, Length: 1, Shuffled: true}
			a.must(a.call("cache.prefetch", request, &step))
			lengths = append(lengths, step.CachedBytes+step.FetchedBytes)
		}
		if len(lengths) != 2 || lengths[0]+lengths[1] != int64(len(data)) {
			t.Fatalf("the steps covered %v bytes, want %d in two", lengths, len(data))
		}
		firstRuns[lengths[0]] = true
	}
	h := a.open(wire.Open{Name: "v@v1"})
	for off := 0; off < len(data); off += 1 << 20 {
		a.expect(h, 1<<20+off, data[off:][:1<<20])
	}
	if missed := a.cacheStatus().MissBytes; missed != 0 || len(firstRuns) != 2 {
		t.Errorf("%d bytes were not cached, and the prefetches began at %d places; want 0 and 2", missed, len(firstRuns))
	}
}

func TestADamagedOrUnusableCacheOnlyCostsHits(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 4<<20), randomBytes(1<<20)
	n.tag("v", "v1", 0, data)
	a := n.connect("")
	h := a.open(wire.Open{Name: "v@v1"})
	a.expect(h, 0, data)
	a.cacheStatus()
	file := filepath.Join(n.cfg.CacheDir, "strake-cache", "data")
	n.must(os.WriteFile(file, randomBytes(500_000), 0o600))
	a.expect(h, 0, data[:100])
	a.expect(h, 0, data)
	if s := a.cacheStatus(); s.HitBytes != 0 || s.CorruptReads == 0 {
		t.Errorf("with a damaged file: %+v", s)
	}

	second := n.cfg
	second.Socket += "2"
	_, err := Start(t.Context(), second)
	n.refused("a second agent on the cache", err, errs.Busy)

	n.cfg.CacheDir = file // not a directory
	n.restart()
	a = n.connect("")
	a.expect(a.open(wire.Open{Name: "v@v1"}), 0, data)
	if s := a.cacheStatus(); s.Problem == "" || n.metric("strake_cache_failing", "") != 1 {
		t.Errorf("with an unusable directory: %+v", s)
	}
}

func TestHitsAndMissesCountOnceTowardsAnObjective(t *testing.T) {
	t.Parallel()
	n, data := startNode(t, 16<<20), randomBytes(1<<20)
	n.tag("v", "v1", 0, data)
	class, err := n.admin.Class(t.Context(), "training")
	n.must(err)
	class.SLO, class.SLOBytes = time.Second, 8192
	_, err = n.admin.SetClass(t.Context(), class)
	n.must(err)
	n.restart() // a new session knows the objective at once
	a := n.connect("")
	h := a.open(wire.Open{Name: "v@v1"})
	for range 3 {
		a.expect(h, 0, data[:4096])
		a.cacheStatus()
	}
	a.expect(h, 0, data[:12288]) // the objective covers its miss, but not the whole call
	hits := a.cacheStatus().HitBytes
	n.restart() // the session reports as it closes
	reply, err := pb.NewClientLatencyClient(n.admin.Internal().Leader()).GetClientLatency(t.Context(), &pb.GetClientLatencyRequest{})
	n.must(err)
	if hits == 0 || len(reply.Calls) != 1 || reply.Calls[0].Hour.Timely+reply.Calls[0].Hour.Late != 3 {
		t.Errorf("got %v with %d bytes of hits, want 3 calls and some hits", reply, hits)
	}
}
