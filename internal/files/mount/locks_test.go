package mount

import (
	"context"
	"os"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/fusemount/ledger"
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

// The process after a crash takes each lock in the ledger for a lost one, and refuses it to its owner.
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
