package scrub

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/chunkd/format"
	"strake/chunkd/rebuild"
	"strake/chunkd/sched"
	"strake/chunkd/shardtest"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs/memfs"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
)

// listener is a metadata service that takes reports.
type listener struct {
	pb.MetaClient
	mu   sync.Mutex
	said []string // guarded by mu
	deaf int      // guarded by mu: so many reports fail first
}

func (l *listener) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, l)
}

func (l *listener) CheckShards(context.Context, *pb.CheckShardsRequest, ...grpc.CallOption) (*pb.CheckShardsReply, error) {
	return &pb.CheckShardsReply{}, nil
}

func (l *listener) ReportShards(_ context.Context, q *pb.ReportShardsRequest, _ ...grpc.CallOption) (*pb.ReportShardsReply, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.deaf > 0 {
		l.deaf--
		return nil, errs.New(errs.Unavailable, "", "no leader")
	}
	for _, r := range q.Reports {
		l.said = append(l.said, told(errs.Kind(r.Kind), r.Shard, r.Offset))
	}
	return &pb.ReportShardsReply{}, nil
}

func told(kind errs.Kind, s *pb.ShardRef, at uint64) string {
	return fmt.Sprintf("%v %d/%d.%d device %d at %d", kind, s.Segment, s.Shard, s.Generation, s.Device, at)
}

func startScrubber(cfg Config) *Scrubber {
	cfg.Rebuilder = rebuild.New(rebuild.Config{})
	return New(cfg)
}

// workOn works on shard 0's store, and finds the other shards in theirs.
func workOn(r *shardtest.Segment) rebuild.Work {
	return rebuild.Work{Device: &rebuild.Device{ID: 1, Store: r.Stores[0], Sched: &shardtest.Scheduler{Bytes: 1 << 20}}, Coders: &r.Coders, Remote: r, Pace: shardtest.Unlimited, Together: shardtest.InOrder}
}

// scrubOf gives the scrub of a shard's device, which begins no cycle by itself.
func scrubOf(r *shardtest.Segment, i layout.ShardIndex, s sched.Scheduler) (*deviceScrub, *listener) {
	heard := &listener{}
	sc := startScrubber(Config{Devices: []rebuild.Device{{ID: layout.DeviceID(i + 1), Store: r.Stores[i], Sched: s}}, Meta: heard, Cycle: -1, BlockHashes: r.Hashes.Load})
	r.T.Cleanup(sc.Close)
	return sc.scrubs[0], heard
}

// expectFindings holds what a scrub counted, listed and reported against what it should have.
func expectFindings(r *shardtest.Segment, s *deviceScrub, heard *listener, want ...string) {
	r.T.Helper()
	st := s.status()
	var listed []string
	for _, f := range st.Findings {
		kind := errs.Corrupt
		if len(heard.said) > len(listed) && heard.said[len(listed)] == told(errs.Internal, f.Shard, f.Offset) {
			kind = errs.Internal
		}
		listed = append(listed, told(kind, f.Shard, f.Offset))
	}
	if got := fmt.Sprint(listed); int(st.Found) != len(want) || got != fmt.Sprint(want) || fmt.Sprint(heard.said) != fmt.Sprint(want) {
		r.T.Errorf("%d found, listed %v, reported %v; want %v", st.Found, listed, heard.said, want)
	}
}

// TestScrubFindsWrongBytes on data shards and on parity.
func TestScrubFindsWrongBytes(t *testing.T) {
	for _, shard := range []layout.ShardIndex{0, shardtest.Parity} {
		r := shardtest.New(t)
		s, heard := scrubOf(r, shard, &shardtest.Scheduler{Bytes: 1 << 20})
		s.cycle(t.Context())
		expectFindings(r, s, heard)
		r.Flip(shard, 2)
		s.cycle(t.Context())
		expectFindings(r, s, heard, fmt.Sprintf("corrupt 5/%d.1 device %d at 4096", shard, shard+1))
		if st := s.status(); st.Shards != 1 || st.Cycles != 2 {
			t.Errorf("%d shards in the cycle, %d cycles; want 1 and 2", st.Shards, st.Cycles)
		}
	}
}

func TestASweepMissesADataFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := shardtest.New(t)
		s, heard := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
		synctest.Wait() // for the inventory
		r.Must(r.Disks[0].Remove("shards/" + format.ShardFileName(r.Ref(0, 1).ShardKey, 1)))
		time.Sleep(2 * firstSweep)
		s.owner.Close()
		if want := []string{"corrupt 5/0.1 device 1 at 0"}; !slices.Equal(heard.said, want) {
			t.Errorf("reported %v, want %v", heard.said, want)
		}
	})
}

func TestScrubReadsWhatIsDurableOfAnOpenShard(t *testing.T) {
	r := shardtest.NewOpen(t, 0)
	r.Append(build.New(&r.Coders), shardtest.Stripes+1) // not synced
	s, heard := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
	s.cycle(t.Context())
	expectFindings(r, s, heard)
	r.Flip(0, 2)
	s.cycle(t.Context())
	expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 4096")
}

// overtaken is a store in which something happens before each read.
type overtaken struct {
	rebuild.Store
	by func()
}

func (o overtaken) Read(ref frame.ShardRef, ranges []frame.ReadRange, dst []byte) (int, error) {
	o.by()
	return o.Store.Read(ref, ranges, dst)
}

func TestScrubBlamesNoShardForWhatItsSealCutOff(t *testing.T) {
	r := shardtest.NewOpen(t, 0)
	st, ref, seal := r.Stores[0], r.Ref(0, 1), r.Seal.Shards[0]
	r.Append(build.New(&r.Coders), shardtest.Stripes+1)
	r.Must(st.Sync(1, st.Incarnation(), []frame.ShardRef{ref}))
	s, heard := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
	s.dev.Store = overtaken{st, func() { r.Must(st.Finalize(ref, shardtest.Stripes, seal)) }}
	if first, second := s.check(t.Context(), ref), s.check(t.Context(), ref); first || !second {
		t.Errorf("through at the first look: %v, at the second: %v; want the second", first, second)
	}
	expectFindings(r, s, heard)
}

// crowded is a scheduler that refuses some requests at the door.
type crowded struct {
	shardtest.Scheduler
	refuse int
}

func (c *crowded) Do(ctx context.Context, tag sched.Tag, fn func()) error {
	if c.refuse > 0 {
		c.refuse--
		return errs.New(errs.Overloaded, "", "2048 requests wait for the device")
	}
	return c.Scheduler.Do(ctx, tag, fn)
}

// TestScrubBlamesNoShardForABusyDevice: a shard that could not be read is looked at
// again, and is not lost.
func TestScrubBlamesNoShardForABusyDevice(t *testing.T) {
	r := shardtest.New(t)
	s, heard := scrubOf(r, 1, &crowded{Scheduler: shardtest.Scheduler{Bytes: 1 << 20}, refuse: 1})
	s.cycle(t.Context())
	expectFindings(r, s, heard)
	if st := s.status(); st.Shards != 1 || st.Bytes != shardtest.Stripes*layout.BlockSize {
		t.Errorf("%d shards and %d bytes were checked in the end, want 1 and %d", st.Shards, st.Bytes, shardtest.Stripes*layout.BlockSize)
	}
}

// ahead lists stripes as a newer build wrote them.
type ahead struct{ rebuild.Store }

func (a ahead) List(ref frame.ShardRef, from layout.Seq, most int) ([]byte, int, layout.Seq, error) {
	b, n, next, err := a.Store.List(ref, from, most)
	b = slices.Clone(b)
	for at := 0; at < len(b); {
		size, _ := stripe.Length(b[at:])
		h := b[at:][:size]
		h[4]++
		binary.LittleEndian.PutUint32(h[size-4:], crc32.Checksum(h[:size-4], stripe.Castagnoli))
		at += size
	}
	return b, n, next, err
}

// TestScrubBlamesNoShardOfANewerBuild: what it can't read is not damaged, and must not be
// made again.
func TestScrubBlamesNoShardOfANewerBuild(t *testing.T) {
	r := shardtest.New(t)
	s, heard := scrubOf(r, 1, &shardtest.Scheduler{Bytes: 1 << 20})
	s.dev.Store = ahead{s.dev.Store}
	if _, _, err := s.verify(t.Context(), r.Ref(1, 1)); errs.KindOf(err) != errs.Version {
		t.Fatalf("verified: %v", err)
	}
	s.cycle(t.Context())
	expectFindings(r, s, heard)
}

