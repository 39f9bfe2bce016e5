package sim

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"
)

var (
	seeds = flag.Int("seeds", 0, "run so many seeds (0: what a test run has time for)")
	first = flag.Uint64("first", 1, "the first seed")
	trace = flag.Bool("trace", false, "print every event")
	limit = flag.Duration("for", 0, "begin no seed after so long (0: no limit)")
	goOn  = flag.Bool("on", false, "go on after a seed that failed")
)

// batch runs seeds on all cores, each seed on one.
type batch struct {
	files  bool
	began  time.Time
	mu     sync.Mutex
	next   uint64
	end    uint64
	done   int
	sum    Result // events, operations, faults, virtual time
	rare   map[string]int
	failed []string
}

func (b *batch) take() (seed uint64, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.next >= b.end || *limit > 0 && time.Since(b.began) > *limit {
		return 0, false
	}
	b.next++
	return b.next - 1, true
}

func (b *batch) add(seed uint64, r *Result) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done++
	b.sum.Events += r.Events
	b.sum.Ops += r.Ops
	b.sum.Faults += r.Faults
	b.sum.Took += r.Took
	for what, n := range r.Rare {
		b.rare[what] += n
	}
	if r.Err != nil {
		fmt.Printf("seed %d failed: %.400s\n", seed, r.Err) // at once, because a batch may take an hour
		b.failed = append(b.failed, failure(seed, r)+map[bool]string{true: " FILES=1"}[b.files])
		if !*goOn {
			b.end = min(b.end, b.next) // what is under way ends
		}
	}
}

func failure(seed uint64, r *Result) string {
	text := fmt.Sprintf("seed %d: %v\nthe last events:\n", seed, r.Err)
	for _, l := range r.Tail {
		text += l + "\n"
	}
	return text + fmt.Sprintf("replay: make sim SEED=%d", seed)
}

func (b *batch) run(o Options) {
	var wait sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		wait.Go(func() {
			bench := NewBench()
			defer bench.Close()
			for seed, ok := b.take(); ok; seed, ok = b.take() {
				o := o
				o.Seed = seed
				r := bench.Run(o)
				b.add(seed, &r)
			}
		})
	}
	wait.Wait()
}

// TestMain lets garbage pile up a little: runs make much of it. With more, what is
// allocated lies in memory that no cache holds, which costs more than collecting.
// The limit is for busy machines, where slow collections let the heap grow to many gigabytes.
func TestMain(m *testing.M) {
	debug.SetGCPercent(400)
	debug.SetMemoryLimit(int64(1+runtime.GOMAXPROCS(0)) << 30)
	os.Exit(m.Run())
}

func TestSeeds(t *testing.T) { runSeeds(t, Options{}, 100, mustReach) }

func TestWideWritersUnderFaults(t *testing.T) {
	b := &batch{next: firstWideSeed, end: firstWideSeed + 10, rare: map[string]int{}}
	b.run(Options{})
	for _, f := range b.failed {
		t.Error(f)
	}
	if b.rare["a writer widened"] == 0 {
		t.Error("no writer widened")
	}
}

func TestRacksUnderFaults(t *testing.T) {
	b := &batch{next: firstRackSeed, end: firstRackSeed + 10, rare: map[string]int{}}
	b.run(Options{})
	for _, f := range b.failed {
		t.Error(f)
	}
}

func TestFileSystemSeeds(t *testing.T) {
	runSeeds(t, Options{Files: true}, 30, []string{"a missing name answered from a node's cache",
		"a name server replaced", "a node's session expired", "a file read from a snapshot", "a writer of a file is told of a failure",
		"a file read after a restore", "a file named as lost after a restore", "files salvaged from a damaged index",
		"a holder killed", "a name server killed under a holder", "a lock passed to another node", "a lock passed on after its session ended",
		"a change refused after a lost lock", "a wait for a lock given up", "an append after another node's", "a block merged with another node's",
		"uncommitted lines kept through a crash", "a write repeated after a crash", "a lookup by a node of a replaced name server",
		"a rename refused at the border of a quota", "the usage of a directory's quota compared with its tree", "a lost device replaced in a full cell"})
}

