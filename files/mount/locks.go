package mount

import (
	"context"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/fusemount"
	"strake/files/locks"
	"strake/files/node"
)

// The kernel passes flock and fcntl locks on to a mount whose node shares its locks, and keeps no
// record of them. So the mount also ends them: a process's fcntl locks when it closes any
// descriptor of the file, and all others with their open file.
//
// For crash recovery, the node records each lock in the ledger (records.go). The mount adds the lock's
// owner to the handle's record there only as the last step before the reply. If it crashes before that, the
// next process finds a lock that no handle owns. It releases that lock, and acquires it again when it
// repeats the request.

// hasDescriptor implements guessProgram.Has for a handle.
func (f *fileSystem) hasDescriptor(h *handle, thread uint32) (has, known bool) {
	opens := f.opensLike(h)
	if f.connected.Load() {
		if has, known := f.prober.Has(thread, opens, h.number, f.startProbe); known {
			return has, true
		}
	}
	return guessInherited(thread, opens, func() []uint32 { return f.inodes.otherOpeners(h) }), false
}

// startProbe runs a probe of fusemount.Prober as background work, so that the mount is not suspended
// meanwhile. Not every probe belongs to a request, because the node's own tasks start probes too.
func (f *fileSystem) startProbe(probe func()) {
	f.rt.Go(func() { f.background.UnlessStopped(probe) })
}

// opensLike describes the opens of a handle's file that have the same access.
func (f *fileSystem) opensLike(h *handle) fusemount.Opened {
	a, _ := h.Attr()
	return fusemount.Opened{Device: f.device, Inode: uint64(a.Inode), Access: accessOf(h.flags)}
}

// otherOpeners returns the threads that have made the other opens of a handle's file with the same access.
func (c *inodes) otherOpeners(h *handle) (threads []uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, other := range h.inode.handles {
		if other != h && accessOf(other.flags) == accessOf(h.flags) {
			threads = append(threads, other.opener)
		}
	}
	return threads
}

func (f *fileSystem) GetLk(_ <-chan struct{}, in *fuse.LkIn, out *fuse.LkOut) fuse.Status {
	if f.prober.Intercept(in.Pid, in.Fh) {
		out.Lk.Typ = syscall.F_UNLCK
		return fuse.OK
	}
	h := f.handle(in.Fh)
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if err := f.beforeLocking(ctx, h); err != nil {
			return err
		}
		conflict, found, err := h.TestLock(ctx, decodeLock(in))
		out.Lk = fuse.FileLock{Start: conflict.First, End: conflict.Last, Typ: syscall.F_RDLCK, Pid: conflict.PID}
		if !found {
			out.Lk = fuse.FileLock{Typ: syscall.F_UNLCK}
		} else if conflict.Exclusive {
			out.Lk.Typ = syscall.F_WRLCK
		}
		return err
	})
}

func (f *fileSystem) SetLk(_ <-chan struct{}, in *fuse.LkIn) fuse.Status {
	h, l := f.handle(in.Fh), decodeLock(in)
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if in.Lk.Typ == syscall.F_UNLCK {
			return f.unlock(ctx, h, l)
		}
		defer f.recordLocks(h)
		held := h.Holds(l)
		if err := f.lock(ctx, h, l, node.NoWait); err != nil {
			return err
		}
		return f.finishLock(ctx, h, l, held)
	})
}

// SetLkw waits until any signal arrives, as on a local disk, and whatever the mount's timeout is.
func (f *fileSystem) SetLkw(interrupt <-chan struct{}, in *fuse.LkIn) fuse.Status {
	if in.Lk.Typ == syscall.F_UNLCK {
		return f.SetLk(interrupt, in)
	}
	h, l := f.handle(in.Fh), decodeLock(in)
	defer f.recordLocks(h)
	held := h.Holds(l)
	status := f.requests.RunUntil(interrupt, &in.InHeader, func(ctx context.Context) error { return f.lock(ctx, h, l, node.WaitInQueue) })
	if status != fuse.OK {
		return status
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error { return f.finishLock(ctx, h, l, held) })
}

