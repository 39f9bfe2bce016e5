package mount

import (
	"context"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/mount/reopen"
	"strake/files/node"
	"strake/files/paths"
)

// handle is a file that the kernel has open.
type handle struct {
	*node.Handle
	number uint64    // the file handle number that the kernel uses
	opener uint32    // the ID of the thread that opened the file
	user   uint32    // the user ID of that thread
	name   entryName // the name under which the file was opened
	flags  uint32    // the flags of that open
	inode  *inode
	// direct says that the kernel bypasses its pages for it, even without O_DIRECT.
	direct bool
	// sharedMemory says that it is a database's shared-memory file: see databases.go.
	sharedMemory atomic.Bool
	// fallback says that it was opened for reading right after that file was refused for writing.
	fallback bool
	// revision is the inode's revision at the time of the open.
	revision coherence.Revision

	// The rest is guarded by inodes.mu.
	opening   bool // no request has come with the handle yet
	lossNoted bool // the inode has counted the loss of the handle's writes as a change
	kept      bool // the kernel has released it: see keptlogs.go
	// recorded is its crash-recovery record in the ledger (records.go). It is nil until the open has
	// succeeded, and after the close.
	recorded *handleRecord
}

// accessOf returns the part of an open's flags that says what the descriptor can do.
func accessOf(flags uint32) int { return int(flags & syscall.O_ACCMODE) }

func (h *handle) descriptor() coherence.Descriptor {
	return coherence.Descriptor{Reads: accessOf(h.flags) != syscall.O_WRONLY, Writes: h.Writable(),
		Appends: h.flags&syscall.O_APPEND != 0, Direct: h.direct}
}

// walker returns a paths.Walker with the user and group of a request's thread.
func (f *fileSystem) walker(in *fuse.InHeader) paths.Walker {
	return paths.Walker{FS: f.fs, User: paths.User{UID: in.Uid, GID: in.Gid}}
}

// creator is like walker, for a request that creates an inode. The kernel leaves the umask to the mount.
func (f *fileSystem) creator(in *fuse.InHeader, umask uint32) paths.Walker {
	w := f.walker(in)
	w.User.Umask = umask
	return w
}

// walkerWithGroups is like walker, but adds the supplementary groups. It is for the few cases in which the
// mount checks permissions instead of the kernel.
func (f *fileSystem) walkerWithGroups(in *fuse.InHeader) paths.Walker {
	w := f.walker(in)
	w.User.Groups = fusemount.Groups(in.Pid)
	return w
}

func (f *fileSystem) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if err := f.fs.CheckUser(in.Uid); err != nil {
			return err
		}
		name, seen := f.inodes.last(f.ids.Inode(in.NodeId))
		if used, ok := f.lastLookups.NameOf(in.Pid, f.ids.Inode(in.NodeId)); ok {
			name = used
		}
		a := f.beginAttempt(&in.InHeader, seen.Inode, name.name, accessOf(in.Flags))
		if a.restart != nil {
			if last, ok := a.restart.Walk.End(); ok { // An earlier process may have answered that lookup.
				name = entryName{f.ids.Inode(last.Parent), string(last.Name)}
			}
		}
		opened, err := f.open(ctx, a, name.dir, seen)
		if err != nil {
			return err
		}
		h, err := f.admit(ctx, opened, in.Caller, name, in.Flags)
		if err == nil {
			err = f.register(ctx, h, out)
		}
		return err
	})
}

// open returns the file. On a first attempt it may instead fail with ESTALE, which makes the kernel restart
// the open with fresh lookups (restarts.go). dir is the directory in which the thread has last found the
// file.
func (f *fileSystem) open(ctx context.Context, a attempt, dir files.Inode, seen node.Attr) (*node.Handle, error) {
	if r := a.restart; r != nil {
		if f.maySkipChecks(ctx, r) {
			return f.finishRestart(ctx, r, seen)
		}
		r.Ahead.Close(f.rt)
	}
	if seen.Mode == 0 && !a.isLate() {
		// The mount has no attributes, because an earlier process answered the lookup and then
		// crashed. Restart the open.
		a.Name = ""
		return nil, f.restartOpen(a, reopen.Ahead{Inode: seen.Inode})
	}
	current, err := f.verifyPath(ctx, a, seen, dir)
	if err != nil {
		return nil, err
	}
	ahead, exact := reopen.Ahead{Inode: seen.Inode}, false
	if current {
		ahead, exact = f.openAhead(ctx, seen, a.Flags)
		ahead.Dir = dir
	}
	switch {
	case ahead.Err == syscall.ESTALE:
		ahead = reopen.Ahead{Inode: seen.Inode}
	case ahead.Err != nil:
		return nil, ahead.Err
	case exact && ahead.Inode == a.Inode:
		return ahead.Handle, nil
	}
	return nil, f.restartOpen(a, ahead)
}

// openAhead opens a file, and reports whether the kernel can use the handle without asking for its
// size again. In a file system in cache mode, the open may give the file a new inode.
func (f *fileSystem) openAhead(ctx context.Context, found node.Attr, access int) (ahead reopen.Ahead, exact bool) {
	ahead = reopen.Ahead{Inode: found.Inode}
	ahead.Handle, ahead.Err = f.fs.OpenFound(ctx, found, paths.Writes(access))
	if ahead.Err != nil || !paths.Writes(access) || f.fs.UsesLeases() {
		return ahead, true
	}
	a, _ := ahead.Handle.Attr()
	ahead.Inode = a.Inode
	exact, ahead.Revision = f.inodes.lockedForWriting(a)
	return ahead, exact
}