// deepScrub compares the row's parity as the server of its parity shard does.
func deepScrub(r *shardtest.Segment, s *deviceScrub) {
	s.compareAt(r.T.Context(), r.Ref(shardtest.Parity, 1), workOn(r), func() (*pb.RebuildShard, error) { return r.Request(shardtest.Parity, 1, 0, 1, shardtest.Parity), nil })
}

func TestADeepScrubFollowsAShardThatMoved(t *testing.T) {
	r := shardtest.New(t)
	r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
	workOn(r).Rebuild(t.Context(), r.Request(0, 2, 1, 2))
	s, heard := scrubOf(r, shardtest.Parity, &shardtest.Scheduler{Bytes: 1 << 20})
	generation := uint32(0)
	s.compareAt(t.Context(), r.Ref(shardtest.Parity, 1), workOn(r), func() (*pb.RebuildShard, error) {
		placed := r.Request(shardtest.Parity, 1, 0, 1, shardtest.Parity)
		generation++
		placed.Sources[0].Generation = generation
		return placed, nil
	})
	if n := s.status().Skipped; n > 0 || len(heard.said) > 0 {
		t.Errorf("%d skipped, %v reported", n, heard.said)
	}
}

// TestADeepScrubFindsParityThatIsNotTheDatas, though each unit has its checksum.
func TestADeepScrubFindsParityThatIsNotTheDatas(t *testing.T) {
	for _, odd := range []layout.Seq{0, 2} {
		r := shardtest.NewWithBadParity(t, odd)
		s, heard := scrubOf(r, shardtest.Parity, &shardtest.Scheduler{Bytes: 1 << 20})
		s.cycle(t.Context())
		deepScrub(r, s)
		if odd == 0 {
			expectFindings(r, s, heard)
		} else {
			expectFindings(r, s, heard, "internal 5/2.1 device 3 at 4096")
		}
		for _, f := range s.status().Findings {
			if !strings.Contains(f.Message, "volume with id 1 ") || !strings.Contains(f.Message, "cannot tell") || strings.Contains(f.Message, " rm ") {
				t.Errorf("%q: want the volume, the doubt, and no advice to remove it", f.Message)
			}
		}
		if st := s.status(); st.ParityCompared != shardtest.Stripes*layout.BlockSize {
			t.Errorf("%d bytes of parity compared, want %d", st.ParityCompared, shardtest.Stripes*layout.BlockSize)
		}
	}
}

// TestADeepScrubGoesOnBehindWrongBytes: they are reported, and the other stripes compared.
func TestADeepScrubGoesOnBehindWrongBytes(t *testing.T) {
	r := shardtest.NewWithBadParity(t, 3)
	r.Flip(0, 2)
	s, heard := scrubOf(r, shardtest.Parity, &shardtest.Scheduler{Bytes: 1 << 20})
	deepScrub(r, s)
	expectFindings(r, s, heard, "corrupt 5/0.1 device 1 at 0", "internal 5/2.1 device 3 at 8192")
	if st := s.status(); st.ParityCompared != 2*layout.BlockSize {
		t.Errorf("%d bytes of parity compared, want %d", st.ParityCompared, 2*layout.BlockSize)
	}
}

// TestACycleReadsTheLargestDeviceInItsTime, whatever it takes a second.
func TestACycleReadsTheLargestDeviceInItsTime(t *testing.T) {
	for _, bytes := range []int64{0, 1 << 40, 40 << 40, 500 << 40, 1 << 60} {
		rate := neededRate(bytes, DefaultCycle)
		if days := float64(bytes) / float64(rate) / 86400; days > 6 || rate < minRate {
			t.Errorf("%d bytes at %d a second take %.1f days of 7", bytes, rate, days)
		}
	}
}

