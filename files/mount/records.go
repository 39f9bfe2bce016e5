package mount

import (
	"context"
	"math"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/fusemount/ledger"
	"strake/files/locks"
	"strake/files/mount/reopen"
	"strake/files/node"
	"strake/files/node/tasks"
	"strake/internal/task"
)

// The ledger is a key-value store in shared memory that outlasts a crash of the mount's process. For the
// process that then takes over, it records the open files, their redo logs and locks, and which handles
// have lost something. A change or a lock is recorded before its request is answered. Its commit or release
// may be recorded later, which at worst fails a descriptor that has lost nothing.

// recordInterval is how soon the ledger learns of a commit that no program has waited for.
const recordInterval = time.Second

func recordOf(h *handle) *handleRecord {
	return &handleRecord{Number: h.number, Inode: h.inode.attr.Inode, Dir: h.name.dir, Name: []byte(h.name.name), Opener: h.opener, Flags: h.flags,
		User: h.user, Direct: h.direct, SharedMemory: h.sharedMemory.Load(), Owners: h.Owners(), Kept: h.kept}
}

func labelOf(r *handleRecord) node.Label { return node.Label{Number: r.Number, Name: string(r.Name)} }

// records is a mount's ledger, with the task that keeps it up to date.
type records struct {
	*ledger.Ledger
	started chan struct{}      // closed by start, when the mount has its kernel
	cancel  context.CancelFunc // nil until start
	running task.Scope
}

func (r *records) start(rt task.Runtime, update func()) {
	r.running.RT = rt
	close(r.started)
	var ctx context.Context
	ctx, r.cancel = context.WithCancel(context.Background())
	r.running.Go(func() {
		for rt.Sleep(ctx, recordInterval) == nil {
			update()
		}
	})
}

// stop ends the task, if there is one. r may be nil.
func (r *records) stop() {
	if r != nil && r.cancel != nil {
		r.cancel()
		r.running.Close()
	}
}

// put records a value, or removes the key if value is nil.
func (r *records) put(key string, value any) {
	if value == nil {
		mustRecord(r.Put(key, nil))
	} else {
		mustRecord(r.PutJSON(key, value))
	}
}

// mustRecord checks the result of a ledger update, which fails only if the machine has no memory
// left. The process must then end before it answers the request, because the next process would wrongly
// consider a file safe.
func mustRecord(err error) {
	if err != nil {
		go panic(err) // A request's own panic would be recovered.
		select {}
	}
}

// recordRestarts makes the ledger record the opens that are between their two attempts, and resumes the ones
// that the ledger already has.
func (f *fileSystem) recordRestarts() error {
	keys := f.records.Keys(restartKeys)
	inherited := make([]reopen.Saved, len(keys))
	for i, key := range keys {
		if _, err := f.records.GetJSON(key, &inherited[i]); err != nil {
			return err
		}
	}
	f.restarts.SaveWith(func(thread uint32, s *reopen.Saved) {
		if key := ledgerKey(restartKeys, uint64(thread)); s == nil {
			f.records.put(key, nil)
		} else {
			f.records.put(key, s)
		}
	}, inherited)
	return nil
}

func (f *fileSystem) recordOpen(h *handle) {
	if f.records == nil {
		return
	}
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	f.recordExposure(h.inode)
	f.recordHandle(h)
}

// recordHandle brings the record of a handle up to date. The caller holds inodes.mu.
func (f *fileSystem) recordHandle(h *handle) {
	if f.records != nil {
		h.recorded = recordOf(h)
		f.records.put(ledgerKey(handleKeys, h.number), h.recorded)
	}
}

func (f *fileSystem) recordClose(h *handle) {
	if f.records == nil {
		return
	}
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	h.recorded = nil
	f.records.put(ledgerKey(handleKeys, h.number), nil)
	f.recordExposure(h.inode)
}

// recordLocks must be called after the locks of a handle's file have changed. It also updates the file's
// other handles, because a process can release through one handle what it has locked through another.
func (f *fileSystem) recordLocks(h *handle) {
	if f.records == nil {
		return
	}
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	if h.recorded == nil {
		return
	}
	for _, other := range h.inode.handles {
		mayDiffer := other == h || other.recorded != nil && len(other.recorded.Owners) > 0
		if mayDiffer && !slices.Equal(other.Owners(), other.recorded.Owners) {
			f.recordHandle(other)
		}
	}
	f.recordExposure(h.inode) // An unlock commits the file.
}

// recordFile updates a file's record. It must be called after each change to the file, and should be called
// after each commit.
func (f *fileSystem) recordFile(in *inode) {
	if f.records == nil {
		return
	}
	f.inodes.mu.Lock()
	defer f.inodes.mu.Unlock()
	f.recordExposure(in)
}

func (f *fileSystem) recordFileByNumber(number files.Inode) {
	f.inodes.mu.Lock()
	in := f.inodes.held(number)
	f.inodes.mu.Unlock()
	f.recordFile(in)
}

func (f *fileSystem) recordWrittenFiles() {
	f.mu.Lock()
	var written []*inode
	for _, h := range f.handles {
		if h.Writable() {
			written = append(written, h.inode)
		}
	}
	f.mu.Unlock()
	for _, in := range written {
		f.recordFile(in)
	}
}

