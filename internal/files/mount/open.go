package mount

import (
	"cmp"
	"context"
	"sync/atomic"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/files"
	"strake/internal/files/coherence"
	"strake/internal/files/mount/nodeid"
	"strake/internal/files/mount/reopen"
	"strake/internal/files/node"
	"strake/internal/files/paths"
	"strake/internal/fusemount"
)

// handle is a file that the kernel has open.
type handle struct {
	*node.Handle
	number uint64    // by which the kernel names it
	opener uint32    // the ID of the thread that opened the file
	name   entryName // under which it was opened
	flags  uint32    // the flags of that open
	inode  *inode
	// direct says that the kernel bypasses its pages for it, even without O_DIRECT.
	direct bool
	// sharedMemory says that it is a database's file of that kind: see databases.go.
	sharedMemory atomic.Bool
	// revision is the inode's at the open.
	revision coherence.Revision

	// The rest is guarded by inodes.mu.
	opening   bool // no request has come with the handle yet
	lossNoted bool // the inode has counted the loss of the handle's writes as a change
	// recorded is its record in the ledger. It is nil until the open has succeeded, and after the
	// close.
	recorded *handleRecord
}

// accessOf returns the part of an open's flags that says what the descriptor can do.
func accessOf(flags uint32) int { return int(flags & syscall.O_ACCMODE) }

func (h *handle) descriptor() coherence.Descriptor {
	return coherence.Descriptor{Reads: accessOf(h.flags) != syscall.O_WRONLY, Writes: h.Writable(),
		Appends: h.flags&syscall.O_APPEND != 0, Direct: h.direct}
}

// walker returns the rights of a request's thread.
func (f *fileSystem) walker(in *fuse.InHeader) paths.Walker {
	return paths.Walker{FS: f.fs, User: paths.User{UID: in.Uid, GID: in.Gid}}
}

// walkerWithGroups is walker for the few cases in which the mount checks permissions instead of the
// kernel.
func (f *fileSystem) walkerWithGroups(in *fuse.InHeader) paths.Walker {
	w := f.walker(in)
	w.User.Groups = fusemount.Groups(in.Pid)
	return w
}

func (f *fileSystem) Open(_ <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		name, seen := f.inodes.last(f.ids.Inode(in.NodeId))
		if used, ok := f.lastLookups.NameOf(in.Pid, f.ids.Inode(in.NodeId)); ok {
			name = used
		}
		opened, err := f.open(ctx, in, name, seen)
		if err != nil {
			return err
		}
		h, err := f.admit(ctx, opened, in.Pid, name, in.Flags)
		if err == nil {
			err = f.register(ctx, h, out)
		}
		return err
	})
}

// open returns the file, or fails with ESTALE to restart the open if this is its first attempt.
func (f *fileSystem) open(ctx context.Context, in *fuse.OpenIn, name entryName, seen node.Attr) (*node.Handle, error) {
	access := accessOf(in.Flags)
	if r := f.restarts.Take(in.Pid, f.ids.Inode(in.NodeId), name.name, access); r != nil {
		if f.maySkipChecks(ctx, r, name, seen.Inode) {
			return f.finishRestart(ctx, r, seen)
		}
		f.restarts.Reject(in.Pid, r)
	}
	if seen.Mode == 0 {
		// The mount has no attributes, because an earlier process answered the lookup and then
		// crashed. Restart the open.
		return nil, f.restartOpen(in.Pid, "", access, reopen.Ahead{Inode: seen.Inode})
	}
	current, err := f.verifyCached(ctx, in.Pid, seen, name.dir)
	if err != nil {
		return nil, err
	}
	ahead, exact := reopen.Ahead{Inode: seen.Inode}, false
	if current {
		ahead, exact = f.openAhead(ctx, seen, access)
		ahead.Dir = name.dir
	}
	switch {
	case ahead.Err == syscall.ESTALE:
		ahead = reopen.Ahead{Inode: seen.Inode}
	case ahead.Err != nil:
		return nil, ahead.Err
	case exact && ahead.Inode == f.ids.Inode(in.NodeId):
		return ahead.Handle, nil
	}
	return nil, f.restartOpen(in.Pid, name.name, access, ahead)
}

