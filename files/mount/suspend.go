package mount

import (
	"bytes"
	"context"
	"encoding/gob"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/mount/reopen"
	"strake/files/node"
	"strake/internal/errs"
)

// idleWait is how long a paused mount waits for its background work, which may itself wait for a
// request.
const idleWait = 200 * time.Millisecond

// suspendedMount is the complete state that one process of a mount passes to the next. It is a stored format:
// later releases must read what this one has written.
type suspendedMount struct {
	Node        *node.Suspended // lists the node's handles for Handles first, then those for Restarts with HasHandle
	AfterCrash  bool
	Inodes      []suspendedInode
	Held        []savedNodeIDs
	Handles     []suspendedHandle
	Restarts    []suspendedRestart
	Directories map[uint64]suspendedDirectory
	// ListsCachedNames is always set. Without it, release 0.6.0 ignores Cached in the inodes.
	ListsCachedNames bool
	UnknownNames     bool
}

type suspendedInode struct {
	Attr                                        node.Attr
	Dir                                         files.Inode
	Name, Target                                string
	Lookups, KernelSize, NextAppend             uint64
	Changes                                     coherence.Revision
	Reloads                                     uint64
	InvalidatedAt, SizeAt, PagesAt, RefreshedAt coherence.Revision
	DescribedAt, ChangedAt                      time.Time
	HasName, HadXattrs, Leased, StaleLease      bool
	MayHavePages, WasRead                       bool
	Cached                                      []suspendedName
}

type suspendedName struct {
	Dir     files.Inode
	Name    string
	Current bool // The name was last seen to lead to this inode.
}

type suspendedHandle struct {
	Record                     handleRecord
	PagesAt                    coherence.Revision
	Opening, LossNoted, Killed bool
}

type suspendedRestart struct {
	Thread     uint32
	Name       string
	Flags      int
	Inode, Dir files.Inode
	Changes    coherence.Revision
	HasHandle  bool
	AnyName    bool
	Doubtful   bool
	Walk       reopen.Walk
}

type suspendedDirectory struct {
	Inode   files.Inode
	Entries []node.Entry
	More    bool
}

// Suspend implements fusemount.Suspender.
func (f *fileSystem) Suspend(ctx context.Context) error {
	for deadline := f.rt.Now().Add(idleWait); !f.background.StopIfIdle(); {
		if f.rt.Now().After(deadline) {
			return fusemount.ErrNotIdle
		}
		_ = f.rt.Sleep(context.Background(), time.Millisecond) // It fails only if its context ends.
	}
	pending := f.restarts.TakeAll()
	s, handles := f.describeState(pending)
	var err error
	s.Node, err = f.fs.Suspend(ctx, handles)
	if err != nil {
		f.abortSuspend(pending)
		if err == node.ErrMidAppend {
			return fusemount.ErrNotIdle
		}
		return errs.Wrap(err, "commit the open files")
	}
	f.recordWrittenFiles()
	// The node has stopped, so there is no way back. Without the state, the next process goes on as
	// after a crash.
	var encoded bytes.Buffer
	if gob.NewEncoder(&encoded).Encode(s) == nil {
		_ = f.records.Put(suspendedKey, encoded.Bytes())
	}
	return nil
}

// abortSuspend undoes the beginning of Suspend.
func (f *fileSystem) abortSuspend(pending map[uint32][]*reopen.Restart) {
	for thread, list := range pending {
		for _, r := range list {
			f.restarts.Add(thread, r)
		}
	}
	f.background.Restart()
	f.refreshWrittenFiles()
}

