package openfile

import (
	"context"

	"strake/internal/errs"
	"strake/internal/plantedbug"
)

// A program is not told that its lock has ended with the node's session, and another node may have the lock by then. So the
// node fails the locked file's descriptors. The lock may protect other files too, so a program that has lost an exclusive lock
// can change nothing at all until it has released that (F10).

func errLostLock() error {
	return errs.New(errs.LeaseLost, "", "the program's lock has ended with the node's session").
		WithHint("the node was paused or cut off for 20 s, or its mount's process crashed; close the locked file, and open and lock it again")
}

// loseLocks records that the session has ended. The caller holds mu.
func (f *file) loseLocks() {
	if len(f.locks.Held) > 0 && f.writers > 0 && !plantedbug.Is(plantedbug.LostLockIgnored) {
		f.fail(errLostLock())
	}
	f.locks.Lose()
}

// findLosers brings Table.losers up to date. The caller holds mu.
func (t *Table) findLosers() {
	t.losers = nil
	for _, f := range sortedValues(t.files) {
		if f.locks != nil {
			t.losers = append(t.losers, f.locks.Losers()...)
		}
	}
}

// CheckProgram refuses a change by a program that has lost an exclusive lock.
func (t *Table) CheckProgram(ctx context.Context) error {
	t.mu.Lock()
	losers := t.losers
	t.mu.Unlock()
	for _, program := range losers {
		if program.Made(ctx) && !plantedbug.Is(plantedbug.LostLockIgnored) {
			return errLostLock()
		}
	}
	return nil
}