func runSeeds(t *testing.T, o Options, usual uint64, mustReach []string) {
	b := &batch{next: *first, rare: map[string]int{}}
	switch {
	case *seeds > 0:
		b.end = *first + uint64(*seeds)
	case testing.Short():
		b.end = *first + usual/5
	default:
		b.end = *first + usual
	}
	if b.files = o.Files; *trace {
		o.Trace = os.Stdout
	}
	b.began = time.Now()
	b.run(o)
	took := time.Since(b.began)
	n := max(b.done, 1)
	t.Logf("%d seeds in %.1f s: %.1f seeds/s; a seed has %d events, %d operations, %d faults, %.0f virtual seconds\n%s",
		b.done, took.Seconds(), float64(b.done)/took.Seconds(), b.sum.Events/n, b.sum.Ops/n, b.sum.Faults/n,
		b.sum.Took.Seconds()/float64(n), CountersText(b.rare))
	for _, f := range b.failed {
		t.Error(f)
	}
	if b.done >= enoughToReach {
		for _, what := range mustReach {
			if b.rare[what] == 0 {
				t.Errorf("not reached in %d seeds: %s", b.done, what)
			}
		}
	}
}

// enoughToReach is in how many seeds each of mustReach must happen.
const enoughToReach = 1000

// mustReach is what a batch of seeds must have seen to prove anything.
var mustReach = []string{
	"snapshots compacted", "the space of snapshots checked", "a nearly full cell overwritten",
	"a volume with data changed its tier", "a volume with data changed its geometry", "another tenant refused",
	"a purged branch leased", "a clone caught up with its origin",
	"a stripe falls", "a stripe stands with a shard missing", "rolled forward by a tail copy", "undecidable for now",
	"a second recoverer", "a fence on a shard that was never written", "an incarnation changed before a flush", "k narrowed",
	"a rebuild that lost its target", "a stale generation refused", "a move by time-out refused for budget",
	"a shard rebuilt elsewhere", "a shard repaired in its place", "a leftover removed", "a scrub found a bad shard",
	"a recoverer died before it sealed its tail", "a tail recovered that nobody had sealed", "what stands is out of reach for now",
	"an older generation made way for a rebuild",
	"a relocation raced by a write", "a snapshot barrier refused", "a rollback under an old snapshot",
	"a discard recovered with m servers gone", "a flush while stripes are in flight", "a silent server left without the budget",
	"a shard moved by a rebalance", "a removed snapshot read on", "a clone flattened", "a volume cleaned by a janitor",
	"a device failed and answered no more", "a call met a disk that hangs", "a disk hung until its device was down",
	"a segment that a snapshot still holds was emptied", "nothing left but what is live",
	"a log record's head rots", "a log record's body rots", "a stripe's record rots in the index",
	"a clock jumped ahead", "a clock fell behind", "a writer told to vacate a segment",
	"a rebuild resumed after a crash of the leader", "a rebuild resumed after a crash of a source", "a rebuild recalled",
	"a scrub found a bad shard of an unsealed segment", "a writer told to vacate a corrupt shard",
	"a shard reported before its finalization marked lost", "scattered blocks reordered",
}

// It is the same on a bench that has run others, too: a batch's seed can be replayed alone.
func TestSameSeedSameLog(t *testing.T) {
	used := NewBench()
	defer used.Close()
	for seed := uint64(1); seed <= 8; seed++ {
		fresh, o := NewBench(), Options{Seed: seed, Files: seed > 6}
		one, two := fresh.Run(o), used.Run(o)
		fresh.Close()
		if one.Hash != two.Hash || one.Events != two.Events {
			t.Errorf("seed %d: %d events with hash %x, then %d with %x", seed, one.Events, one.Hash, two.Events, two.Hash)
		}
	}
}