// describeState returns what the next process needs. No request or task is running, so it reads
// f.killed and f.dirs without f.mu.
func (f *fileSystem) describeState(pending map[uint32][]*reopen.Restart) (s suspendedMount, handles []*node.Handle) {
	open := f.allHandles()
	c := f.inodes
	c.mu.Lock()
	defer c.mu.Unlock()
	s = suspendedMount{AfterCrash: c.afterCrash, Held: f.ids.Describe(), Directories: map[uint64]suspendedDirectory{}}
	s.ListsCachedNames, s.UnknownNames = true, c.unknownNames
	for _, in := range c.byNumber {
		s.Inodes = append(s.Inodes, c.describe(in))
	}
	for _, h := range open {
		s.Handles = append(s.Handles, suspendedHandle{*recordOf(h), h.revision, h.opening, h.lossNoted, f.killed[h.number]})
		handles = append(handles, h.Handle)
	}
	for thread, list := range pending {
		for _, r := range list {
			a := r.Ahead
			s.Restarts = append(s.Restarts, suspendedRestart{thread, r.Name, r.Flags, a.Inode, a.Dir, a.Revision, a.Handle != nil, r.AnyName, r.Doubtful, r.Walk})
			if a.Handle != nil {
				handles = append(handles, a.Handle)
			}
		}
	}
	for number, d := range f.dirs {
		s.Directories[number] = suspendedDirectory{d.inode, d.entries, d.more}
	}
	return s, handles
}

func (c *inodes) describe(in *inode) suspendedInode {
	k := in.cache.Save()
	s := suspendedInode{
		Attr: in.attr, Dir: in.name.dir, Name: in.name.name, Target: in.target, HasName: c.byName[in.name] == in,
		Lookups: in.lookups, DescribedAt: in.describedAt, HadXattrs: in.hadXattrs,
		Changes: k.Revision, ChangedAt: k.ChangedAt, Reloads: k.Reloads, KernelSize: k.KernelSize, NextAppend: k.NextAppend,
		InvalidatedAt: k.Invalidated, SizeAt: k.Sized, PagesAt: k.Dropped, RefreshedAt: k.Refreshed,
		Leased: k.Leased, StaleLease: k.StaleLease, MayHavePages: k.MayHavePages, WasRead: k.WasRead,
	}
	for _, n := range in.cached {
		s.Cached = append(s.Cached, suspendedName{n.dir, n.name, c.byName[n] == in})
	}
	return s
}

func (s *suspendedInode) resume(p *coherence.Policy) *inode {
	state := coherence.State{
		Revision: s.Changes, ChangedAt: s.ChangedAt, Reloads: s.Reloads, KernelSize: s.KernelSize, NextAppend: s.NextAppend,
		Invalidated: s.InvalidatedAt, Sized: s.SizeAt, Dropped: s.PagesAt, Refreshed: s.RefreshedAt,
		Leased: s.Leased, StaleLease: s.StaleLease,
	}
	return &inode{
		attr: s.Attr, name: entryName{s.Dir, s.Name}, target: s.Target,
		lookups: s.Lookups, describedAt: s.DescribedAt, hadXattrs: s.HadXattrs,
		cache: coherence.Resume(p, coherence.Saved{State: state, MayHavePages: s.MayHavePages, WasRead: s.WasRead}),
	}
}

// Inheritance is what an earlier process of a file system's mount has left.
type Inheritance struct {
	state *suspendedMount // nil after a crash
}