// beforeLocking waits for unlocks that are still running in the background, and restricts a database to one
// node.
func (f *fileSystem) beforeLocking(ctx context.Context, h *handle) error {
	if err := f.await(ctx, f.inodes.unlocked(h)); err != nil {
		return err
	}
	return f.guardLocking(ctx, h)
}

func (f *fileSystem) lock(ctx context.Context, h *handle, l locks.Lock, wait node.Wait) error {
	if err := f.beforeLocking(ctx, h); err != nil {
		return err
	}
	if downgrades := !l.Exclusive && h.HoldsExclusive(l); downgrades && !h.sharedMemory.Load() {
		if err := f.writeBackMappings(ctx, h); err != nil {
			return err
		}
	}
	return h.Lock(ctx, l, f.holderOf(h, l), wait)
}

// holderOf returns the program that takes a lock through a handle.
func (f *fileSystem) holderOf(h *handle, l locks.Lock) node.Program {
	if f.programOf != nil {
		return f.programOf(l)
	}
	holder := guessProgram{Locker: l.PID}
	if l.Kind == locks.Flock {
		holder.Opener = h.opener
		holder.Has = func(thread uint32) (has, known bool) { return f.hasDescriptor(h, thread) }
	}
	return holder
}

// clearLockHolders is called after the last close of a handle. The program does not wait for the release,
// and goes on to other work, which must not fail if the locks are lost before the release is complete.
func (h *handle) clearLockHolders() {
	h.SetPrograms(func(locks.Lock) node.Program { return nil })
}

// finishLock revalidates the file for a program that has acquired a lock. If that fails, it releases the
// lock again, unless the program already held a lock in that range.
func (f *fileSystem) finishLock(ctx context.Context, h *handle, l locks.Lock, held bool) error {
	err := f.revalidate(ctx, h)
	if err != nil && !held {
		_ = f.unlock(ctx, h, l) // It continues in the background.
	}
	return err
}

// unlock commits the file and releases a lock. If ctx ends first, the work continues in the background.
func (f *fileSystem) unlock(ctx context.Context, h *handle, l locks.Lock) error {
	if !h.Holds(l) {
		return nil
	}
	done := make(chan struct{})
	earlier := f.inodes.queueUnlock(h, done)
	var err error // may be read once done is closed
	f.background.Run(func() {
		defer close(done)
		ctx := context.Background()
		_ = f.await(ctx, earlier)
		if h.HoldsExclusive(l) && !h.sharedMemory.Load() {
			_ = f.writeBackMappings(ctx, h) // It fails only if its context ends.
		}
		err = h.Unlock(ctx, l)
		f.recordLocks(h)
	})
	if waitErr := f.await(ctx, done); waitErr != nil {
		return waitErr
	}
	return err
}

// queueUnlock makes later lock calls on the file wait for done. It returns the channel of the previous
// unlock, or nil.
func (c *inodes) queueUnlock(h *handle, done chan struct{}) (earlier <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	earlier = h.inode.unlocked
	h.inode.unlocked = done
	return earlier
}

func (c *inodes) unlocked(h *handle) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	return h.inode.unlocked
}

// flushLocks handles the close of a descriptor: it releases the process's fcntl locks, and tells the node
// that the open file's locks may be about to end.
func (f *fileSystem) flushLocks(in *fuse.FlushIn) fuse.Status {
	h, ofProcess := f.handle(in.Fh), locks.Whole(locks.Range, in.LockOwner, false)
	if !h.Holds(ofProcess) && !h.HasLocks() {
		return fuse.OK
	}
	return f.requests.Run(&in.InHeader, func(ctx context.Context) error {
		if err := f.unlock(ctx, h, ofProcess); err != nil {
			return err
		}
		return h.MayClose(ctx, false)
	})
}
