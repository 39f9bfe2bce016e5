package mount

import (
	"cmp"
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/mount/reopen"
	"strake/files/node"
	"strake/files/paths"
)

// This file restarts an open by failing it with ESTALE, and serves the second attempt. The kernel retries
// only once (one-restart in package coherence), and does not mark the retry, so package reopen has to
// recognize it. A restart is late once its second attempt is overdue. It is doubtful if the open that got
// ESTALE may itself have been a late second attempt, in which case the thread's next open belongs to a new
// system call.

// attempt is a request to open or create a file.
type attempt struct {
	reopen.Attempt
	restart *reopen.Restart // nil if this is certainly the first attempt
	// linkDirs has the directories in which its path may have followed a symbolic link.
	linkDirs []files.Inode
}

func (f *fileSystem) beginAttempt(in *fuse.InHeader, inode files.Inode, name string, flags int) attempt {
	a := reopen.Attempt{Thread: in.Pid, Request: in.Unique, Inode: inode, Name: name, Flags: flags}
	return attempt{a, f.restarts.Take(a), f.lastLookups.TakeLinkDirs(in.Pid)}
}

// isLate reports whether an attempt on a mount with cached names looks like a second attempt that a stall
// or a crash has delayed.
func (a attempt) isLate() bool {
	r := a.restart
	if r == nil || !r.Late || !r.AnyName {
		return false
	}
	_, lookedUp := r.Walk.End()
	return lookedUp || !r.Doubtful
}

// maySkipChecks reports whether an open can be served as a second attempt, without verifyPath. A doubtful
// one may really be a new system call that has used a stale cached name. It qualifies only if the thread's
// lookups since the restart have reached the end of a path, and still give the same results.
func (f *fileSystem) maySkipChecks(ctx context.Context, r *reopen.Restart) bool {
	if r.Late {
		return false
	}
	if !r.Doubtful || !r.AnyName {
		return true
	}
	_, lookedUp := r.Walk.End()
	current, _ := f.repeatLookups(ctx, f.lookupsOf(r.Walk)) // The checks that follow will hit any error again.
	return lookedUp && current
}

// verifyPath reports whether an attempt may go on. verifyCached sometimes asks for a restart merely as a
// precaution, but ESTALE on a second attempt would reach the program. So a late attempt restarts only if
// one of the names through which the kernel may have reached the inode has changed.
func (f *fileSystem) verifyPath(ctx context.Context, a attempt, seen node.Attr, dir files.Inode) (current bool, err error) {
	dirs := append([]files.Inode{dir}, a.linkDirs...)
	if !a.isLate() {
		return f.verifyCached(ctx, a.Thread, seen, dirs...)
	}
	return f.repeatLookups(ctx, append(f.lookupsOf(a.restart.Walk), f.inodes.skippedLookups(seen.Inode, dirs...)...))
}

// lookupsOf returns the successful lookups of a walk.
func (f *fileSystem) lookupsOf(w reopen.Walk) (list []lookup) {
	for _, s := range w.Steps {
		if s.Inode != 0 {
			list = append(list, lookup{entryName{f.ids.Inode(s.Parent), string(s.Name)}, s.Inode})
		}
	}
	return list
}

// repeatLookups reports whether all names in list still lead to their inodes.
func (f *fileSystem) repeatLookups(ctx context.Context, list []lookup) (current bool, err error) {
	for _, l := range list {
		a, err := f.fs.Lookup(ctx, l.name.dir, l.name.name)
		if _, refused := err.(syscall.Errno); refused {
			return false, nil
		}
		if err != nil || a.Inode != l.inode {
			return false, err
		}
	}
	return true, nil
}

// restartOpen returns the error that makes the kernel repeat an open, with a lookup of each name in
// its path.
func (f *fileSystem) restartOpen(a attempt, ahead reopen.Ahead) error {
	r := &reopen.Restart{Name: a.Name, Flags: a.Flags, First: a.Request, Ahead: ahead}
	nameIsUnknown := f.inodes.cacheNames > 0 || a.Name == "" // The name is empty after a crash.
	r.AnyName = nameIsUnknown && a.Thread != 0
	if former := a.restart; former != nil {
		// If no lookup was made, Doubtful must be cleared, or a path through /proc could never be opened.
		_, lookedUp := former.Walk.End()
		r.Doubtful = former.Late || lookedUp
	}
	if r.AnyName || r.Doubtful {
		r.Ahead.Dir = 0 // The next lookup in that directory may be of another name, or of another call.
	}
	f.restarts.Add(a.Thread, r)
	return syscall.ESTALE
}

// lookUpAgain is the lookup of a restarted open. It opens the file that it finds, so that no other
// node can remove or change the file before the kernel asks for it.
func (f *fileSystem) lookUpAgain(ctx context.Context, in *fuse.InHeader, name string, r *reopen.Restart, ahead reopen.Ahead) (node.Attr, error) {
	// What the same system call has found a moment ago is as valid as a new answer. But the mount cannot
	// distinguish the calls of threads whose IDs it cannot see.
	if ahead.Handle != nil && ahead.Dir == f.ids.Inode(in.NodeId) && in.Pid != 0 {
		a, _ := ahead.Handle.Attr()
		return a, nil
	}
	for {
		a, err := f.fs.Lookup(ctx, f.ids.Inode(in.NodeId), name)
		if err != nil || !isRegular(a) {
			return a, err
		}
		if f.walkerWithGroups(in).User.MayOpen(a, r.Flags) != nil { // The kernel may know better.
			if ahead.Inode != a.Inode {
				f.restarts.Prepare(in.Pid, r, reopen.Ahead{Inode: a.Inode})
			}
			return a, nil
		}
		opened, _ := f.openAhead(ctx, a, r.Flags)
		if opened.Err == syscall.ESTALE {
			continue
		}
		if opened.Handle != nil {
			a, _ = opened.Handle.Attr()
		}
		f.restarts.Prepare(in.Pid, r, opened)
		if ctx.Err() != nil {
			return a, opened.Err
		}
		return a, nil // the open gets the error
	}
}

// finishRestart is the second attempt of an open.
func (f *fileSystem) finishRestart(ctx context.Context, r *reopen.Restart, seen node.Attr) (*node.Handle, error) {
	if wasOpened := r.Ahead.Handle != nil || r.Ahead.Err != nil; wasOpened && r.Ahead.Inode == seen.Inode {
		f.inodes.confirmSize(seen.Inode, r.Ahead.Revision)
		return r.Ahead.Handle, r.Ahead.Err
	}
	// The path has led to the inode without a lookup of that name, as through /proc or a bind
	// mount.
	r.Ahead.Close(f.rt)
	h, err := f.fs.Reopen(ctx, seen.Inode, paths.Writes(r.Flags))
	if err == syscall.ESTALE {
		return nil, syscall.ENOENT
	}
	if err != nil {
		return nil, err
	}
	if a, _ := h.Attr(); a.Inode != seen.Inode { // a cache has given the name a new inode, which this path cannot reach
		return nil, cmp.Or(h.Close(ctx), error(syscall.ENOENT))
	}
	return h, nil
}