// Inherit prepares the node of a mount. It returns nil unless an earlier process has served the mount. c
// may be nil. A suspended state is used only once: if this process fails too, the next one goes on
// as after a crash.
func Inherit(c *fusemount.Connection, cfg *node.Config) (*Inheritance, error) {
	if c == nil || cfg.Name.Snapshot != "" {
		return nil, nil
	}
	cfg.RecordSession = func(session files.Session) {
		_ = c.Ledger.PutJSON(sessionKey, session) // If this fails, the session expires instead.
	}
	cfg.SaveLog = func(inode files.Inode, log []byte, saved int) {
		mustRecord(c.Ledger.Extend(ledgerKey(redoKeys, uint64(inode)), log, saved))
	}
	cfg.SaveLocks = func(inode files.Inode, l *node.SavedLocks) {
		if key := ledgerKey(lockKeys, uint64(inode)); l == nil {
			mustRecord(c.Ledger.Put(key, nil))
		} else {
			mustRecord(c.Ledger.PutJSON(key, l))
		}
	}
	if c.Takeovers() == 0 {
		return nil, nil
	}
	if lacksACLs(c) {
		cfg.Lacks = files.ACLs
	}
	cfg.Predecessor = &node.Predecessor{}
	if _, err := c.Ledger.GetJSON(sessionKey, &cfg.Predecessor.Session); err != nil {
		return nil, err
	}
	if _, err := c.Ledger.GetJSON(sharedLocksKey, &cfg.Predecessor.SharedLocks); err != nil {
		return nil, err
	}
	encoded := c.Ledger.Get(suspendedKey)
	if encoded == nil {
		held, err := RecordedLocks(c.Ledger)
		cfg.Predecessor.Logs, cfg.Predecessor.Locks = RecordedRedoLogs(c.Ledger), held
		return &Inheritance{}, err
	}
	for inode := range RecordedRedoLogs(c.Ledger) { // The suspended state has the logs that are still needed.
		cfg.SaveLog(inode, nil, 0)
	}
	var s suspendedMount
	if err := gob.NewDecoder(bytes.NewReader(encoded)).Decode(&s); err != nil {
		return nil, errs.As(err, errs.Version, "read the state of the mount's last process")
	}
	cfg.Predecessor.Suspended = s.Node
	return &Inheritance{&s}, c.Ledger.Put(suspendedKey, nil)
}

// inherit begins the ledger, or continues from it. It runs before the first request.
func (f *fileSystem) inherit(o Options) error {
	if o.Connection == nil {
		return nil
	}
	f.records = &records{Ledger: o.Connection.Ledger, started: make(chan struct{})}
	f.inodes.records = f.records
	if err := f.recordRestarts(); err != nil {
		return err
	}
	var err error
	switch {
	case o.Inheritance == nil:
		err = f.records.PutJSON(sharedLocksKey, f.fs.SharesLocks())
	case o.Inheritance.state == nil:
		err = f.adoptOrphans(o.Connection.WasReleasing)
	default:
		f.resume(o.Inheritance.state)
		o.Inheritance.state = nil // It may be large.
		f.recordWrittenFiles()    // The node has saved the redo logs again, so a crash no longer loses their changes.
	}
	if err != nil {
		return err
	}
	return f.records.PutJSON(allLocksKey, true)
}

func (c *inodes) resume(s *suspendedMount) {
	c.afterCrash, c.unknownNames = s.AfterCrash, s.UnknownNames
	for _, saved := range s.Inodes {
		in := saved.resume(c.policy)
		c.byNumber[in.attr.Inode] = in
		if saved.HasName {
			c.byName[in.name] = in
		}
		for _, n := range saved.Cached {
			name := entryName{n.Dir, n.Name}
			in.cached = append(in.cached, name)
			if n.Current {
				c.byName[name] = in
			}
		}
	}
}

func (f *fileSystem) resume(s *suspendedMount) {
	c := f.inodes
	c.resume(s)
	f.ids.Resume(s.Held)
	opened := f.fs.Resumed()
	for _, saved := range s.Handles {
		h := f.restoreHandle(&saved.Record, opened[0], c.held(saved.Record.Inode))
		h.revision, h.opening, h.lossNoted = saved.PagesAt, saved.Opening, saved.LossNoted
		if saved.Killed {
			f.killed[h.number] = true
		}
		opened = opened[1:]
	}
	for _, saved := range s.Restarts {
		r := &reopen.Restart{Name: saved.Name, Flags: saved.Flags, Ahead: reopen.Ahead{Inode: saved.Inode, Dir: saved.Dir, Revision: saved.Changes}}
		r.AnyName, r.Doubtful, r.Walk = saved.AnyName, saved.Doubtful, saved.Walk
		if saved.HasHandle {
			r.Ahead.Handle, opened = opened[0], opened[1:]
		}
		f.restarts.Add(saved.Thread, r)
	}
	for number, d := range s.Directories {
		f.dirs[number] = &directory{inode: d.Inode, entries: d.Entries, more: d.More}
	}
}
