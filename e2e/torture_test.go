package e2e

import (
	"cmp"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/workload"
	"strake/e2e/disks"
	"strake/internal/skiptest"
)

var (
	tortureMinutes = flag.Int("torture.minutes", 0, "torture for so long, and longer for the faults asked for")
	tortureFaults  = flag.Int("torture.faults", usualFaults, "torture until so many faults were made")
	tortureSeed    = flag.Uint64("torture.seed", 0, "replay the faults of a seed (0: draw one)")
)

const (
	tortureServers = 8
	tortureOnDisks = 5  // of them, whose disks are with a disks.Host: more than m of any six
	verifyEvery    = 5  // faults
	outageEvery    = 15 // faults
	usualFaults    = 20 // of a run that is not long

	// eagerBlocks is the largest write that the client sends as a durable append. The
	// flush of a larger one is a Sync, which would cover for the appends before it.
	eagerBlocks = 64

	tortureDiskBytes = 1 << 30 // of a disks.Disk; what is not written takes no memory

	lease = 6 * time.Second // a session's time to live without a renewal
)

// TestTorture does harm to a cell of processes under a verifying writer, fault
// after fault, and every few faults kills the writer and checks the volume (P1, P2,
// P3). At most two servers have lost bytes or are away at a time: one whose shard
// files are damaged, and one that is killed, stands still or has a disk that ails.
// The metadata servers and most chunk servers have disks whose power can be cut, of all
// of them at once too. Every second writer flushes each of its writes, and ends in a
// blackout. Now and then a server is away until its shards were made again. At the end
// one is lost for ever, all damage must be repaired, and the volumes are read without two
// more. One reader stays open through all of it. A wrong block that the product catches itself
// fails the test too, unless the test has damaged its shard.
func TestTorture(t *testing.T) {
	skiptest.Long(t, "the long tests torture")
	if *endings > 0 {
		repeatEndings(t)
		return
	}
	x := newTorture(t)
	rested, veteran := x.begin(localcell.Options{Meta: 3, Program: x.program()})
	x.flushEach = true
	x.spawn()
	until := time.Now().Add(time.Duration(*tortureMinutes) * time.Minute)
	for n := 1; n <= *tortureFaults || time.Now().Before(until); n++ {
		if n%outageEvery == 0 {
			x.outage()
		} else {
			x.fault()
		}
		if n%verifyEvery == 0 {
			x.endRound()
			check(t, rested.Check(veteran))
		}
	}
	x.ending(rested, veteran)
	if *tortureWide {
		x.checkWidths()
	}
	t.Logf("%d faults in %.0f s: %v; %d operations there at the end", len(x.timeline), time.Since(x.began).Seconds(), x.counts, x.history.Last())
}

func newTorture(t *testing.T) *torture {
	seed := cmp.Or(*tortureSeed, rand.Uint64())
	return &torture{t: t, seed: seed, r: rand.New(rand.NewPCG(seed, 1)), disks: map[string]*disks.Disk{}, damaged: map[string]bool{},
		history: workload.NewHistory("v", volumeBlocks), began: time.Now(), counts: map[string]int{}}
}

// ordinary reports whether this run's blocks are ordinary. In the other half of the runs, they all have one CRC.
func (x *torture) ordinary() bool { return x.seed%2 == 1 }

// dataShards is 3 in half of the runs. The first parity is then a plain XOR, which keeps that one CRC.
func (x *torture) dataShards() int { return 4 - int(x.seed/2%2) }

// begin starts the cell, creates the volumes and writes the resting one. It returns that volume's history
// and a reader of it. The cell's directory is kept if the test fails.
func (x *torture) begin(opts localcell.Options) (*workload.History, *client.Volume) {
	t := x.t
	dir, err := os.MkdirTemp("", "strake-torture-")
	check(t, err)
	log, err := os.Create(filepath.Join(dir, "readers.log"))
	check(t, err)
	t.Cleanup(func() {
		check(t, log.Close())
		if !t.Failed() {
			check(t, os.RemoveAll(dir))
			return
		}
		t.Logf("replay with SEED=%d (the faults are the same, their instants are not)\ntimeline:\n%s\nlogs and data: %s", x.seed, strings.Join(x.timeline, "\n"), dir)
	})
	t.Logf("seed %d: %d+2, ordinary blocks: %v", x.seed, x.dataShards(), x.ordinary())
	opts.Dir, opts.Logger = dir, slog.New(slog.NewTextHandler(log, nil))
	opts.Chunkds, opts.MetaArgs = tortureServers, []string{"--rebuild-after", rebuildAfter.String()}
	if *tortureWide {
		widenCell(&opts)
	}
	x.c = start(t, opts)
	cell := dial(t, x.c)
	for _, name := range []string{resting, "v"} {
		_, err := cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: volumeBlocks * workload.BlockSize, K: x.dataShards(), M: 2})
		check(t, err)
	}
	check(t, cell.Close())
	return x.rest(), open(t, x.c, resting, client.OpenOptions{})
}