func isRegular(a node.Attr) bool { return a.Mode&syscall.S_IFMT == syscall.S_IFREG }

func (f *fileSystem) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if err := f.fs.CheckUser(in.Uid); err != nil {
			return err
		}
		defer f.expireIfLate(f.rt.Now(), &out.EntryOut)
		at := placeAt(in.NodeId, name)
		opened, err := f.create(ctx, in, name)
		if err != nil {
			return err
		}
		h, err := f.admit(ctx, opened, in.Caller, f.nameAt(at), in.Flags)
		if err != nil {
			return err
		}
		a, _ := h.Attr()
		f.describe(ctx, at, a, &out.EntryOut)
		err = f.register(ctx, h, &out.OpenOut)
		if err != nil { // The kernel does not get the inode.
			f.Forget(out.NodeId, 1)
		}
		return err
	})
}

// create serves an open whose lookup has found no file. If another node has created one since, the
// open is restarted, because the kernel is the better judge of permissions. If that happens twice,
// the mount opens the file.
func (f *fileSystem) create(ctx context.Context, in *fuse.CreateIn, name string) (*node.Handle, error) {
	// With O_EXCL, no open of a file that exists can be the second attempt.
	a := f.beginAttempt(&in.InHeader, 0, name, int(in.Flags&(syscall.O_ACCMODE|syscall.O_EXCL)))
	r := a.restart
	if r != nil {
		r.Ahead.Close(f.rt)
	}
	if r == nil || r.Late {
		current, err := f.verifyPath(ctx, a, node.Attr{Inode: f.ids.Inode(in.NodeId)}, 0)
		if err != nil {
			return nil, err
		}
		if !current {
			return nil, f.restartOpen(a, reopen.Ahead{})
		}
	}
	for {
		h, err := f.creator(&in.InHeader, in.Umask).Create(ctx, f.ids.Inode(in.NodeId), name, int(in.Flags), in.Mode)
		if err != syscall.EEXIST || in.Flags&syscall.O_EXCL != 0 {
			return h, err
		}
		if r == nil {
			return nil, f.restartOpen(a, reopen.Ahead{})
		}
		h, err = f.openInsteadOfCreating(ctx, in, name)
		if err != syscall.ESTALE {
			return h, err
		}
	}
}

// openInsteadOfCreating opens an existing file, with the checks that the kernel would make for O_CREAT. It
// fails with ESTALE if the name is gone again.
func (f *fileSystem) openInsteadOfCreating(ctx context.Context, in *fuse.CreateIn, name string) (*node.Handle, error) {
	a, err := f.fs.Lookup(ctx, f.ids.Inode(in.NodeId), name)
	_, dir := f.inodes.last(f.ids.Inode(in.NodeId))
	foreign := dir.Mode&syscall.S_ISVTX != 0 && a.UID != in.Uid && a.UID != dir.UID
	switch {
	case err == syscall.ENOENT:
		return nil, syscall.ESTALE
	case err != nil:
		return nil, err
	case a.Mode&syscall.S_IFMT == syscall.S_IFLNK: // only the kernel can follow it
		return nil, syscall.EEXIST
	case foreign: // as with the setting fs.protected_regular, which most distributions have
		return nil, syscall.EACCES
	}
	return f.walkerWithGroups(&in.InHeader).OpenExisting(ctx, a, int(in.Flags))
}

// admit creates the handle for a file that a thread has opened. If it refuses the open, it closes the file.
func (f *fileSystem) admit(ctx context.Context, opened *node.Handle, thread fuse.Caller, name entryName, flags uint32) (*handle, error) {
	h := &handle{Handle: opened, opener: thread.Pid, user: thread.Uid, name: name, flags: flags, opening: true}
	f.mu.Lock()
	f.last++
	h.number = f.last
	f.mu.Unlock()
	h.SetLabel(node.Label{Number: h.number, Name: name.name})
	h.SetUser(h.user)
	if f.tracksPages(flags) {
		h.TrackPages()
	}
	if err := f.guardOpen(ctx, h); err != nil {
		reopen.Ahead{Handle: opened}.Close(f.rt)
		return nil, err
	}
	return h, nil
}

// tracksPages reports whether a descriptor can have a shared mapping whose pages other nodes write
// too.
func (f *fileSystem) tracksPages(flags uint32) bool {
	return f.fs.UsesLeases() && accessOf(flags) == syscall.O_RDWR && f.policy.Follows(coherence.MergedWriteBack)
}

// register gives the kernel a handle. If that fails, it closes the handle.
func (f *fileSystem) register(ctx context.Context, h *handle, out *fuse.OpenOut) error {
	opening := f.inodes.opened(h)
	if opening.CatchUp {
		if err := f.catchUp(ctx, h); err != nil {
			f.background.Run(func() { f.release(h, false) })
			return err
		}
	}
	if opening.KeepPages {
		out.OpenFlags |= fuse.FOPEN_KEEP_CACHE
	}
	if h.direct {
		out.OpenFlags |= fuse.FOPEN_DIRECT_IO
	}
	if !h.Writable() && !f.fs.SharesLocks() { // With shared locks, even a reader's close releases locks.
		out.OpenFlags |= fuse.FOPEN_NOFLUSH
	}
	f.recordOpen(h)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handles[h.number] = h
	out.Fh = h.number
	return nil
}
