package e2e

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/cluster"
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
// more. One reader stays open through all of it.
func TestTorture(t *testing.T) {
	skiptest.Long(t, "the long tests torture")
	seed := *tortureSeed
	if seed == 0 {
		seed = rand.Uint64()
	}
	h, err := disks.NewHost()
	check(t, err)
	t.Cleanup(func() { check(t, h.Close()) })
	x := &torture{t: t, r: rand.New(rand.NewPCG(seed, 1)), disks: map[string]*disks.Disk{},
		history: workload.NewHistory("v", volumeBlocks), began: time.Now(), counts: map[string]int{}}
	x.c = start(t, cluster.Options{Meta: 3, Chunkds: tortureServers, Program: x.program(h),
		MetaArgs: []string{"--rebuild-after", rebuildAfter.String()}})
	defer func() {
		if t.Failed() {
			t.Logf("replay: make torture SEED=%d (the faults are the same, their instants are not)\ntimeline:\n%s\nlogs: %s", seed, strings.Join(x.timeline, "\n"), x.c.Dir())
		}
	}()
	rested := x.rest()
	veteran := open(t, x.c, resting, client.OpenOptions{})
	create(t, x.c, "v", volumeBlocks)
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
	x.lose("lost for ever")
	check(t, x.writer.Kill())
	x.checkLeft()
	x.repair()
	for _, p := range x.holders()[:2] {
		check(t, p.Kill())
	}
	check(t, rested.Check(veteran))
	verify(t, x.c, rested, resting)
	verify(t, x.c, x.history, "v")
	t.Logf("%d faults in %.0f s: %v; %d operations there at the end", len(x.timeline), time.Since(x.began).Seconds(), x.counts, x.history.Last())
}

// TestAWriterThatStoodStillIsRefused: its lease is over meanwhile, and another writes.
func TestAWriterThatStoodStillIsRefused(t *testing.T) {
	x := &torture{t: t, r: rand.New(rand.NewPCG(1, 1)), history: workload.NewHistory("v", volumeBlocks), c: start(t, cluster.Options{})}
	create(t, x.c, "v", volumeBlocks)
	x.spawn()
	x.progress(5)
	check(t, x.writer.Pause())
	x.outlive()
	check(t, x.writer.Kill())
}

// program gives servers that have a disk with h this test binary to run.
func (x *torture) program(h *disks.Host) func(string) (string, []string) {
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
	r        *rand.Rand
	c        *cluster.Cluster
	disks    map[string]*disks.Disk // by server
	history  *workload.History
	plan     workload.Plan
	writer   *cluster.Process
	out      *lines
	began    time.Time
	timeline []string
	counts   map[string]int
	restore  func() error // ends the fault that lasts; nil: none does
	since    time.Time    // of the fault that lasts
	due      time.Time    // of restore
	drained  uint64       // the server that was last; 0: none

	flushEach bool // the writers of this round do
}

// damagedServer is the one whose files are damaged.
const damagedServer = tortureServers - 1

func (x *torture) note(what string, who *cluster.Process) {
	x.counts[what]++
	x.timeline = append(x.timeline, fmt.Sprintf("%8.3f %s %s", time.Since(x.began).Seconds(), what, who.Name))
}

// spawn starts the next writer and waits until it writes.
func (x *torture) spawn() {
	x.plan = workload.Plan{Volume: "v", Seed: x.r.Uint64(), First: x.history.Last() + 1, Blocks: volumeBlocks, Most: mostBlocks, Every: 2 * time.Millisecond}
	if x.flushEach {
		x.plan.FlushEach, x.plan.Most = true, eagerBlocks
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