// TestAWriterThatStoodStillIsRefused: its lease is over meanwhile, and another writes.
func TestAWriterThatStoodStillIsRefused(t *testing.T) {
	x := &torture{t: t, r: rand.New(rand.NewPCG(1, 1)), history: workload.NewHistory("v", volumeBlocks), c: start(t, localcell.Options{})}
	create(t, x.c, "v", volumeBlocks)
	x.spawn()
	x.progress(5)
	check(t, x.writer.Pause())
	x.outlive()
	check(t, x.writer.Kill())
}

// program starts a disks.Host, and gives the servers that have a disk with it this test binary to run.
func (x *torture) program() func(string) (string, []string) {
	h, err := disks.NewHost()
	check(x.t, err)
	x.t.Cleanup(func() { check(x.t, h.Close()) })
	exe, err := os.Executable()
	check(x.t, err)
	return func(server string) (string, []string) {
		var n int
		if _, err := fmt.Sscanf(server, "chunkd-%d", &n); err == nil && n > tortureOnDisks {
			return "", nil
		}
		x.disks[server] = h.Add(server, tortureDiskBytes)
		return exe, []string{diskEnv + "=" + h.Address()}
	}
}

type torture struct {
	t        *testing.T
	seed     uint64
	r        *rand.Rand
	damaged  map[string]bool // shards, as segment/index
	c        *localcell.Cluster
	disks    map[string]*disks.Disk // by server
	history  *workload.History
	plan     workload.Plan
	writer   *localcell.Process
	out      *lines
	began    time.Time
	timeline []string
	counts   map[string]int
	widths   []int        // of the wide writers
	restore  func() error // ends the fault that lasts; nil: none does
	since    time.Time    // of the fault that lasts
	due      time.Time    // of restore
	drained  uint64       // the server that was last; 0: none

	flushEach bool // the writers of this round do
}

// damagedServer is the one whose files are damaged.
func (x *torture) damagedServer() int { return len(x.c.Chunkds) - 1 }

func (x *torture) note(what string, who *localcell.Process) {
	x.counts[what]++
	x.timeline = append(x.timeline, fmt.Sprintf("%8.3f %s %s", time.Since(x.began).Seconds(), what, who.Name))
}

// spawn starts the next writer and waits until it writes.
func (x *torture) spawn() {
	x.plan = workload.Plan{Volume: "v", Seed: x.r.Uint64(), First: x.history.Last() + 1, Blocks: volumeBlocks, Most: mostBlocks, Every: 2 * time.Millisecond, Ordinary: x.ordinary()}
	if x.flushEach {
		x.plan.FlushEach, x.plan.Most = true, eagerBlocks
	}
	if *tortureWide {
		x.spawnWide()
		return
	}
	x.writer, x.out = spawnWriter(x.t, x.c, x.plan)
	x.progress(1)
}

// progress waits until n more operations are flushed.
func (x *torture) progress(n uint64) {
	x.t.Helper()
	_, from := workload.Progress(x.out.String())
	eventually(x.t, fmt.Sprintf("%d more operations flushed (writer: %s)", n, x.writer.Tail(5)), 2*time.Minute, func() bool {
		_, flushed := workload.Progress(x.out.String())
		return flushed >= from+n && flushed > 0
	})
}

// endRound checks the volume, and goes on with the other kind of writer.
func (x *torture) endRound() {
	x.t.Helper()
	if x.flushEach {
		x.blackout()
	} else {
		check(x.t, x.writer.Kill())
	}
	x.flushEach = !x.flushEach
	x.takeOver()
}

// verify kills the writer, checks the volume from another process's view, and goes
// on with a new writer.
func (x *torture) verify() {
	x.t.Helper()
	check(x.t, x.writer.Kill())
	x.takeOver()
}

// takeOver checks what a writer left that writes no more, and starts the next.
func (x *torture) takeOver() {
	x.t.Helper()
	x.checkLeft()
	x.spawn()
}

func (x *torture) checkLeft() {
	x.t.Helper()
	began, flushed := workload.Progress(x.out.String())
	verifyCrash(x.t, x.c, x.history, x.plan, flushed, began)
	if *tortureWide {
		x.noteWidth()
	}
}

// heal ends the fault that lasts.
func (x *torture) heal() {
	if x.restore != nil {
		time.Sleep(time.Until(x.due))
		check(x.t, x.restore())
		x.restore = nil
		check(x.t, x.c.WaitComplete(x.t.Context()))
		if time.Since(x.since) > rebuildAfter { // it may have been given up, and the next would be the third
			x.await("no shard is lost", x.whole)
		}
	}
}
