package node

import (
	"context"
	"syscall"

	"strake/internal/files/filespb"
)

// Programs that copy files set the times, the owner and the mode of each before they close it. Those changes wait for the
// new file's commit, which saves a durable write for each. A change that takes a right away from anyone never waits.

// deferred holds the attributes that a file's next commit sets. The time of the last write is not among them,
// because every commit can carry that.
type deferred struct {
	set *filespb.SetAttr // nil if there are none
	// former has the mode and the owner that set replaces. If another node changes one of them first, its change stays.
	former *filespb.SetAttr
}

// changesRights reports whether a request sets the mode or the owner.
func changesRights(r *filespb.SetAttr) bool {
	return r != nil && (r.Mode != nil || r.Uid != nil || r.Gid != nil)
}

// onlyWidens reports whether everyone keeps their rights through a change, and no program gains another user's.
func onlyWidens(from, to Attr) bool {
	const setID = syscall.S_ISUID | syscall.S_ISGID
	keepsBits := from.Mode&^to.Mode == 0 && to.Mode&setID == 0
	keepsOwner := from.UID == to.UID || from.UID == 0 // Root needs no rights.
	groupIsLikeOthers := from.Mode>>3&7 == from.Mode&7
	return keepsBits && keepsOwner && (from.GID == to.GID || groupIsLikeOthers)
}

// tryToDefer applies a change to the open file and leaves it to the next commit, or reports false if it must be durable
// now. It returns only the errors of ctx.
func (f *file) tryToDefer(ctx context.Context, r *filespb.SetAttr) (_ Attr, ok bool, err error) {
	if err := f.busy.Acquire(ctx); err != nil { // A commit in flight would drop the change.
		return Attr{}, false, err
	}
	defer f.busy.Release()
	defer f.saveLog()
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	next := f.attr.With(r)
	willCommit := f.isNew && f.writers > 0 && f.exclusive() && f.unsettled == nil
	if !willCommit || !onlyWidens(f.attr, next) {
		return Attr{}, false, nil
	}
	f.beginLog()
	d := &f.deferred
	if d.set == nil {
		d.set = &filespb.SetAttr{}
		d.former = &filespb.SetAttr{Mode: new(f.attr.Mode & permissionBits), Uid: new(f.attr.UID), Gid: new(f.attr.GID)}
	}
	replace(&d.set.Mode, r.Mode)
	replace(&d.set.Uid, r.Uid)
	replace(&d.set.Gid, r.Gid)
	replace(&d.set.Atime, r.Atime)
	f.touched = f.touched || r.Mtime != nil
	f.attr = next
	f.noteUncommitted()
	f.logAttributes(ctx)
	return f.attr, true, nil
}

func replace[T any](field **T, value *T) {
	if value != nil {
		*field = new(*value)
	}
}

// over returns the attributes that the name server will have after the commit, if it has some now.
func (d deferred) over(a Attr) Attr {
	if d.set == nil {
		return a
	}
	return a.With(d.set.Unless(d.former, a.Mode&permissionBits, a.UID, a.GID))
}

// commitDeferredRights commits a file whose mode or owner is deferred, so that a later change cannot overtake those.
// The caller does not hold busy.
func (f *file) commitDeferredRights(ctx context.Context) error {
	f.fs.mu.Lock()
	waiting := changesRights(f.deferred.set)
	f.fs.mu.Unlock()
	if !waiting {
		return nil
	}
	return f.commitAndWait(ctx, filespb.Commit_WRITING)
}
