package replica

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"strake/internal/vfs"
	"strake/internal/vfs/faultfs"
	"strake/internal/vfs/memfs"
)

var crashOptions = Options{
	ID: "a:1", Timing: Timing{LogFile: 32 << 10, Watchdog: time.Minute}, Fatal: func(error) {}, Logger: loggerOr(nil),
}

// ackedWrites records the writes that a disk acknowledged.
type ackedWrites struct {
	entries  map[uint64]string // entries that must survive
	term     uint64            // lower bound for the stored term
	snapshot uint64            // lower bound for the last index of the newest snapshot
}

// script performs raft's disk operations until the first error and records what was acknowledged. An entry is no
// longer expected to survive once its deletion has started.
func script(d *disk, p *ackedWrites) error {
	term := uint64(1)
	last := uint64(0)
	store := func(n int) error {
		var batch []*raft.Log
		for i := range n {
			index := last + uint64(i) + 1
			data := fmt.Sprintf("%d/%d %s", index, term, bytes.Repeat([]byte{'x'}, 2000))
			batch = append(batch, &raft.Log{Index: index, Term: term, Type: raft.LogCommand, Data: []byte(data)})
		}
		if err := d.guard.StoreLogs(batch); err != nil {
			return err
		}
		for _, e := range batch {
			p.entries[e.Index], last = string(e.Data), e.Index
		}
		return nil
	}
	remove := func(from, to uint64) error {
		for i := from; i <= to; i++ {
			delete(p.entries, i)
		}
		return d.guard.DeleteRange(from, to)
	}
	snapshot := func() error {
		k, err := d.snaps.Create(1, last, term, configurationOf([]string{"a:1"}), 1, nil)
		if err != nil {
			return err
		}
		if _, err := k.Write(bytes.Repeat([]byte("state "), 2000)); err != nil {
			return err
		}
		if err := k.Close(); err != nil {
			return err
		}
		p.snapshot = last
		return nil
	}
	for round := range 4 {
		if err := d.guard.SetUint64([]byte("CurrentTerm"), term); err != nil {
			return err
		}
		p.term = term
		for range 4 {
			if err := store(3); err != nil {
				return err
			}
		}
		if err := remove(last-1, last); err != nil { // a follower that diverged
			return err
		}
		last -= 2
		term++
		if err := store(1 + round); err != nil {
			return err
		}
		if err := snapshot(); err != nil {
			return err
		}
		if err := remove(1, last-3); err != nil {
			return err
		}
	}
	return nil
}

// verify opens the directory after a crash and checks that every acknowledged write survived.
func verify(t *testing.T, fs vfs.FS, p *ackedWrites) {
	t.Helper()
	opts := crashOptions
	opts.FS = fs
	d, err := openDisk(opts)
	if err != nil {
		t.Fatalf("open: %v", err)
	}
	defer d.close()
	for index, data := range p.entries {
		var e raft.Log
		if err := d.guard.GetLog(index, &e); err != nil || string(e.Data) != data {
			t.Fatalf("entry %d: %v, %.20q, want %.20q", index, err, e.Data, data)
		}
	}
	if p.term == formTerm && len(p.entries) == 0 && !d.state && !d.lost {
		return // the bootstrap was interrupted and can be repeated
	}
	if term, err := d.guard.GetUint64([]byte("CurrentTerm")); err != nil || term < p.term {
		t.Fatalf("term %d, %v, want %d", term, err, p.term)
	}
	if newest, err := d.snaps.newestIndex(); err != nil || newest < p.snapshot {
		t.Fatalf("snapshot %d, %v, want %d", newest, err, p.snapshot)
	}
	if p.term > 0 && (!d.state || d.marker.Member != "a:1") {
		t.Fatalf("state %v, marker %+v", d.state, d.marker)
	}
	if d.lost {
		t.Fatal("it looks wiped")
	}
}

// run runs the script on a disk with the faults that prepare injects. It also returns the number of disk calls.
func run(mem *memfs.FS, prepare func(*faultfs.Fault)) (*ackedWrites, int64, error) {
	fault := faultfs.NewFault(mem)
	prepare(fault)
	p := &ackedWrites{entries: map[uint64]string{}}
	opts := crashOptions
	opts.FS = fault
	d, err := openDisk(opts)
	if err == nil {
		err = script(d, p)
		d.close()
	}
	return p, fault.Ops(), err
}

// everyCall runs do for each disk call of the script, or for a sample of them under -short.
func everyCall(t *testing.T, do func(n int64)) {
	t.Helper()
	mem := memfs.New(memfs.Options{})
	p, calls, err := run(mem, func(*faultfs.Fault) {})
	if err != nil {
		t.Fatal(err)
	}
	verify(t, mem.Crash(nil, 0), p)
	step := int64(1)
	if testing.Short() {
		step = 7
	}
	for n := int64(1); n <= calls; n += step {
		do(n)
	}
}

func TestAcknowledgedWritesSurviveAnErrorAtAnyCall(t *testing.T) {
	everyCall(t, func(n int64) {
		mem := memfs.New(memfs.Options{})
		p, _, _ := run(mem, func(f *faultfs.Fault) { f.FailAt(n, syscall.EIO) })
		t.Run(fmt.Sprintf("call %d", n), func(t *testing.T) { verify(t, mem.Crash(nil, 0), p) })
	})
}

func TestAcknowledgedWritesSurviveAPowerCutAtAnyCall(t *testing.T) {
	everyCall(t, func(n int64) {
		mem := memfs.New(memfs.Options{})
		p, _, _ := run(mem, func(f *faultfs.Fault) { f.CutAt(n) })
		for _, keep := range []int{0, 50, 100} {
			rng := rand.New(rand.NewPCG(uint64(n), uint64(keep)))
			after := mem.Crash(rng, keep)
			t.Run(fmt.Sprintf("call %d keep %d", n, keep), func(t *testing.T) { verify(t, after, p) })
		}
	})
}

// The leader's snapshot is durable, and the crash came before raft emptied the log.
func TestACrashWhileASnapshotIsInstalledLeavesALogThatCanGrow(t *testing.T) {
	for name, c := range map[string]struct{ index, term, last uint64 }{
		"the log ends before the snapshot": {index: 44, term: 3},
		"the log diverges from it":         {index: 3, term: 3},
		"the server's own snapshot":        {index: 3, term: 2, last: 4},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			opts := crashOptions
			opts.FS = memfs.New(memfs.Options{})
			d, err := openDisk(opts)
			must(err)
			for i := range uint64(4) {
				must(d.guard.StoreLog(&raft.Log{Index: i + 1, Term: 2, Type: raft.LogCommand}))
			}
			sink, err := d.snaps.Create(1, c.index, c.term, configurationOf([]string{"a:1"}), 1, nil)
			must(err)
			must(sink.Close())
			must(d.close())
			d, err = openDisk(opts)
			must(err)
			defer d.close()
			if last, _ := d.guard.LastIndex(); last != c.last {
				t.Errorf("the log ends at %d, want %d", last, c.last)
			}
			must(d.guard.StoreLog(&raft.Log{Index: max(c.index, c.last) + 1, Term: 3, Type: raft.LogCommand}))
		})
	}
}
