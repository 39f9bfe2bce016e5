package linux

import (
	"context"
	"slices"
	"syscall"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/task"
)

// Version describes the behavior that differs between releases of Linux. Names in parentheses, such as
// early-unlock, are those of the kernel behaviors that coherence/doc.go lists.
type Version struct {
	Name  string
	Minor uint32 // the minor version of the FUSE protocol
	// UnlocksEarly says that a write keeps only a partly filled last page locked (early-unlock).
	UnlocksEarly bool
	// MapsDirect says that a descriptor with direct I/O can be mapped.
	MapsDirect bool
	// WritesBackCopies says that a page can be dropped during its write-back (late-write-back).
	WritesBackCopies bool
	// ZeroesAtWriteBack says that a write-back zeroes its page past the size (cropped-write-back).
	ZeroesAtWriteBack bool
}

// Versions returns the releases that the model knows.
func Versions() []Version {
	return []Version{
		{Name: "5.10", Minor: 32, WritesBackCopies: true},
		{Name: "6.1", Minor: 37, UnlocksEarly: true, WritesBackCopies: true},
		{Name: "6.6", Minor: 39, UnlocksEarly: true, MapsDirect: true, WritesBackCopies: true},
		{Name: "6.17", Minor: 44, UnlocksEarly: true, MapsDirect: true, ZeroesAtWriteBack: true},
	}
}

// Config configures New.
type Config struct {
	Version
	PageSize int
	RT       task.Runtime
	// Delay stalls the calling task at a step, for an arbitrary time.
	Delay func(Step)
	// Trace gets a line for each request and notification.
	Trace func(format string, args ...any)
	// Deliver, if not nil, calls serve once a process reads the request, and again for each process
	// that takes it over.
	Deliver func(serve func() fuse.Status) fuse.Status
	// ZeroedLate is called when the bytes of a page are used after this race (tail-zeroing): a thread
	// applies a reply that shortens the file, and stalls. Another thread writes past the new end. The first
	// thread then zeroes the rest of the page, including that write. No mount can prevent that. The mount
	// must let a reader's thread apply the smaller size. It does not learn when that thread has finished,
	// and it learns of a write only after the bytes are in the page.
	ZeroedLate func()
	// HoldsWriteBacks makes write-backs wait outside the queue, as behind a full window of
	// read-ahead.
	HoldsWriteBacks bool
}

// Step is a kind of place at which a task can be delayed.
type Step int

// The steps.
const (
	Request      Step = iota // on its way to the file system
	Reply                    // before the kernel applies it
	Notification             // before it takes effect, or before it returns
	WriteBack                // on its way to the file system
	Preemption               // within a system call
	Steps                    // the number of steps
)

// Kernel is one machine's kernel with one mount. It implements mount.Kernel.
type Kernel struct {
	cfg Config
	// FS must be set before the first system call.
	FS fuse.RawFileSystem
	// Detached counts the names that were dropped because a lookup failed (failed-lookup).
	Detached int
	// Released has the handles whose release a process has begun.
	Released map[uint64]bool

	inodes   map[uint64]*inode
	dentries map[name]*dentry
	crashes  int    // counts the calls of ProcessEnded
	unique   uint64 // the number of the last request
	version  uint64 // counts the changes of all inodes' attributes
	// These have the numbers of the unanswered write-backs and direct appends.
	writeBacks, appends []uint64
	owners              []uint64      // the lock owners of the open files
	progress            chan struct{} // is closed when a wait may be over
}

// New returns a kernel that holds only the top directory.
func New(cfg Config) *Kernel {
	k := &Kernel{cfg: cfg, Released: map[uint64]bool{}, dentries: map[name]*dentry{}, progress: make(chan struct{})}
	k.inodes = map[uint64]*inode{fuse.FUSE_ROOT_ID: {k: k, id: fuse.FUSE_ROOT_ID}}
	return k
}

// until blocks until a condition holds. The task that makes it true calls wake.
func (k *Kernel) until(holds func() bool) {
	for !holds() {
		_ = k.cfg.RT.Wait(context.Background(), k.progress) // It fails only if its context ends.
	}
}

func (k *Kernel) wake() {
	close(k.progress)
	k.progress = make(chan struct{})
}

func (k *Kernel) lock(locked *bool) {
	k.until(func() bool { return !*locked })
	*locked = true
}

func (k *Kernel) unlock(locked *bool) {
	*locked = false
	k.wake()
}

// header numbers a request, which thereby enters the queue.
func (k *Kernel) header(thread uint32, node uint64) fuse.InHeader {
	k.unique += 2
	return fuse.InHeader{Unique: k.unique, NodeId: node, Caller: fuse.Caller{Pid: thread}}
}

// call sends a request to the file system, and returns when its thread applies the reply.
func (k *Kernel) call(what string, in *fuse.InHeader, serve func() fuse.Status) error {
	k.cfg.Trace("#%d %s is sent", in.Unique, what)
	k.cfg.Delay(Request)
	k.cfg.Trace("#%d arrives", in.Unique)
	status := k.deliver(serve)
	k.cfg.Trace("#%d is answered: %v", in.Unique, status)
	k.answered(&k.appends, in.Unique)
	k.cfg.Delay(Reply)
	k.cfg.Trace("#%d returns", in.Unique)
	if status != fuse.OK {
		return syscall.Errno(status)
	}
	return nil
}

func (k *Kernel) deliver(serve func() fuse.Status) fuse.Status {
	if k.cfg.Deliver == nil {
		return serve()
	}
	return k.cfg.Deliver(serve)
}

func (k *Kernel) answered(pending *[]uint64, unique uint64) {
	if i := slices.Index(*pending, unique); i >= 0 {
		*pending = slices.Delete(*pending, i, i+1)
		k.wake()
	}
}
