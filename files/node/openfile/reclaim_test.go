package openfile_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/locks"
	"strake/files/node"
	"strake/files/node/advisory"
	"strake/files/redo"
	"strake/internal/errs"
	"strake/proto/filespb"
)

func byteLock(at uint64, exclusive bool) locks.Lock {
	return locks.Lock{Kind: locks.Range, Owner: 1, First: at, Last: at, Exclusive: exclusive}
}

// absence is what another node can use while the holder of a lock has no session.
type absence struct {
	t    *testing.T
	cell *filestest.Cell
	fs   *node.FS
	file *node.Handle
}

func lockBriefly(l locks.Lock) func(absence) error {
	return func(a absence) error {
		tryLock(a.t, a.file, l, nil)
		return a.file.Unlock(a.t.Context(), l)
	}
}

func TestAReturningNodeReclaimsExactlyTheLocksThatNoOtherHasMissed(t *testing.T) {
	ctx, top := context.Background(), files.Inode(files.RootInode)
	cases := map[string]struct {
		held      locks.Lock
		meanwhile func(absence) error
		kept      bool
	}{
		"a read":              {exclusiveBy(1), func(a absence) error { return a.file.Refresh(ctx) }, true},
		"another shared lock": {sharedBy(1), lockBriefly(sharedBy(1)), true},
		"another range":       {byteLock(1, true), lockBriefly(byteLock(2, true)), true},
		"the same range":      {byteLock(1, true), lockBriefly(byteLock(1, false)), false},
		"an exclusive lock":   {sharedBy(1), lockBriefly(exclusiveBy(1)), false},
		"a change":            {exclusiveBy(1), func(a absence) error { return a.file.Truncate(ctx, 1) }, false},
		"a removal":           {exclusiveBy(1), func(a absence) error { return a.fs.Remove(ctx, top, "f", false) }, false},
		"a rename and back": {exclusiveBy(1), func(a absence) error {
			return errors.Join(a.fs.Rename(ctx, top, "f", top, "g", false), a.fs.Rename(ctx, top, "g", top, "f", false))
		}, false},
		"a lock under a delegation": {sharedBy(1), func(a absence) error {
			time.Sleep(time.Hour)
			return errors.Join(lockBriefly(sharedBy(1))(a), lockBriefly(exclusiveBy(1))(a))
		}, false},
	}
	for name, c := range cases {
		for how, age := range map[string]time.Duration{"delegated": 0, "stored": 2 * advisory.DelegationAge} {
			for _, move := range []string{"never", "before", "after"} {
				// The index cannot say which locks of a delegation are still undisturbed.
				forgets := move == "after" && age == 0 && strings.HasPrefix(name, "another")
				t.Run(name+"/"+how+"/the name server moves "+move, func(t *testing.T) {
					inCell(t, func(t *testing.T, cell *filestest.Cell) {
						fs, other := openNode(t, cell), openNode(t, cell)
						h := create(t, fs, "f", "")
						elsewhere := openName(t, other, "f", true)
						tryLock(t, h, c.held, nil)
						time.Sleep(age)
						writeText(t, h, "mine", 0)
						isolate(cell, fs, false, func() {
							if move == "before" {
								cell.StartServer()
							}
							must(t, c.meanwhile(absence{t, cell, other, elsewhere}))
							if move == "after" {
								cell.StartServer()
							}
						})
						checkReclaim(t, h, c.held, c.kept && !forgets, absence{t, cell, other, elsewhere})
					})
				})
			}
		}
	}
}

// checkReclaim checks whether a handle still has a lock, and the change that it has made under that.
func checkReclaim(t *testing.T, h *node.Handle, held locks.Lock, kept bool, other absence) {
	t.Helper()
	if err := h.Sync(t.Context()); (err == nil) != kept {
		t.Fatalf("the holder's sync returns %v", err)
	}
	held.Exclusive = true
	if kept {
		sees(t, other.fs, "f", []byte("mine"))
		tryLock(t, other.file, held, syscall.EAGAIN)
		must(t, h.Close(t.Context()))
	}
	tryLock(t, other.file, held, nil)
}

