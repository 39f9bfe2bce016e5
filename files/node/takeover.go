package node

import (
	"context"

	"strake/files"
)

// This file passes a node from one process to the next.

// Predecessor describes the process whose work a node continues.
type Predecessor struct {
	// SharedLocks is what the predecessor's FS.SharesLocks returned. A mount cannot switch between the two
	// modes.
	SharedLocks bool
	// Suspended is nil if the predecessor crashed. The node then serves other nodes only after FinishAdoption.
	Suspended *Suspended
	// Session is the last session that the predecessor passed to Config.RecordSession, or 0.
	Session files.Session
	// Logs has the redo logs that the predecessor passed to Config.SaveLog before its crash.
	Logs map[files.Inode][]byte
	// Locks has the locks that the predecessor passed to Config.SaveLocks.
	Locks map[files.Inode]SavedLocks
}

// Suspend commits all files, and ends the FS without ending its session. It takes all handles that should stay open. No other call
// may be in progress, and none may follow unless Suspend fails. After a failure, the FS works as before. The
// next process continues from the redo logs of the changes that cannot be committed.
func (fs *FS) Suspend(ctx context.Context, handles []*Handle) (*Suspended, error) {
	if err := fs.open.CommitForSuspend(ctx); err != nil {
		return nil, err
	}
	if err := fs.volumes.FlushOwn(ctx); err != nil { // Removed files have had no commit.
		return nil, err
	}
	if err := fs.conn.EndChanges(ctx); err != nil {
		return nil, err
	}
	fs.tasks.Close()
	fs.flights.Close()
	s := fs.describe(handles)
	fs.volumes.Close(ctx) // The next process must find their leases free.
	return s, nil
}

func (fs *FS) describe(handles []*Handle) *Suspended {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	s := &Suspended{Positions: fs.volumes.Positions()}
	fs.conn.Describe(s)
	fs.open.Describe(s, handles)
	return s
}

// continueSession takes over a predecessor's session, or replaces it after a crash.
func (fs *FS) continueSession(ctx context.Context, before *Predecessor) error {
	fs.conn.Continue(before.SharedLocks, before.Suspended)
	var err error
	if before.Suspended != nil {
		fs.volumes.Resume(before.Suspended.Positions)
		fs.resumed = fs.open.Resume(before.Suspended)
		fs.conn.RecordSession(before.Suspended.Session)
	} else {
		err = fs.open.BeginAdoption(ctx, before.Session, before.Logs, before.Locks)
	}
	if err == nil {
		_, err = fs.conn.Connect(ctx)
	}
	return err
}

// Resumed returns the handles that the predecessor has given to Suspend, in their order. The caller must pass each to SetPrograms.
func (fs *FS) Resumed() []*Handle { return fs.resumed }

// FinishAdoption must follow the last Adopt, and precede any other use of the handles.
func (fs *FS) FinishAdoption() {
	if !fs.open.Adopting() {
		return
	}
	fs.open.FinishAdoption()
	fs.tasks.Go(fs.watch)
}