// TestACycleThatWillEndLateSaysSo: an eighth is read in half of the time.
func TestACycleThatWillEndLateSaysSo(t *testing.T) {
	const cycle = 8 * time.Hour
	r := shardtest.New(t)
	sc := startScrubber(Config{Devices: []rebuild.Device{{ID: 1, Store: r.Stores[0], Sched: &shardtest.Scheduler{Bytes: 1 << 20}}}, Meta: &listener{}, Cycle: cycle})
	t.Cleanup(sc.Close)
	s := sc.scrubs[0]
	reads := func(bytes uint64) {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.running, s.began = true, time.Now().Add(-cycle/2)
		s.stats.Bytes, s.stats.TotalBytes = bytes, 8<<20
	}
	reads(1 << 20)
	if late := time.Duration(s.status().LateS) * time.Second; late < 3*cycle-time.Minute || late > 3*cycle+time.Hour {
		t.Errorf("it will be %v late, want about %v", late, 3*cycle)
	}
	reads(7 << 20)
	if late := s.status().LateS; late != 0 {
		t.Errorf("in time, and %d s late", late)
	}
}

func TestAScrubTellsWhenItEndedAndWhenItIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sc := startScrubber(Config{Meta: &listener{}, Cycle: time.Hour, Devices: []rebuild.Device{{ID: 1, Store: empty{listed: func() {}}}}})
		defer sc.Close()
		first := time.Now().Add(firstScrub)
		if got := sc.scrubs[0].status(); got.FinishedUnix != 0 || got.NextUnix != first.Unix() {
			t.Errorf("before the first cycle, at %d: %v", first.Unix(), got)
		}
		time.Sleep(2 * firstScrub)
		if got := sc.scrubs[0].status(); got.FinishedUnix != first.Unix() || got.NextUnix != first.Add(time.Hour).Unix() {
			t.Errorf("after the first cycle, at %d: %v", first.Unix(), got)
		}
	})
}

func TestACycleThatIsAskedForIsNotMixedWithTheOneBefore(t *testing.T) {
	s := newScrub(&Scrubber{}, rebuild.Device{Store: empty{}})
	s.stats.Deep, s.stats.Shards, s.stats.TotalShards = true, 4, 4
	s.start(false)
	if got := s.status(); !got.Running || got.Deep || got.Queued || got.Shards != 0 || got.TotalShards != 0 {
		t.Errorf("a plain cycle after a deep one that has ended: %v", got)
	}
	s.running, s.stats.Deep = true, false
	s.start(true)
	if got := s.status(); got.Deep || !got.Queued || got.Shards != 4 {
		t.Errorf("a deep cycle after a plain one that runs: %v", got)
	}
}

func TestAFailedDeviceFinishesNoCycle(t *testing.T) {
	s := newScrub(&Scrubber{cfg: Config{Cycle: time.Hour}}, rebuild.Device{Store: failedStore{empty{listed: func() {}}}})
	s.cycle(t.Context())
	if got := s.status(); got.Cycles != 0 || got.FinishedUnix != 0 || got.NextUnix != 0 || !got.Failed {
		t.Errorf("nothing was read: %v", got)
	}
}

type failedStore struct{ empty }

func (failedStore) Err() error { return errs.New(errs.Unavailable, "", "the device failed") }

// shelf is a store of finalized shards without stripes, one of each of some segments.
type shelf struct {
	empty
	segments []layout.SegmentID
	read     func(layout.SegmentID) error
}

func (s shelf) Each(visit func(store.Stat) bool) {
	for _, id := range s.segments {
		visit(store.Stat{Ref: frame.ShardRef{ShardKey: layout.ShardKey{Segment: id}}, State: store.StateFinalized})
	}
}

func (shelf) MoveLog() {}

func (shelf) Stat(ref frame.ShardRef) (store.Stat, error) {
	return store.Stat{Ref: ref, State: store.StateFinalized}, nil
}

func (s shelf) List(ref frame.ShardRef, _ layout.Seq, _ int) ([]byte, int, layout.Seq, error) {
	return nil, 0, 0, s.read(ref.Segment)
}

// scrub gives the shelf's, which begins no cycle by itself.
func (s shelf) scrub(t *testing.T, meta Meta) *deviceScrub {
	sc := startScrubber(Config{Meta: meta})
	t.Cleanup(sc.Close)
	return newScrub(sc, rebuild.Device{ID: 1, Store: s})
}

// unreadable is a shelf of two shards that fail in one way.
func unreadable(kind errs.Kind) shelf {
	return shelf{segments: []layout.SegmentID{1, 2}, read: func(layout.SegmentID) error { return errs.New(kind, "", "unreadable") }}
}

func TestAFindingIsReportedUntilItIsTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		heard := &listener{deaf: 100}
		s := unreadable(errs.Corrupt).scrub(t, heard)
		s.cycle(t.Context())
		if found := s.status().Found; len(heard.said) != 2 || found != 2 {
			t.Errorf("%d found, reported %v; want both shards once", found, heard.said)
		}
	})
}

// TestACycleGoesOnAfterARestart: each life ends in its third shard, and adds two segments.
func TestACycleGoesOnAfterARestart(t *testing.T) {
	dev := rebuild.Device{Dir: memfs.New(memfs.Options{Capacity: 1 << 20})}
	if err := writeCursor(&dev, layout.ShardKey{Segment: 8}); err != nil { // of a shard that is gone
		t.Fatal(err)
	}
	var read []layout.SegmentID
	segments := []layout.SegmentID{3, 1, 9, 2, 7, 5, 6, 4}
	for life := range layout.SegmentID(4) {
		ctx, stop := context.WithCancel(t.Context())
		segments = append(segments, 10+2*life, 11+2*life)
		s := shelf{segments: segments, read: func(id layout.SegmentID) error {
			if read = append(read, id); len(read)%3 == 0 {
				stop()
			}
			return nil
		}}.scrub(t, &listener{})
		s.dev.Dir = dev.Dir
		s.cycle(ctx)
		stop()
	}
	if want := []layout.SegmentID{7, 6, 5, 5, 4, 3, 3, 2, 1, 1, 17, 16}; !slices.Equal(read, want) {
		t.Errorf("segments %v were read, want %v", read, want)
	}
}

func TestAShardThatNoLifeGetsThroughDoesNotPinTheCursor(t *testing.T) {
	dev := rebuild.Device{Dir: memfs.New(memfs.Options{Capacity: 1 << 20})}
	if err := writeCursor(&dev, layout.ShardKey{Segment: 4}); err != nil {
		t.Fatal(err)
	}
	var read []layout.SegmentID
	for range 3 {
		ctx, stop := context.WithCancel(t.Context())
		s := shelf{segments: []layout.SegmentID{1, 2, 3}, read: func(id layout.SegmentID) error {
			if read = append(read, id); id == 2 {
				stop()
			}
			return nil
		}}.scrub(t, &listener{})
		s.dev.Dir = dev.Dir
		s.cycle(ctx)
		stop()
	}
	if want := []layout.SegmentID{3, 2, 2, 1, 3, 2}; !slices.Equal(read, want) {
		t.Errorf("segments %v were read, want %v", read, want)
	}
}

func TestWhatACycleCouldNotVerifyCountsAsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for kind, want := range map[errs.Kind]uint64{errs.Overloaded: 2, errs.Version: 2, errs.NotHere: 0, errs.Corrupt: 0} {
			s := unreadable(kind).scrub(t, &listener{})
			s.cycle(t.Context())
			if got := s.status().Skipped; got != want {
				t.Errorf("%v: %d shards skipped, want %d", kind, got, want)
			}
		}
	})
}

func TestParityThatWasNotComparedCountsAsSkipped(t *testing.T) {
	r := shardtest.New(t)
	s, _ := scrubOf(r, shardtest.Parity, &shardtest.Scheduler{Bytes: 1 << 20})
	r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
	deepScrub(r, s)
	if got := s.status(); got.Skipped != 1 {
		t.Errorf("without a data shard: %v", got)
	}
}

func TestScrubLeavesAHalfMadeShardToItsRebuild(t *testing.T) {
	r := shardtest.New(t)
	r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
	r.Must(r.Stores[0].Create(store.ShardSpec{Key: r.Ref(0, 2).ShardKey, Generation: 2, Cell: shardtest.Cell, Volume: 1, Epoch: 1,
		Geometry: shardtest.Geometry, Length: 1 << 20, Purpose: layout.ForUpkeep}))
	s, _ := scrubOf(r, 0, &shardtest.Scheduler{Bytes: 1 << 20})
	if list, _ := s.begin(); len(list) > 0 {
		t.Errorf("%v would be scrubbed", list)
	}
}
