package openfile_test

import (
	"log/slog"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files/filestest"
	"strake/files/locks"
	"strake/files/node"
	"strake/files/node/openfile"
	"strake/internal/task"
	"strake/proto/filespb"
)

// reusedOwner stands for an owner that Linux gives to a new open file before it has reported the
// release of the old one.
const reusedOwner = 7

func bytesBy(owner, first, last uint64) locks.Lock {
	return locks.Lock{Kind: locks.Range, Owner: owner, Exclusive: true, First: first, Last: last}
}

func TestASlowCloseLeavesTheLockThatItsOwnerHasTakenThroughAnotherHandle(t *testing.T) {
	for name, l := range map[string]locks.Lock{"flock": exclusiveBy(reusedOwner), "fcntl": bytesBy(reusedOwner, 0, 9)} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				old, otherNode := twoWriters(t, cell)
				reopened := openName(t, nodeOf(old), "f", true)
				tryLock(t, old, l, nil)
				appendWithin(t, old, "written", 0)
				disk := make(chan struct{})
				cell.SetFaults(filestest.Faults{Write: func(string) error {
					<-disk
					return nil
				}})
				var closer sync.WaitGroup
				closer.Go(func() { must(t, old.Close(t.Context())) })
				synctest.Wait()

				tryLock(t, reopened, l, nil)
				close(disk)
				closer.Wait()
				tryLock(t, otherNode, l, syscall.EAGAIN)
				must(t, reopened.Close(t.Context()))
				tryLock(t, otherNode, l, nil)
			})
		})
	}
}

// restarted moves some handles of one node to a new one.
func restarted(t *testing.T, cell *filestest.Cell, handles ...*node.Handle) []*node.Handle {
	t.Helper()
	old := nodeOf(handles[0])
	state, err := old.Suspend(t.Context(), handles)
	must(t, err)
	fs, err := node.Open(t.Context(), node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell, Name: configFor(cell).Name,
		Predecessor: &node.Predecessor{SharedLocks: true, Suspended: state}})
	must(t, err)
	t.Cleanup(func() { _ = fs.Close(t.Context()) }) // The name server is already stopping.
	return fs.Resumed()
}

func TestACloseReleasesExactlyTheBytesThatWereLastLockedThroughItsHandle(t *testing.T) {
	for name, restarts := range map[string]bool{"in one process": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				old, otherNode := twoWriters(t, cell)
				reopened := openName(t, nodeOf(old), "f", true)
				tryLock(t, old, bytesBy(reusedOwner, 0, 9), nil)
				tryLock(t, reopened, bytesBy(reusedOwner, 4, 5), nil)
				if restarts {
					old = restarted(t, cell, old, reopened)[0]
				}
				must(t, old.Close(t.Context()))
				tryLock(t, otherNode, bytesBy(1, 0, 3), nil)
				tryLock(t, otherNode, bytesBy(1, 4, 4), syscall.EAGAIN)
				tryLock(t, otherNode, bytesBy(1, 5, 5), syscall.EAGAIN)
				tryLock(t, otherNode, bytesBy(1, 6, 9), nil)
			})
		})
	}
}

// delayLockReplies holds up each reply to a change of a node's locks.
func delayLockReplies(cell *filestest.Cell, fs *node.FS, delay time.Duration) {
	session := uint64(tableOf(fs).Conn.CurrentSession())
	cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
		if r.Session == session && r.GetSetLocks() != nil {
			defer time.Sleep(delay)
		}
		return deliver()
	}})
}

func TestALockIsNotRefusedBetweenTheLastCloseAndItsRelease(t *testing.T) {
	for name, before := range map[string]func(*testing.T, *filestest.Cell, *node.Handle){
		"the close is slow": func(_ *testing.T, cell *filestest.Cell, h *node.Handle) {
			delayLockReplies(cell, nodeOf(h), 2*openfile.ClosingTime)
		},
		"the mark of an earlier close is being removed": func(t *testing.T, cell *filestest.Cell, h *node.Handle) {
			must(t, h.MayClose(t.Context(), false))
			delayLockReplies(cell, nodeOf(h), openfile.ClosingTime/4)
			time.Sleep(openfile.ClosingTime + time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				holder, otherNode := twoWriters(t, cell)
				tryLock(t, holder, exclusiveBy(1), nil)
				tryLock(t, otherNode, exclusiveBy(1), syscall.EAGAIN) // This ends the holder's delegation.
				before(t, cell, holder)
				must(t, holder.MayClose(t.Context(), false))
				synctest.Wait()

				var release sync.WaitGroup
				defer release.Wait()
				release.Go(func() {
					time.Sleep(openfile.ClosingTime / 2)
					must(t, holder.Close(t.Context()))
				})
				tryLock(t, otherNode, exclusiveBy(1), nil)
			})
		})
	}
}
