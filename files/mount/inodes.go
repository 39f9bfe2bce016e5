package mount

import (
	"slices"
	"sync"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/files/node"
	"strake/internal/task"
)

const (
	// attrTimeout is how long the kernel may use attributes, and so how long fstat may lag behind
	// other nodes' commits.
	attrTimeout = time.Second
	// outageWindow is how soon after a lookup the kernel asks for the attributes, if it needs them. When an
	// outage has forced a lookup to be answered from memory (see recall), GETATTR fails for this long.
	outageWindow = 200 * time.Millisecond
)

// inodes tracks what the kernel may have cached for each inode. It is safe for concurrent use.
type inodes struct {
	rt     task.Runtime
	policy *coherence.Policy
	// invalidate makes the kernel drop an inode's attributes, and the replies that are in flight
	// for it. It takes no lock that a request could hold, so it runs under mu, and no reply can
	// overtake it.
	invalidate func(number files.Inode)
	cacheNames time.Duration // see Options
	// afterCrash says that the kernel may hold inodes from a crashed process, whose state for them is lost.
	afterCrash bool
	// unknownNames says that the kernel may use cached names of which this process has no record.
	unknownNames bool
	records      *records // nil if no process can take the mount over

	mu       sync.Mutex // guards the maps, their inodes, and the changing fields of all handles
	byNumber map[files.Inode]*inode
	byName   map[entryName]*inode // has the last name of each inode, and all names that the kernel may cache
	notices
}

// entryName is a name in a directory.
type entryName struct {
	dir  files.Inode
	name string
}

// inode is what the mount knows of an inode that the kernel holds.
type inode struct {
	// lookups counts the replies that gave the kernel the inode, less those that it has forgotten.
	lookups uint64
	name    entryName // as last seen
	attr    node.Attr // the newest attributes that the kernel was given
	target  string    // of a symbolic link
	// cached has the names that were given a lifetime, even if they are now known to be gone.
	cached []entryName
	// unverifiedAt is when a lookup was last answered from memory.
	unverifiedAt time.Time
	// describedAt is when the node last reported the attributes, and hadXattrs says that any report
	// has shown extended attributes.
	describedAt time.Time
	hadXattrs   bool

	cache coherence.Inode

	handles []*handle
	writers []*handle // the handles that can write
	// applying is held while a write or a write-back goes into the node and into cache. It is created by
	// the first open for writing.
	applying *task.Semaphore
	// writtenBack is closed when all mapped pages that were accepted so far are written. It may be
	// nil.
	writtenBack chan struct{}
	// unlocked is closed when all locks that programs have released so far are gone. It may be nil.
	unlocked chan struct{}

	// atLastLock is what the name server has reported when a lock was last granted. It may be nil.
	atLastLock *status

	// recorded is the inode's crash-recovery record in the ledger (records.go). It exists only while there
	// are writers.
	recorded *node.Exposure

	refreshes
}

func newInodes(rt task.Runtime, p *coherence.Policy, top node.Attr, invalidate func(number files.Inode), cacheNames time.Duration) *inodes {
	root := &inode{lookups: unknownLookups, attr: top, cache: coherence.New(p)} // the kernel never looks it up
	return &inodes{rt: rt, policy: p, invalidate: invalidate, cacheNames: cacheNames,
		byNumber: map[files.Inode]*inode{top.Inode: root}, byName: map[entryName]*inode{},
		notices: notices{noticedAt: map[files.Inode]time.Time{}, expiring: map[files.Inode]map[string]files.Inode{}}}
}

// held returns an inode that a request names. The kernel names only inodes that it holds, but a wrong
// lookup count must not crash the mount. The caller holds mu.
func (c *inodes) held(number files.Inode) *inode {
	if in := c.byNumber[number]; in != nil {
		return in
	}
	in := c.newInode(node.Attr{Inode: number})
	if c.afterCrash && number != 0 {
		in.lookups = unknownLookups
		c.byNumber[number] = in
	}
	return in
}

// unknownLookups is a lookup count that pins an inode permanently, because the mount cannot tell when the
// kernel has forgotten it.
const unknownLookups = 1 << 62

// newInode returns an inode that is new to the mount. After a crash, the kernel may have any
// version of it.
func (c *inodes) newInode(a node.Attr) *inode {
	if c.afterCrash {
		return &inode{attr: a, cache: coherence.Unknown(c.policy)}
	}
	return &inode{attr: a, cache: coherence.New(c.policy)}
}

// found records the reply to a request that finds or creates a name.
func (c *inodes) found(name entryName, a node.Attr) (l lifetimes) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.addLookup(name, a)
	l.name = c.nameLifetime(in, a)
	l.attributes = c.reportFound(in, a)
	if isDirectory(a) && in.lookups == 1 && c.cacheNames == 0 { // No invalidation reaches an inode that the kernel has yet to create.
		l.attributes = 0
	}
	return l
}

