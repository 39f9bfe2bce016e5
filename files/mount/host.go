package mount

import (
	"context"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files/coherence"
	"strake/files/fusemount"
	"strake/files/locks"
	"strake/files/node"
	"strake/internal/task"
)

// From the first of these FUSE minor versions on, the kernel is known to have the early-unlock behavior.
// From the second on, it no longer has late-write-back. Package coherence describes both.
const unlocksEarlySince, writesBackInPlaceSince = 34, 44

// expiresNamesSince is the minor version from which Kernel.ExpireName is harmless for a name that is still
// valid.
const expiresNamesSince = 38

// Kernel is the subset of fusemount.Kernel that the mount uses. The methods are documented there.
type Kernel interface {
	Offers(capability uint64) bool
	Minor() uint32
	Invalidate(node uint64, offset, length int64)
	ExpireName(dir uint64, name string)
	Store(node, offset uint64, data []byte)
	Retrieve(node, offset uint64, length uint32) (data []byte, ok bool)
	AwaitWriteBacks(node uint64)
	AwaitEarlierAppends(node, unique uint64)
	AwaitWriteCall(node uint64)
}

// Requests is the subset of fusemount.Requests that the mount uses. The methods are documented there.
type Requests interface {
	Run(in *fuse.InHeader, serve func(context.Context) error) fuse.Status
	RunUntil(interrupt <-chan struct{}, in *fuse.InHeader, serve func(context.Context) error) fuse.Status
	Read(ctx context.Context, file fusemount.File, p []byte, offset int64) (fuse.ReadResult, error)
	ReadThrough(ctx context.Context, file fusemount.File, p []byte, offset int64) (fuse.ReadResult, error)
	Close()
}

// Host is the machine on which a mount runs. Whatever serves a request must read the clock, start
// tasks and wait only through RT, so that a simulation can replay it.
type Host struct {
	RT       task.Runtime
	Requests Requests
	// ProgramOf returns the holder of a lock in a simulation. If it is nil, the mount consults /proc.
	ProgramOf func(locks.Lock) node.Program
	// Without is a rule that a simulation disables, to show that it detects the resulting errors.
	Without coherence.Rule
}

func realHost(o Options) Host {
	return Host{RT: task.Real, Requests: fusemount.NewRequests(context.Background(), o.Timeout, o.Stalls, o.Logger)}
}

// Simulate returns the file system that Start would mount, for a model of the kernel to call.
func Simulate(fs *node.FS, o Options, h Host, k Kernel) (fuse.RawFileSystem, error) {
	f := newFileSystem(fs, o, h)
	if err := f.inherit(o); err != nil {
		return nil, err
	}
	f.connect(k)
	return f, nil
}
