package e2e

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/chunkd/format"
	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/ctl/bench/workload"
)

// harms are the faults, each with how often it comes among the sum of all.
var harms = []struct {
	often int
	do    func(*torture)
}{
	{18, (*torture).kill},
	{10, (*torture).cutPower},
	{4, (*torture).cutPowerOfAll},
	{8, (*torture).restart},
	{14, (*torture).standStill},
	{6, (*torture).fillDisk},
	{4, (*torture).readOnlyDisk},
	{4, (*torture).hangDisk},
	{6, (*torture).killLeader},
	{6, (*torture).pauseMeta},
	{6, (*torture).pauseWriter},
	{6, (*torture).drain},
	{4, (*torture).rebalance},
	{8, func(x *torture) {
		x.damage("corrupt a shard file", func(path string) error { return corrupt(path, x.r) })
	}},
	{6, func(x *torture) { x.damage("delete a shard file", os.Remove) }},
}

// fault does one harm. One that lasts goes on under those that don't, until the
// next that lasts.
func (x *torture) fault() {
	x.t.Helper()
	for done := len(x.timeline); len(x.timeline) == done; { // a harm may find nothing to do
		x.anyHarm()
	}
	x.progress(5)
}

func (x *torture) anyHarm() {
	sum := 0
	for _, h := range harms {
		sum += h.often
	}
	n := x.r.IntN(sum)
	for _, h := range harms {
		if n -= h.often; n < 0 {
			h.do(x)
			return
		}
	}
}

// victim is a chunk server that harm may come to for a while.
func (x *torture) victim() *localcell.Process { return x.c.Chunkds[x.r.IntN(x.damagedServer())] }

// onDisk is one with a disk that may ail.
func (x *torture) onDisk() *localcell.Process { return x.c.Chunkds[x.r.IntN(tortureOnDisks)] }

func (x *torture) kill() {
	x.heal()
	v := x.victim()
	x.note("SIGKILL", v)
	check(x.t, v.Kill())
	x.later(func() error { return v.Restart() }, x.upTo(4*time.Second))
}

// cut ends a process and cuts the power of its disk.
func (x *torture) cut(p *localcell.Process) {
	check(x.t, p.Kill())
	if d := x.disks[p.Name]; d != nil {
		d.Cut(x.r, [...]int{0, 10, 50, 100}[x.r.IntN(4)])
	}
}

func (x *torture) cutPower() {
	x.heal()
	v := x.onDisk()
	x.note("power cut", v)
	x.cut(v)
	x.later(func() error { return v.Restart() }, x.upTo(4*time.Second))
}

// cutPowerOfAll ends every server at once; those without a disk of ours keep their
// page cache. The writer lives on.
func (x *torture) cutPowerOfAll() {
	x.heal()
	all := x.c.Servers()
	x.r.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	x.note("power cut of all", all[0])
	for _, p := range all {
		x.cut(p)
	}
	for _, p := range all {
		check(x.t, p.Restart())
	}
	x.later(func() error { return nil }, 0) // all are up before the next that lasts
}

// blackout ends the writer with all servers, and the disks keep nothing that was not
// synced. A writer that lives on hides what a server has dropped: it overwrites it, and
// its seal has the shard made again.
func (x *torture) blackout() {
	x.heal()
	x.progress(20) // the client has seen the writer's habit, and no fault makes it sync
	x.note("blackout", x.writer)
	check(x.t, x.writer.Kill())
	for _, p := range x.c.Servers() {
		check(x.t, p.Kill())
	}
	for _, p := range x.c.Servers() {
		if d := x.disks[p.Name]; d != nil {
			d.Cut(x.r, 0)
		}
		check(x.t, p.Restart())
	}
	x.later(func() error { return nil }, 0)
	x.heal()
}

func (x *torture) restart() {
	x.heal()
	v := x.victim()
	x.note("restart", v)
	check(x.t, errors.Join(v.Stop(), v.Restart()))
	x.later(func() error { return nil }, 0) // it is up before the next that lasts
}

func (x *torture) standStill() {
	x.heal()
	v := x.victim()
	d := x.pause()
	x.note(fmt.Sprintf("SIGSTOP for %v", d), v)
	check(x.t, v.Pause())
	x.later(v.Resume, d)
}