// addLookup records that a reply gives the kernel an inode under a name. The caller holds mu.
func (c *inodes) addLookup(name entryName, a node.Attr) *inode {
	in := c.byNumber[a.Inode]
	if in == nil {
		in = c.newInode(a)
		c.byNumber[a.Inode] = in
	}
	in.lookups++
	if a.Target != "" {
		in.target = a.Target
	}
	c.setName(in, name)
	return in
}

// reportFound records the attributes in a reply that finds or creates a name, and returns their lifetime.
// The caller holds mu.
func (c *inodes) reportFound(in *inode, a node.Attr) time.Duration {
	newest := c.report(in, a)
	if in.cache.HasStaleLease() {
		c.revoke(in)
	}
	return c.lease(in, newest)
}

// described records the reply to GETATTR or SETATTR, and returns the lifetime of its attributes. If the
// kernel may still cache older attributes, it leaves their invalidation to the next lookup or open, because
// an invalidation now would make the kernel discard this very reply.
func (c *inodes) described(a node.Attr) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.held(a.Inode)
	return c.lease(in, c.report(in, a))
}

// lease returns how long the kernel may cache the attributes in a reply. The caller holds mu.
func (c *inodes) lease(in *inode, newest bool) time.Duration {
	if c.isNoticed(in.attr.Inode) {
		return 0
	}
	return in.cache.Lease(c.rt.Now(), newest)
}

// report is like observe, for attributes that the node has just received from the name server.
func (c *inodes) report(in *inode, a node.Attr) (newest bool) {
	in.describedAt = c.rt.Now()
	in.hadXattrs = in.hadXattrs || a.HasXattrs
	return c.observe(in, a)
}

// observe records attributes from the node, and reports whether they are the newest that the mount
// has seen.
func (c *inodes) observe(in *inode, a node.Attr) (newest bool) {
	c.noteHiddenChanges(in)
	newest = in.cache.Observe(c.rt.Now(), coherenceAttrs(in.attr), coherenceAttrs(a), in.exclusiveWriter() != nil)
	if newest {
		in.attr = a
	}
	return newest
}

// coherenceAttrs returns the attributes that matter for coherence.
func coherenceAttrs(a node.Attr) coherence.Attributes {
	return coherence.Attributes{Regular: isRegular(a), Version: uint64(a.Version), Size: a.Size, Mtime: a.Mtime,
		Mode: a.Mode, UID: a.UID, GID: a.GID, AccessACL: string(a.AccessACL), DefaultACL: string(a.DefaultACL)}
}

// noteHiddenChanges records two kinds of change that the attributes may not show. One is a rollback to the
// last commit, after which the kernel still caches the lost writes. The other is writes by other nodes that
// were loaded together with a write lease, after which this node is the only writer again.
func (c *inodes) noteHiddenChanges(in *inode) {
	for _, h := range in.writers {
		if !h.lossNoted && h.Err() != nil {
			h.lossNoted = true
			in.cache.Changed(c.rt.Now())
		}
	}
	if len(in.writers) > 0 {
		in.cache.Reloaded(c.rt.Now(), in.writers[0].Reloads())
	}
}

// exclusiveWriter returns a handle that keeps other nodes from changing the file, or nil.
func (in *inode) exclusiveWriter() *handle {
	for _, h := range in.writers {
		if h.Exclusive() {
			return h
		}
	}
	return nil
}

// revoke invalidates the attributes. The caller holds mu.
func (c *inodes) revoke(in *inode) {
	c.invalidate(in.attr.Inode)
	in.cache.Invalidated()
}

// lockedForWriting records the attributes of a handle that has just acquired the file's write lock. It reports
// whether the kernel has the exact size. If not, the size becomes exact once the kernel has fetched the
// attributes again. The caller may then pass the revision to confirmSize.
func (c *inodes) lockedForWriting(a node.Attr) (exact bool, revision coherence.Revision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.byNumber[a.Inode]
	if in == nil { // the kernel will create its inode from a reply that follows
		return false, 0
	}
	c.observe(in, a)
	exact, invalidate, revision := in.cache.CheckSize()
	if invalidate {
		c.revoke(in)
	}
	return exact, revision
}

// confirmSize records that the kernel has asked for the size since lockedForWriting.
func (c *inodes) confirmSize(number files.Inode, revision coherence.Revision) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.held(number).cache.ConfirmSize(revision)
}

// opened registers a handle of an inode that the kernel holds.
func (c *inodes) opened(h *handle) coherence.Opening {
	reloads := h.Reloads()
	a, _ := h.Attr()
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.held(a.Inode)
	c.observe(in, a)
	if in.cache.HasStaleLease() {
		c.revoke(in)
	}
	o := in.cache.Open(h.descriptor(), reloads)
	h.inode, h.revision, h.direct = in, o.Revision, o.Direct
	c.add(h)
	return o
}

