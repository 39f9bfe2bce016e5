package openfile_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/locks"
	"strake/files/node"
	"strake/files/node/advisory"
	"strake/internal/errs"
	"strake/proto/filespb"
)

func exclusiveBy(owner uint64) locks.Lock { return locks.Whole(locks.Flock, owner, true) }
func sharedBy(owner uint64) locks.Lock    { return locks.Whole(locks.Flock, owner, false) }

func tryLock(t *testing.T, h *node.Handle, l locks.Lock, want error) {
	t.Helper()
	if err := h.Lock(t.Context(), l, nil, node.NoWait); err != want {
		t.Fatalf("locking %+v: got %v, want %v", l, err, want)
	}
}

// cutOff fails the calls of a node's present session until the result is called.
func cutOff(cell *filestest.Cell, fs *node.FS) (restore func()) {
	session := uint64(tableOf(fs).Conn.CurrentSession())
	cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
		if r.Session == session {
			return nil, errs.New(errs.Unavailable, "", "the node is cut off")
		}
		return deliver()
	}})
	return func() { cell.SetFaults(filestest.Faults{}) }
}

func TestALockShowsWhatTheLastHolderWroteAndSurvivesAMoveOfTheNameServer(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx := t.Context()
		a, b := twoWriters(t, cell)
		tryLock(t, a, exclusiveBy(1), nil)
		appendWithin(t, a, "written", 0)
		for range 2 { // The first move finds a delegation, and the second a stored lock.
			cell.StartServer()
			tryLock(t, b, sharedBy(1), syscall.EAGAIN)
		}
		var waiter sync.WaitGroup
		waiter.Go(func() { must(t, b.Lock(ctx, sharedBy(1), nil, node.WaitInQueue)) })
		synctest.Wait()
		cell.StartServer()
		must(t, a.Unlock(ctx, exclusiveBy(1)))
		waiter.Wait()
		must(t, b.CatchUp(ctx))
		reads(t, b, []byte("written"))
	})
}

func TestLocksThatOneNodeAloneUsesCostNoCalls(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		tryLock(t, a, exclusiveBy(1), nil)
		var calls atomic.Int64
		cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			if r.GetSetLocks() != nil || r.GetAwaitLock() != nil {
				calls.Add(1)
			}
			return deliver()
		}})
		for range 10 {
			tryLock(t, a, sharedBy(2), syscall.EAGAIN)
			must(t, a.Unlock(t.Context(), exclusiveBy(1)))
			time.Sleep(time.Second)
			tryLock(t, a, exclusiveBy(1), nil)
		}
		if calls.Load() != 0 {
			t.Errorf("the node made %d calls", calls.Load())
		}
		// Once it has stopped using the locks, not even its death holds others up.
		must(t, a.Unlock(t.Context(), exclusiveBy(1)))
		time.Sleep(advisory.DelegationAge + 2*maintainInterval)
		cutOff(cell, nodeOf(a))
		tryLock(t, b, exclusiveBy(1), nil)
	})
}

func TestOverlappingReadersDoNotStarveAWriter(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx := t.Context()
		a, b := twoWriters(t, cell)
		var stop atomic.Bool
		var readers sync.WaitGroup
		for owner, wait := range []node.Wait{node.NoWait, node.WaitInQueue, node.NoWait, node.WaitInQueue} {
			l := sharedBy(uint64(owner))
			readers.Go(func() {
				for !stop.Load() {
					if a.Lock(ctx, l, nil, wait) == nil {
						time.Sleep(400 * time.Millisecond)
						must(t, a.Unlock(ctx, l))
					} else {
						time.Sleep(time.Millisecond)
					}
				}
			})
			time.Sleep(100 * time.Millisecond)
		}
		second, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		must(t, b.Lock(second, exclusiveBy(1), nil, node.WaitInQueue))
		stop.Store(true)
		must(t, b.Close(ctx))
		readers.Wait()
	})
}