func (x *torture) fillDisk() {
	x.heal()
	v := x.onDisk()
	x.note("disk full", v)
	d := x.disks[v.Name]
	d.Fill(x.r.Int64N(8 << 20))
	x.later(func() error { d.Heal(); return nil }, x.upTo(6*time.Second))
}

// readOnlyDisk fails a server's only device, so the server exits and has to be restarted.
func (x *torture) readOnlyDisk() {
	x.heal()
	v := x.onDisk()
	x.note("disk read-only", v)
	v.MayExit()
	x.disks[v.Name].ReadOnly()
	x.later(func() error {
		x.cut(v)
		return v.Restart()
	}, x.upTo(4*time.Second))
}

func (x *torture) hangDisk() {
	x.heal()
	v := x.onDisk()
	x.note("disk hangs", v)
	d := x.disks[v.Name]
	d.Hang()
	x.later(func() error { d.Heal(); return nil }, x.upTo(6*time.Second))
}

// drain takes the last drain back and begins another, which goes on under the faults
// that follow.
func (x *torture) drain() {
	x.heal()
	v := x.victim()
	x.note("drain", v)
	x.administer(func(cell *client.Cell) error {
		if x.drained != 0 {
			if _, err := cell.ChangeServer(x.t.Context(), x.drained, client.UndrainDevices); err != nil {
				return err
			}
		}
		list, err := cell.Servers(x.t.Context())
		i := slices.IndexFunc(list, func(s client.ServerInfo) bool { return s.Address == v.Addr })
		if i < 0 {
			return errors.Join(err, fmt.Errorf("%s is not listed", v.Name))
		}
		x.drained = list[i].ID
		_, err = cell.ChangeServer(x.t.Context(), x.drained, client.DrainDevices)
		return err
	})
}

func (x *torture) rebalance() {
	x.note("rebalance", x.c.Metas[0])
	x.administer(func(cell *client.Cell) error {
		_, err := cell.Rebalance(x.t.Context(), client.StartRebalance)
		return err
	})
}

// administer tries until it is done: the cell may just be without a leader.
func (x *torture) administer(do func(*client.Cell) error) {
	eventually(x.t, "an administrator's command is taken", time.Minute, func() bool {
		cell, err := x.c.Dial(x.t.Context())
		if err == nil {
			defer cell.Close()
			err = do(cell)
		}
		if err != nil {
			x.t.Log(err)
		}
		return err == nil
	})
}

// killLeader cuts the power of the metadata server that leads.
func (x *torture) killLeader() {
	leader, err := x.c.Leader(x.t.Context())
	check(x.t, err)
	x.note("power cut of the leader", leader)
	x.cut(leader)
	check(x.t, leader.Restart())
}

func (x *torture) pauseMeta() {
	m := x.c.Metas[x.r.IntN(len(x.c.Metas))]
	x.note("SIGSTOP meta", m)
	x.still(m, 3*time.Second)
}

// pauseWriter stops the one who holds the lease, in long runs until long after its end.
func (x *torture) pauseWriter() {
	d := x.pause()
	x.note(fmt.Sprintf("SIGSTOP writer for %v", d), x.writer)
	check(x.t, x.writer.Pause())
	time.Sleep(d)
	if d > lease {
		x.outlive()
		return
	}
	check(x.t, x.writer.Resume())
	_, from := workload.Progress(x.out.String())
	eventually(x.t, "the writer goes on, or ends", 2*time.Minute, func() bool {
		_, flushed := workload.Progress(x.out.String())
		return flushed > from || !x.writer.Running()
	})
	if !x.writer.Running() { // renewals that were late already
		deposed(x.t, x.writer)
		x.takeOver()
	}
}

// outlive has another writer take the volume over from the one that stands still, and
// lets that go on: it ends by itself, all that it was told to be flushed stands, and
// nothing that it does now shows.
func (x *torture) outlive() {
	x.t.Helper()
	old, out := x.writer, x.out
	eventually(x.t, "the lease is over", time.Minute, func() bool { return free(x.t, x.c, x.plan.Volume) })
	x.takeOver()
	stands := x.plan.First - 1
	check(x.t, old.Resume())
	deposed(x.t, old)
	if _, flushed := workload.Progress(out.String()); flushed > stands {
		x.t.Fatalf("a writer was told that its operation %d is flushed; when it was replaced, the volume ended with %d", flushed, stands)
	}
	x.verify()
}

