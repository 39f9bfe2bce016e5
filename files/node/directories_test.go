package node

import (
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node/attrs"
	"strake/internal/errs"
	"strake/proto/filespb"
)

type delivery = func() (*filespb.Reply, error)

// withDirectory runs a test with a node that holds a lease on the directory "d", whose mode is 0700.
func withDirectory(t *testing.T, test func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error)) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		fs := openNode(t, cell)
		d, err := fs.Mkdir(t.Context(), files.RootInode, "d", 0o700, Creator{})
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
	if got := a.Mode & attrs.PermissionBits; got != want {
		t.Errorf("the directory has the mode %o, want %o", got, want)
	}
}

// tar and cp -a set the mode of each directory when they leave it.
func TestSettingADirectorysModeNeitherWaitsForTheNodesOwnLeaseNorEndsLeasing(t *testing.T) {
	withDirectory(t, func(t *testing.T, cell *filestest.Cell, fs *FS, chmod func(context.Context) error) {
		began := time.Now()
		must(t, chmod(t.Context()))
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the change has waited for %v", waited)
		}
		hasMode(t, fs, 0o755)
		calls := countCalls(cell, fs)
		hasMode(t, fs, 0o755)
		if calls.Load() > 0 {
			t.Error("the next lookup has needed a call")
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
		time.Sleep(files.DirectoryAge)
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

func mkdir(t *testing.T, fs *FS, dir files.Inode, name string) files.Inode {
	t.Helper()
	a, err := fs.Mkdir(t.Context(), dir, name, 0o755, Creator{})
	must(t, err)
	return a.Inode
}

func TestChangesOfOtherDirectoriesDoNotMultiplyANodesLookups(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		const depth = 8
		ctx, reader, other := t.Context(), openNode(t, cell), openNode(t, cell)
		dir := files.Inode(files.RootInode)
		for range depth {
			dir = mkdir(t, other, dir, "d")
		}
		var calls atomic.Int64
		session := uint64(reader.conn.CurrentSession())
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver delivery) (*filespb.Reply, error) {
			if r.Session == session && r.GetLookup() != nil {
				calls.Add(1)
				time.Sleep(time.Millisecond)
			}
			return deliver()
		}})
		callsOfWalks := func() int64 {
			for range 2000 {
				at := Attr{Inode: files.RootInode}
				for range depth + 1 { // The last name is missing.
					at, _ = reader.Lookup(ctx, at.Inode, "d")
				}
			}
			return calls.Swap(0)
		}
		quiet := callsOfWalks()

		var changes sync.WaitGroup
		defer changes.Wait()
		changes.Go(func() {
			for range 10 {
				own := mkdir(t, other, files.RootInode, "new")
				_, err := other.Lookup(ctx, files.RootInode, "new")
				must(t, err)
				_, err = other.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(own), Mode: new(uint32(0o700))})
				must(t, err)
				must(t, other.Rename(ctx, files.RootInode, "new", files.RootInode, "old", false))
				must(t, other.Remove(ctx, files.RootInode, "old", true))
				if err := other.Remove(ctx, files.RootInode, "d", true); err != syscall.ENOTEMPTY {
					t.Errorf("removing the reader's directory: %v", err)
				}
				time.Sleep(500 * time.Millisecond)
			}
		})
		busy := callsOfWalks()
		t.Logf("the walks took %d calls, and %d beside the changes", quiet, busy)
		if busy > quiet*11/10 {
			t.Error("the changes have added more than a tenth")
		}
	})
}

// randomPause sleeps for a time around that of a call, of a lease, or of a directory's age.
func randomPause(random *rand.Rand) {
	longest := []time.Duration{time.Millisecond, files.NameLease, 2 * time.Second}[random.IntN(3)]
	time.Sleep(time.Duration(random.Int64N(int64(longest))))
}

func TestEveryNodeSeesAChangeOfADirectoryOnceThatHasReturned(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx, random := t.Context(), rand.New(rand.NewPCG(1, 2))
		nodes, names := []*FS{openNode(t, cell), openNode(t, cell), openNode(t, cell)}, []string{"a", "b", "c"}
		cell.SetFaults(filestest.Faults{Write: func(string) error {
			time.Sleep(30 * time.Millisecond) // Lookups meet changes that are not durable yet.
			return nil
		}})
		var done atomic.Bool
		var readers sync.WaitGroup
		defer readers.Wait()
		defer done.Store(true)
		for i, fs := range nodes {
			readers.Go(func() {
				for own := rand.New(rand.NewPCG(3, uint64(i))); !done.Load(); time.Sleep(files.DirectoryLease / 2) {
					_, _ = fs.Lookup(ctx, files.RootInode, "missing") // This renews the lease.
					if own.IntN(10) == 0 {
						_, _ = fs.Lookup(ctx, files.RootInode, names[own.IntN(len(names))])
					}
				}
			})
		}
		want := map[string]Attr{}
		for step := range 200 {
			randomPause(random)
			changeDirectory(t, nodes[random.IntN(len(nodes))], random, names, want)
			for _, i := range random.Perm(len(nodes) * len(names)) {
				name := names[i%len(names)]
				got, _ := nodes[i/len(names)].Lookup(ctx, files.RootInode, name)
				if got.Inode != want[name].Inode || got.Mode != want[name].Mode {
					t.Fatalf("step %d: %s is %+v, want %+v", step, name, got, want[name])
				}
			}
		}
	})
}

// changeDirectory makes a random change of one of some names, and records it in want.
func changeDirectory(t *testing.T, fs *FS, random *rand.Rand, names []string, want map[string]Attr) {
	ctx, order := t.Context(), random.Perm(len(names))
	name, other := names[order[0]], names[order[1]]
	var err error
	switch choice := random.IntN(3); {
	case want[name].Inode == 0:
		want[name], err = fs.Mkdir(ctx, files.RootInode, name, 0o755, Creator{})
	case choice == 0:
		err = fs.Remove(ctx, files.RootInode, name, true)
		delete(want, name)
	case choice == 1:
		err = fs.Rename(ctx, files.RootInode, name, files.RootInode, other, false)
		want[other], want[name] = want[name], Attr{}
	default:
		want[name], err = fs.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(want[name].Inode), Mode: new(random.Uint32N(0o777))})
	}
	must(t, err)
}
