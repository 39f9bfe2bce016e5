package node

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/filestest"
)

type delivery = func() (*filespb.Reply, error)

// withDirectory runs a test with a node that holds a lease on the directory "d", whose mode is 0700.
func withDirectory(t *testing.T, test func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error)) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs := openNode(t, cell)
		d, err := fs.Mkdir(t.Context(), files.RootInode, "d", 0o700, 0, 0)
		must(t, err)
		hasMode(t, fs, 0o700)
		test(t, cell, fs, func(ctx context.Context) error {
			_, err := fs.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(d.Inode), Mode: new(uint32(0o755))})
			return err
		})
	})
}

func hasMode(t *testing.T, fs *FS, want uint32) {
	t.Helper()
	a, err := fs.Lookup(t.Context(), files.RootInode, "d")
	must(t, err)
	if got := a.Mode & permissionBits; got != want {
		t.Errorf("the directory has the mode %o, want %o", got, want)
	}
}

// tar and cp -a set the mode of each directory when they leave it.
func TestSettingADirectorysModeNeitherWaitsForTheNodesOwnLeaseNorEndsLeasing(t *testing.T) {
	withDirectory(t, func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error) {
		began := time.Now()
		must(t, chmod(t.Context()))
		if waited := time.Since(began); waited >= directoryLease {
			t.Errorf("the change has waited for %v", waited)
		}
		hasMode(t, fs, 0o755)
		if _, known := fs.knownDirectory(entryName{files.RootInode, "d"}); !known {
			t.Error("the next lookup would need a call")
		}
	})
}

func TestSettingADirectorysModeWaitsForTheLeaseOfAnotherNode(t *testing.T) {
	withDirectory(t, func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error) {
		other := openNode(t, cell)
		hasMode(t, other, 0o700)
		_, err := fs.Top(t.Context()) // The node's own lease is now the newest.
		must(t, err)
		must(t, chmod(t.Context()))
		hasMode(t, other, 0o755)
	})
}

func TestANodeSeesItsChangeOfADirectoryBeforeTheReply(t *testing.T) {
	withDirectory(t, func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error) {
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
			reply, err := deliver()
			if r.GetSetAttr() != nil {
				hasMode(t, fs, 0o755)
			}
			return reply, err
		}})
		must(t, chmod(t.Context()))
	})
}

func TestANodeSeesAChangeOfADirectoryThatArrivesAfterItHasGivenUp(t *testing.T) {
	withDirectory(t, func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error) {
		ctx, giveUp := context.WithCancel(t.Context())
		var late *filespb.Request
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
			if r.GetSetAttr() == nil {
				return deliver()
			}
			late = r
			giveUp()
			return nil, errs.New(errs.Unavailable, "", "the request is delayed")
		}})
		if chmod(ctx) == nil {
			t.Fatal("the change has not failed")
		}
		hasMode(t, fs, 0o700)
		_, err := cell.Server().Call(t.Context(), late)
		must(t, err)
		hasMode(t, fs, 0o755)
	})
}

func TestALookupThatTheNodesChangeHasOvertakenIsNotKept(t *testing.T) {
	withDirectory(t, func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error) {
		time.Sleep(directoryAge)
		var overtaken atomic.Bool
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
			reply, err := deliver()
			if r.GetLookup() != nil && !overtaken.Swap(true) {
				must(t, chmod(t.Context()))
			}
			return reply, err
		}})
		hasMode(t, fs, 0o700)
		synctest.Wait()
		hasMode(t, fs, 0o755)
	})
}