func TestAReaderThatTheHolderWaitsForPassesAWaitingWriter(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		ctx := t.Context()
		a, b := twoWriters(t, cell)
		tryLock(t, a, sharedBy(1), nil)
		var writer sync.WaitGroup
		writer.Go(func() { must(t, b.Lock(ctx, exclusiveBy(1), nil, node.WaitInQueue)) })
		synctest.Wait()
		must(t, errors.Join(a.Lock(ctx, sharedBy(2), nil, node.WaitInQueue), a.Close(ctx)))
		writer.Wait()
	})
}

// interruptedWhileStoring returns a context that ends when a node begins to store its locks, which then takes some time.
func interruptedWhileStoring(t *testing.T, cell *filestest.Cell, storing time.Duration) context.Context {
	ctx, interrupt := context.WithCancel(t.Context())
	t.Cleanup(interrupt)
	cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
		if r.GetSetLocks() != nil && ctx.Err() == nil {
			interrupt()
			time.Sleep(storing)
		}
		return deliver()
	}})
	return ctx
}

func TestASignalDoesNotUndoALockThatIsBeingGranted(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		must(t, a.Lock(interruptedWhileStoring(t, cell, 20*time.Millisecond), exclusiveBy(1), nil, node.WaitInQueue))
		tryLock(t, b, exclusiveBy(1), syscall.EAGAIN)
	})
}

func TestALockThatIsGrantedAfterItsCallerHasGivenUpIsReleased(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		ctx := interruptedWhileStoring(t, cell, 1500*time.Millisecond)
		if err := a.Lock(ctx, exclusiveBy(1), nil, node.WaitInQueue); err == nil || a.Holds(exclusiveBy(1)) {
			t.Fatalf("the interrupted call returned %v", err)
		}
		time.Sleep(time.Second)
		tryLock(t, b, exclusiveBy(1), nil)
	})
}

// marked is a Program whose calls carry it in their contexts.
type marked struct{}

func (marked) Made(ctx context.Context) bool { return ctx.Value(marked{}) != nil }

func TestAProgramThatHasLostItsLockChangesNothingUntilItReleasesThat(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		others, own := t.Context(), context.WithValue(t.Context(), marked{}, true)
		a, b := twoWriters(t, cell)
		fs := nodeOf(a)
		data := create(t, fs, "data", "")
		must(t, errors.Join(data.Sync(own), a.Lock(own, exclusiveBy(1), marked{}, node.NoWait)))
		restore := cutOff(cell, fs)
		must(t, b.Lock(others, exclusiveBy(1), nil, node.WaitInQueue))
		restore()

		// The first of these is also the call by which the node learns of the loss.
		removeErr := fs.Remove(own, files.RootInode, "data", false)
		_, dataErr := data.Append(own, []byte("x"))
		_, writeErr := a.Append(others, []byte("x"))
		_, readErr := a.ReadAt(own, make([]byte, 1), 0)
		for i, err := range []error{removeErr, dataErr, writeErr, readErr} {
			if errs.KindOf(err) != errs.LeaseLost {
				t.Errorf("call %d returned %v", i, err)
			}
		}
		tryLock(t, a, sharedBy(1), syscall.ENOLCK)
		_, err := data.Append(others, []byte("another program"))
		must(t, err)

		if err := a.Close(own); errs.KindOf(err) != errs.LeaseLost {
			t.Errorf("the close returned %v", err)
		}
		must(t, fs.Remove(own, files.RootInode, "data", false))
	})
}

func TestANodeHasABoundedNumberOfLocksOnAFile(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		a, b := twoWriters(t, cell)
		nth := func(n uint64) locks.Lock {
			first := locks.End - 4*n - 2
			return locks.Lock{Kind: locks.Range, Owner: 1 << 63, PID: 1 << 31, Exclusive: true, First: first, Last: first + 2}
		}
		for n := range uint64(files.MaxLocks) {
			tryLock(t, a, nth(n), nil)
		}
		tryLock(t, a, nth(files.MaxLocks), syscall.ENOLCK)
		tryLock(t, b, nth(7), syscall.EAGAIN)
		cell.StartServer() // It reads the largest row.
		tryLock(t, b, nth(7), syscall.EAGAIN)
	})
}