func TestALostLockFailsAndLogsOnlyItsHolder(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		var log strings.Builder
		cfg := configFor(cell)
		cfg.Log = slog.New(slog.NewTextHandler(&log, nil))
		fs, err := node.Open(t.Context(), cfg)
		must(t, err)
		loser := create(t, fs, "f", "")
		loser.SetLabel(node.Label{Number: 1, Name: "f"})
		keeper, bystander := openName(t, fs, "f", true), openName(t, fs, "f", true)
		taken, untouched := byteLock(1, true), byteLock(2, true)
		taken.PID, untouched.Owner = 4711, 2
		tryLock(t, loser, taken, nil)
		tryLock(t, keeper, untouched, nil)
		isolate(cell, fs, false, func() { tryLock(t, openName(t, openNode(t, cell), "f", false), taken, nil) })
		writeText(t, bystander, "a", 0)
		writeText(t, keeper, "b", 1)
		must(t, loser.Unlock(t.Context(), taken))
		if _, err := loser.Append(t.Context(), []byte("c")); errs.KindOf(err) != errs.LeaseLost {
			t.Errorf("the loser's write returns %v", err)
		}
		sees(t, fs, "f", []byte("ab"))
		must(t, fs.Close(t.Context()))
		if got := log.String(); strings.Count(got, "lost its lock") != 1 || !strings.Contains(got, "name=f inode=2 pid=4711") {
			t.Errorf("the log has:\n%s", got)
		}
	})
}

func TestTheStoresOfALoserReachTheFileThroughNoHandle(t *testing.T) {
	for i, name := range []string{"its own", "another"} {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, fs := t.Context(), openNode(t, cell)
				loser, bystander := create(t, fs, "f", "old"), openName(t, fs, "f", true)
				loser.TrackPages()
				bystander.TrackPages()
				must(t, loser.Sync(ctx))
				tryLock(t, loser, exclusiveBy(1), nil)
				isolate(cell, fs, false, func() { tryLock(t, openName(t, openNode(t, cell), "f", false), exclusiveBy(1), nil) })
				time.Sleep(time.Second)
				through := []*node.Handle{loser, bystander}[i]
				if through.WriteBack(ctx, []byte("new"), 0) == nil {
					t.Error("the write-back has succeeded")
				}
				if through == loser && bystander.Err() == nil {
					t.Error("a program that shares the page is not told")
				}
				sees(t, fs, "f", []byte("old"))
			})
		})
	}
}

func TestTheProcessAfterACrashInheritsTheLocksAheadOfAWaiter(t *testing.T) {
	cases := map[string]struct {
		// reclaim intercepts the first attempt.
		reclaim func(deliver func() (*filespb.Reply, error)) (*filespb.Reply, error)
		kept    bool
	}{
		"at once": {func(deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) { return deliver() }, true},
		"after a lost reply": {func(deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			_, _ = deliver()
			return nil, errUnreachable()
		}, true},
		"unless they are refused": {func(func() (*filespb.Reply, error)) (*filespb.Reply, error) {
			return &filespb.Reply{Errno: uint32(syscall.EINVAL)}, nil
		}, false},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			inCell(t, func(t *testing.T, cell *filestest.Cell) {
				ctx, m, other := t.Context(), newMachine(t, cell), openNode(t, cell)
				h := create(t, m.fs, "f", "mine")
				h.SetLabel(node.Label{Number: 1})
				tryLock(t, h, byteLock(1, true), nil)
				elsewhere, granted := openName(t, other, "f", false), make(chan error, 1)
				go func() { granted <- elsewhere.Lock(ctx, byteLock(1, true), nil, node.WaitInQueue) }()
				synctest.Wait()
				cell.SetFaults(filestest.Faults{Call: func(r *filespb.Request, deliver func() (*filespb.Reply, error)) (*filespb.Reply, error) {
					if r.GetReclaim() == nil {
						return deliver()
					}
					cell.SetFaults(filestest.Faults{})
					return c.reclaim(deliver)
				}})
				for range 2 {
					h = m.takeOver(m.crash(h))[0]
				}
				tryLock(t, elsewhere, byteLock(2, true), nil)
				if waits := len(granted) == 0; waits != c.kept {
					t.Errorf("the other node still waits: %v", waits)
				}
				if err := h.Close(ctx); (err == nil) != c.kept {
					t.Errorf("the close returns %v", err)
				}
				must(t, <-granted)
			})
		})
	}
}

func TestTheUnlockOfAnInheritedLockReportsTheChangesThatTheCrashHasLost(t *testing.T) {
	inCell(t, func(t *testing.T, cell *filestest.Cell) {
		m := newMachine(t, cell)
		h := create(t, m.fs, "f", strings.Repeat("x", redo.MaxBytes+1))
		h.SetLabel(node.Label{Number: 1})
		tryLock(t, h, exclusiveBy(1), nil)
		if err := m.takeOver(m.crash(h))[0].Unlock(t.Context(), exclusiveBy(1)); errs.KindOf(err) != errs.LeaseLost {
			t.Errorf("the unlock returns %v", err)
		}
		tryLock(t, openName(t, openNode(t, cell), "f", false), exclusiveBy(1), nil)
	})
}