// maySkipChecks reports whether an open can be served as a second attempt. If it may be a new call
// through a cached name, the thread must have looked a name up that still leads to the file.
func (f *fileSystem) maySkipChecks(ctx context.Context, r *reopen.Restart, name entryName, inode files.Inode) bool {
	if !r.Doubtful || !r.AnyName {
		return true
	}
	a, err := f.fs.Lookup(ctx, name.dir, name.name)
	return r.Found && err == nil && a.Inode == inode
}

// restartOpen returns the error that makes the kernel repeat an open, with a lookup of each name in
// its path.
func (f *fileSystem) restartOpen(thread uint32, name string, access int, ahead reopen.Ahead) error {
	anyName := f.inodes.cacheNames > 0 && thread != 0
	if anyName {
		ahead.Dir = 0 // The next lookup in that directory may be of another name.
	}
	f.restarts.Add(thread, &reopen.Restart{Name: name, Flags: access, AnyName: anyName, Ahead: ahead})
	return syscall.ESTALE
}

// openAhead opens a file, and reports whether the kernel can use the handle without asking for its
// size again. A cache may give the file a new inode.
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

// lookUpAgain is the lookup of a restarted open. It opens the file that it finds, so that no other
// node can remove or change that before the kernel asks for it.
func (f *fileSystem) lookUpAgain(ctx context.Context, in *fuse.InHeader, name string, r *reopen.Restart, ahead reopen.Ahead) (node.Attr, error) {
	// What the same system call has found a moment ago is as valid as a new answer. But the mount
	// cannot tell the calls of the threads that it cannot see apart.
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

func isRegular(a node.Attr) bool { return a.Mode&syscall.S_IFMT == syscall.S_IFREG }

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

func (f *fileSystem) Create(_ <-chan struct{}, in *fuse.CreateIn, name string, out *fuse.CreateOut) fuse.Status {
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		at := nodeid.At(in.NodeId, name)
		opened, err := f.create(ctx, in, name)
		if err != nil {
			return err
		}
		h, err := f.admit(ctx, opened, in.Pid, f.nameAt(at), in.Flags)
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
	r := f.restarts.Take(in.Pid, 0, name, accessOf(in.Flags))
	if r != nil {
		r.Ahead.Close(f.rt)
	} else {
		current, err := f.verifyCached(ctx, in.Pid, node.Attr{Inode: f.ids.Inode(in.NodeId)}, 0)
		if err != nil {
			return nil, err
		}
		if !current {
			return nil, f.restartOpen(in.Pid, name, accessOf(in.Flags), reopen.Ahead{})
		}
	}
	for {
		h, err := f.walker(&in.InHeader).Create(ctx, f.ids.Inode(in.NodeId), name, int(in.Flags), in.Mode)
		if err != syscall.EEXIST || in.Flags&syscall.O_EXCL != 0 {
			return h, err
		}
		if r == nil {
			return nil, f.restartOpen(in.Pid, name, accessOf(in.Flags), reopen.Ahead{})
		}
		h, err = f.openInsteadOfCreating(ctx, in, name)
		if err != syscall.ESTALE {
			return h, err
		}
	}
}

// openInsteadOfCreating makes the kernel's checks for O_CREAT and a name that exists. It fails with
// ESTALE if the name is gone again.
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

// admit makes a handle of a file that a thread has opened. If it refuses that, it closes the file.
func (f *fileSystem) admit(ctx context.Context, opened *node.Handle, thread uint32, name entryName, flags uint32) (*handle, error) {
	h := &handle{Handle: opened, opener: thread, name: name, flags: flags, opening: true}
	f.mu.Lock()
	f.last++
	h.number = f.last
	f.mu.Unlock()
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
	if !h.Writable() && !f.fs.SharesLocks() { // Otherwise its close ends locks.
		out.OpenFlags |= fuse.FOPEN_NOFLUSH
	}
	f.recordOpen(h)
	f.mu.Lock()
	defer f.mu.Unlock()
	f.handles[h.number] = h
	out.Fh = h.number
	return nil
}
