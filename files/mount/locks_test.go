package mount

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/filestest"
	"strake/files/fusemount"
	"strake/files/fusemount/ledger"
	"strake/files/locks"
	"strake/files/node"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// afterWaits runs a function when a request has waited for a lock, and before it shows the file.
type afterWaits struct {
	Requests
	run func()
}

func (a afterWaits) RunUntil(interrupt <-chan struct{}, in *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	defer a.run()
	return a.Requests.RunUntil(interrupt, in, serve)
}

func emptyLedger(t *testing.T) *ledger.Ledger {
	create := func() *os.File {
		file, err := os.Create(t.TempDir() + "/ledger")
		must(t, err)
		t.Cleanup(func() { file.Close() })
		return file
	}
	l, err := ledger.Open(create(), create())
	must(t, err)
	return l
}

// The process after a crash refuses a lock in the ledger to its owner, if it cannot reclaim that.
func TestALockIsRecordedOnlyWhenItsReplyIsReady(t *testing.T) {
	l := emptyLedger(t)
	isRecorded := func() bool {
		return slices.ContainsFunc(l.Keys(handleKeys), func(key string) bool {
			var r handleRecord
			_, err := l.GetJSON(key, &r)
			return err == nil && len(r.Owners) > 0
		})
	}
	var absentAtGrant atomic.Bool
	dir, _ := mountWithSlowWrites(t, func(f *fileSystem) {
		f.records = &records{Ledger: l, started: make(chan struct{})}
		f.requests = afterWaits{f.requests, func() { absentAtGrant.Store(!isRecorded()) }}
	})
	must(t, os.WriteFile(dir+"/f", []byte("data"), 0o644))
	mapper(t, dir+"/f")("fcntl.flock(f, fcntl.LOCK_EX)")
	if !absentAtGrant.Load() {
		t.Error("a crash would lose a lock that the program is still waiting for")
	}
	if !isRecorded() {
		t.Error("the program has a lock that a crash would forget")
	}
}

// close returns before the mount has released the file's lock.
func TestACrashStopsAProgramOnlyIfItHadNotClosedItsLockedFile(t *testing.T) {
	for _, closed := range []bool{false, true} {
		cell, quiet := filestest.New(t, 1<<20), slog.New(slog.DiscardHandler)
		cfg := node.Config{RT: task.Real, Log: quiet, Cell: cell, Name: layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}}
		lock, self := locks.Whole(locks.Flock, 1, true), uint32(os.Getpid())
		lock.PID = self
		lost := node.SavedLocks{Lost: locks.Set{lock}, ByHandle: map[uint64]locks.Set{1: {lock}}}
		cfg.Predecessor = &node.Predecessor{SharedLocks: true, Locks: map[files.Inode]node.SavedLocks{files.RootInode + 1: lost}}
		fs, err := node.Open(t.Context(), cfg)
		must(t, err)
		o := Options{Options: fusemount.Options{Logger: quiet}}
		f := newFileSystem(fs, o, realHost(o))
		f.records = &records{Ledger: emptyLedger(t)}
		f.records.put(ledgerKey(handleKeys, 1), handleRecord{Number: 1, Inode: files.RootInode + 1, Opener: self, Owners: []locks.Lock{lock}})

		must(t, f.adoptOrphans(func(uint64) bool { return closed }))
		err = fs.Remove(call.WithCaller(t.Context(), call.Caller{Thread: self}), files.RootInode, "missing", false)
		if stopped := errs.KindOf(err) == errs.LeaseLost; stopped == closed {
			t.Errorf("closed is %v, and a change returns: %v", closed, err)
		}
		must(t, fs.Close(t.Context()))
	}
}