// recordExposure updates a file's record, which says what its writers would lose in a crash
// (node.Exposure). The caller holds inodes.mu.
func (f *fileSystem) recordExposure(in *inode) {
	if len(in.writers) == 0 {
		if in.recorded != nil {
			in.recorded = nil
			f.records.put(ledgerKey(fileKeys, uint64(in.attr.Inode)), nil)
		}
		return
	}
	exposure := node.Exposure{Uncommitted: true}
	if isDone(in.writtenBack) { // Until then, the node may know nothing of pages that the mount has accepted.
		exposure = in.writers[0].Exposure()
		exposure.Shown = f.inodes.showsLockedFile(in)
	}
	if in.recorded == nil || *in.recorded != exposure {
		in.recorded = new(exposure)
		f.records.put(ledgerKey(fileKeys, uint64(in.attr.Inode)), in.recorded)
	}
}

// showsLockedFile reports whether a file that is open for writing has an advisory lock, and the kernel's
// caches of it are up to date. The lock's holder is entitled to assume that they are. The caller holds mu.
func (c *inodes) showsLockedFile(in *inode) bool {
	if !slices.ContainsFunc(in.handles, (*handle).HasLocks) {
		return false
	}
	c.noteHiddenChanges(in)
	a, _ := in.writers[0].Attr()
	return isDone(in.refreshed) && in.cache.Shows(a.Size)
}

// isDone reports whether a channel is closed or nil.
func isDone(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	default:
		return done == nil
	}
}

// adoptOrphans reopens the files that the previous process had open when it crashed.
func (f *fileSystem) adoptOrphans(wasReleasing func(handle uint64) bool) error {
	f.inodes.afterCrash = true
	f.inodes.inheritUnknownNames()
	keys := f.records.Keys(handleKeys)
	list, opened := make([]handleRecord, len(keys)), make([]*node.Handle, len(keys))
	err := tasks.ForEach(context.Background(), f.rt, len(keys), func(_ context.Context, i int) (err error) {
		opened[i], err = f.adoptOrphan(keys[i], &list[i])
		return err
	})
	if err != nil {
		return err
	}
	for i := range list {
		in := f.inodes.held(list[i].Inode)
		h := f.restoreHandle(&list[i], opened[i], in)
		f.inodes.setName(in, h.name)
		if wasReleasing(h.number) {
			h.clearLockHolders()
		}
	}
	f.fs.FinishAdoption()
	for _, h := range f.allHandles() {
		f.inferKernelState(h)
	}
	f.recordWrittenFiles()
	return nil
}

// inferKernelState restores from the ledger what is known about the kernel's view of an adopted handle's file.
func (f *fileSystem) inferKernelState(h *handle) {
	in := h.inode
	a, _ := h.Attr()
	if a.Mode != 0 {
		in.attr = a
	}
	recorded, _ := f.recordedExposure(a.Inode) // It has been read before.
	hasFailed := slices.ContainsFunc(in.writers, func(writer *handle) bool { return writer.Err() != nil })
	switch {
	case hasFailed && recorded.Uncommitted: // The kernel's size includes what was lost, and only a reply can lower it.
		in.cache.Resized(math.MaxUint64)
	case h.Writable() && recorded.Shown && h.Reloads() == 0:
		in.cache.StillShows(a.Size)
	}
}

func (f *fileSystem) recordedExposure(file files.Inode) (recorded node.Exposure, _ error) {
	found, err := f.records.GetJSON(ledgerKey(fileKeys, uint64(file)), &recorded)
	recorded.Uncommitted = recorded.Uncommitted || !found
	return recorded, err
}

func (f *fileSystem) adoptOrphan(key string, r *handleRecord) (*node.Handle, error) {
	if _, err := f.records.GetJSON(key, r); err != nil {
		return nil, err
	}
	exposure, err := f.recordedExposure(r.Inode)
	if err != nil {
		return nil, err
	}
	access := accessOf(r.Flags)
	o := node.Orphan{Inode: r.Inode, Write: access != syscall.O_RDONLY, Tracks: f.tracksPages(r.Flags), Owners: r.Owners,
		Label: labelOf(r), Exposure: exposure}
	if o.Write && r.Flags&syscall.O_APPEND != 0 {
		o.AwaitAppend = func() {
			_ = f.await(context.Background(), f.records.started) // It fails only if its context ends.
			f.background.UnlessStopped(func() { f.kernel.AwaitWriteCall(uint64(r.Inode)) })
		}
	}
	return f.fs.Adopt(context.Background(), o)
}

// restoreHandle registers a handle of an earlier process, before the first request.
func (f *fileSystem) restoreHandle(r *handleRecord, opened *node.Handle, in *inode) *handle {
	h := &handle{Handle: opened, number: r.Number, opener: r.Opener, name: entryName{r.Dir, string(r.Name)}, flags: r.Flags, inode: in,
		user: r.User, direct: r.Direct, kept: r.Kept, recorded: r}
	h.sharedMemory.Store(r.SharedMemory)
	h.SetLabel(labelOf(r))
	h.SetUser(h.user)
	h.SetPrograms(func(l locks.Lock) node.Program { return f.holderOf(h, l) })
	f.handles[h.number] = h
	f.inodes.add(h)
	if h.Writable() {
		in.recorded = &node.Exposure{Version: math.MaxUint64} // No real exposure has this value, so the next one is recorded.
	}
	return h
}