// add lists a handle in its inode. The caller holds mu.
func (c *inodes) add(h *handle) {
	in := h.inode
	in.cache.Add(h.descriptor())
	in.handles = append(in.handles, h)
	if !h.Writable() {
		return
	}
	in.writers = append(in.writers, h)
	if in.applying == nil {
		in.applying = task.NewSemaphore(c.rt, 1)
	}
}

// with calls use with the inode's coherence state, while it holds mu.
func (c *inodes) with(in *inode, use func(*coherence.Inode)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	use(&in.cache)
}

// used records a request that came with a handle. Such a request proves that the open has returned, and
// therefore has dropped the older pages. used returns a channel that is closed once the pending write-backs
// are applied, or nil. The request must wait for it before it uses the file's content.
func (c *inodes) used(h *handle) (writtenBack <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	h.opening = false
	h.inode.cache.OpenReturned(h.revision)
	if !c.policy.Follows(coherence.OrderedWriteBack) {
		return nil
	}
	return h.inode.writtenBack
}

// closed unregisters a handle, whose last changes are committed or lost. exclusive says whether the handle
// was exclusive until its close.
func (c *inodes) closed(h *handle, exclusive bool) {
	a, _ := h.Attr()
	c.mu.Lock()
	defer c.mu.Unlock()
	in := h.inode
	in.cache.Remove(h.descriptor())
	in.handles = slices.DeleteFunc(in.handles, func(other *handle) bool { return other == h })
	if !h.Writable() {
		return
	}
	c.noteHiddenChanges(in)
	in.writers = slices.DeleteFunc(in.writers, func(other *handle) bool { return other == h })
	if !exclusive { // the node did not have the write lease, so the attributes may be another node's
		c.observe(in, a)
	} else if a.Version >= in.attr.Version {
		in.attr = a
	}
}

// opening returns the handle for writing that a thread has just opened and not used yet, or nil.
func (c *inodes) opening(number files.Inode, thread uint32) *handle {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, h := range slices.Backward(c.held(number).writers) {
		if h.opening && h.opener == thread {
			return h
		}
	}
	return nil
}

// last returns the name, the attributes and the link's target that the kernel was last given for an
// inode that it holds.
func (c *inodes) last(number files.Inode) (entryName, node.Attr) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.held(number)
	return in.name, in.current()
}

// current returns the last attributes, with the writes that have gone through the kernel since.
func (in *inode) current() node.Attr {
	a := in.attr
	if h := in.exclusiveWriter(); h != nil {
		a, _ = h.Attr()
	} else if len(in.handles) > 0 && in.handles[0].HasPrivateChanges() { // Private changes outlast their writer's handle.
		a, _ = in.handles[0].Attr()
	}
	a.Target = in.target
	return a
}

// recall repeats the last answer to the lookup of a name, if the kernel still holds the inode.
func (c *inodes) recall(name entryName) (a node.Attr, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.byName[name]
	if in == nil || !c.policy.Follows(coherence.RecalledLookup) {
		return a, false
	}
	in.lookups++
	in.unverifiedAt = c.rt.Now()
	return in.current(), true
}

// unverified reports whether an inode's lookup has just been answered by recall.
func (c *inodes) unverified(number files.Inode) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rt.Now().Sub(c.held(number).unverifiedAt) < outageWindow
}

// removed records that a name does not exist.
func (c *inodes) removed(name entryName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, name)
}

// renamed records a rename by this mount.
func (c *inodes) renamed(from, to entryName) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.byName, to)
	in := c.byName[from]
	if in == nil {
		return
	}
	if i := slices.Index(in.cached, from); i >= 0 { // The kernel moves a name with its lifetime.
		in.cached[i] = to
		if !isDirectory(in.attr) {
			c.recordNames(in.attr.Inode)
		}
	}
	delete(c.byName, from)
	c.setName(in, to)
}

// setName moves an inode to a name. The caller holds mu.
func (c *inodes) setName(in *inode, name entryName) {
	if !slices.Contains(in.cached, in.name) {
		c.dropName(in, in.name)
	}
	in.name = name
	c.byName[name] = in
}

// dropName removes a name from byName, unless it leads to another inode now. The caller holds mu.
func (c *inodes) dropName(in *inode, name entryName) {
	if c.byName[name] == in {
		delete(c.byName, name)
	}
}

// forget handles the kernel's FORGET: it subtracts lookups from the inode's lookup count, and drops the
// inode at zero.
func (c *inodes) forget(number files.Inode, lookups uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in := c.byNumber[number]
	if in == nil || number == files.RootInode {
		c.dropRecordedNames(number)
		return
	}
	in.lookups -= min(in.lookups, lookups)
	if in.lookups > 0 {
		return
	}
	delete(c.byNumber, number)
	c.dropRecordedNames(number)
	c.dropName(in, in.name)
	for _, n := range in.cached {
		c.dropName(in, n)
	}
}