// free tells whether a volume can be opened for writing without force.
func free(t *testing.T, c *localcell.Cluster, name string) bool {
	t.Helper()
	cell, err := c.Dial(t.Context())
	check(t, err)
	defer cell.Close()
	vol, err := cell.Open(t.Context(), name, client.OpenOptions{Write: true})
	if errors.Is(err, client.ErrLeaseHeld) {
		return false
	}
	check(t, err)
	check(t, vol.Close())
	return true
}

// deposed waits for a writer's end, which must be for want of the lease.
func deposed(t *testing.T, w *localcell.Process) {
	t.Helper()
	var exit *exec.ExitError
	if err := w.Wait(time.Minute); !errors.As(err, &exit) || exit.ExitCode() != exitDeposed {
		t.Fatalf("a writer whose lease is over ended so: %v", err)
	}
}

// still stops a process for a while that nothing else happens in.
func (x *torture) still(p *localcell.Process, most time.Duration) {
	check(x.t, p.Pause())
	time.Sleep(x.upTo(most))
	check(x.t, p.Resume())
}

func (x *torture) upTo(most time.Duration) time.Duration {
	return time.Duration(x.r.Int64N(int64(most)))
}

// pause is how long a process stands still: half a lease, and in long runs twice and
// ten times as long too.
func (x *torture) pause() time.Duration {
	if *tortureMinutes == 0 && *tortureFaults <= usualFaults {
		return lease / 2
	}
	return [...]time.Duration{lease / 2, lease / 2, lease / 2, 2 * lease, 10 * lease}[x.r.IntN(5)]
}

func (x *torture) later(restore func() error, after time.Duration) {
	x.restore, x.since, x.due = restore, time.Now(), time.Now().Add(after)
}

// damage does harm to one of the damaged server's shard files.
func (x *torture) damage(what string, harm func(path string) error) {
	files := x.shardFiles()
	if len(files) == 0 {
		return
	}
	path := files[x.r.IntN(len(files))]
	if x.harmed(path, harm(path)) {
		x.note(what, x.c.Chunkds[x.damagedServer()])
	}
}

// shardFiles are those of the damaged server.
func (x *torture) shardFiles() []string {
	files, err := filepath.Glob(filepath.Join(x.c.Dir(), x.c.Chunkds[x.damagedServer()].Name, "shards", "*"))
	check(x.t, err)
	return files
}

// harmed tells by its error whether a harm was done: the file may be gone, or empty.
func (x *torture) harmed(path string, err error) bool {
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, io.EOF) {
		return false
	}
	check(x.t, err)
	key, _, _ := format.ParseShardFileName(filepath.Base(path))
	x.damaged[fmt.Sprintf("%d/%d", key.Segment, key.Shard)] = true
	return true
}

// corrupt flips bytes of a file. Error: io.EOF when it has none.
func corrupt(path string, r *rand.Rand) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return cmp.Or(err, io.EOF)
	}
	flipped := map[int64]bool{} // holes lead to the same byte, and a second flip would mend it
	for range 8 {
		var b [1]byte
		at, err := f.Seek(r.Int64N(info.Size()), unix.SEEK_DATA) // an open shard is mostly a hole
		if err != nil {
			at, _ = f.Seek(0, unix.SEEK_DATA)
		}
		if flipped[at] {
			continue
		}
		flipped[at] = true
		if _, err := f.ReadAt(b[:], at); err != nil {
			return err
		}
		b[0] ^= 0x5a
		if _, err := f.WriteAt(b[:], at); err != nil {
			return err
		}
	}
	return nil
}

// misdirect copies a block of a file over the next. If there are no two different written blocks at the
// file's start, it flips bytes instead.
func misdirect(path string, r *rand.Rand) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	const n = workload.BlockSize
	pair := make([]byte, 2*n)
	if _, err := f.ReadAt(pair, 0); err != nil || bytes.Equal(pair[:n], pair[n:]) || slices.Max(pair[n:]) == 0 {
		return corrupt(path, r)
	}
	_, err = f.WriteAt(pair[:n], n)
	return err
}
