package mount

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sync/semaphore"

	"strake/files"
	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/locks"
	"strake/files/mount/reopen"
	"strake/files/node"
	"strake/internal/errs"
	"strake/internal/task"
)

// statTimeout is how long statfs, and stat of the top directory, wait before they answer with what
// the node last knew. df and the tools that manage mounts must work during an outage.
const statTimeout = time.Second

// numberBits is the size, in bits, of the range from which each process of a mount numbers its handles and
// aliases.
const numberBits = 40

// MaxCacheNames bounds Options.CacheNames.
const MaxCacheNames = time.Hour

// Options configure Start.
type Options struct {
	fusemount.Options
	Timeout time.Duration
	Stalls  fusemount.Stalls
	// CacheNames is how long the kernel may use names and attributes without asking. With 0, it
	// caches no name.
	CacheNames time.Duration
	// OnlyUser, if not nil, restricts access to the top directory to root and that user.
	OnlyUser *uint32
	// Top is the directory that the mount shows, from FindSubdirectory. The zero value shows the whole file
	// system.
	Top node.Attr
	// Inheritance is what Inherit has returned for the Connection.
	Inheritance *Inheritance
}

// fileSystem answers the kernel's requests.
type fileSystem struct {
	fuse.RawFileSystem
	fs        *node.FS
	rt        task.Runtime
	requests  Requests
	kernel    Kernel
	connected atomic.Bool // says that kernel is set, so that requests are about to be served
	policy    *coherence.Policy
	waits     *kernelWaits
	onlyUser  *uint32
	// enforcesACLs is false in a cache, and in a mount that release 0.6.0 has made.
	enforcesACLs bool
	programOf    func(locks.Lock) node.Program // see Host
	device       string                        // as in fusemount.Opened; it is set before there is any handle
	root         atomic.Pointer[node.Attr]     // as last seen
	// topIsGuessed says that the kernel has last got the top directory's attributes from root, and not from the name server.
	topIsGuessed atomic.Bool

	ids           *nodeIDs
	inodes        *inodes
	restarts      *reopen.Table
	lastLookups   reopen.LastLookups[entryName]
	refusals      refusals
	writeBackRoom *semaphore.Weighted // in bytes
	expirations   *task.Semaphore     // counts the tasks that make the kernel drop names
	regrouping    *task.Semaphore     // held from the check of a group's quota until the group has the file
	mountCtx      context.Context     // ends with the mount
	end           context.CancelFunc
	background    *backgroundWork
	prober        fusemount.Prober
	records       *records // nil unless another process can take the mount over

	mu      sync.Mutex // guards all below
	last    uint64     // the number of the newest handle or directory
	handles map[uint64]*handle
	killed  map[uint64]bool // in a cache: the handle was last closed by the death of a process
	dirs    map[uint64]*directory
}

// Start mounts fs, which must stay open until the mount is done.
func Start(fs *node.FS, dir string, o Options) (*fusemount.Mount, error) {
	if o.CacheNames < 0 || o.CacheNames > MaxCacheNames {
		return nil, errs.New(errs.InvalidArgument, "mount on "+dir, "names cannot be cached for %v", o.CacheNames).WithHint("give a time of up to 1h, such as 1s")
	}
	o.Mutable = !fs.ReadOnly()
	o.CachesNames = o.CacheNames > 0
	o.CheckModes, o.ACLs = true, !fs.Cache()
	o.Locks = fs.SharesLocks()
	o.Writable = o.Writable && !fs.ReadOnly()
	if o.Writable && !o.Locks {
		o.Logger.Warn("locks hold only within this node, because the mount began before its servers shared locks; mount again")
	}
	f := newFileSystem(fs, o, realHost(o))
	if fs.ReadOnly() {
		return fusemount.Start(newSnapshot(f), dir, o.Options, f.ended)
	}
	if err := f.inherit(o); err != nil {
		f.ended()
		return nil, errs.Wrap(err, "mount on %s", dir)
	}
	return fusemount.Start(f, dir, o.Options, f.ended)
}

func newFileSystem(fs *node.FS, o Options, h Host) *fileSystem {
	f := &fileSystem{
		RawFileSystem: fuse.NewDefaultRawFileSystem(),
		fs:            fs,
		rt:            h.RT,
		requests:      h.Requests,
		expirations:   task.NewSemaphore(h.RT, expirationsAtOnce),
		regrouping:    task.NewSemaphore(h.RT, 1),
		background:    newBackgroundWork(h.RT),
		waits:         newKernelWaits(h.RT, o.Logger),
		programOf:     h.ProgramOf,
		device:        o.Connection.Device(),
		enforcesACLs:  !fs.Cache() && !lacksACLs(o.Connection),
		onlyUser:      o.OnlyUser,
		restarts:      reopen.NewTable(h.RT),
		writeBackRoom: semaphore.NewWeighted(maxWriteBack),
		handles:       map[uint64]*handle{},
		killed:        map[uint64]bool{},
		dirs:          map[uint64]*directory{},
	}
	f.mountCtx, f.end = context.WithCancel(context.Background())
	f.policy = &coherence.Policy{Lifetime: max(attrTimeout, o.CacheNames), Leases: fs.UsesLeases(),
		PageSize: uint64(fs.PageSize()), Without: h.Without}
	f.inodes = newInodes(h.RT, f.policy, o.top(), f.invalidateAttributes, o.CacheNames)
	fs.OnRevoke(f.invalidateAttributes)
	// The kernel may still use the numbers that earlier processes have given it.
	f.last = o.Connection.Takeovers() << numberBits
	f.ids = newNodeIDs(o.top().Inode, f.last)
	return f
}

// Connect implements fusemount.Connected.
func (f *fileSystem) Connect(k *fusemount.Kernel) {
	if f.device != k.Device { // The mount is new.
		f.device = k.Device
	}
	f.connect(k)
}

func (f *fileSystem) connect(k Kernel) {
	f.kernel = k
	f.connected.Store(true)
	f.policy.UnlocksEarly = k.Minor() >= unlocksEarlySince
	f.policy.MapsDirect = k.Offers(fuse.CAP_DIRECT_IO_ALLOW_MMAP)
	f.refreshWrittenFiles()
	f.closeKeptLogs()
	f.followChanges()
	if f.records != nil {
		// A suspended mount sends no heartbeats, so it must not have to wait for this task to end.
		f.records.start(f.rt, func() { f.background.UnlessStopped(f.recordWrittenFiles) })
	}
}

func (f *fileSystem) invalidateAttributes(inode files.Inode) {
	const onlyAttributes = -1 // as an offset
	for _, id := range f.ids.All(inode) {
		f.kernel.Invalidate(id, onlyAttributes, 0)
	}
}

// ended runs after the last request.
func (f *fileSystem) ended() {
	f.end()
	f.records.stop()
	f.restarts.Close()
	f.requests.Close()
}
