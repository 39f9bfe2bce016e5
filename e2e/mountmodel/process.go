package main

import (
	"context"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/e2e/mountmodel/linux"
	"strake/files"
	"strake/files/node"
	"strake/internal/task"
	"strake/proto/filespb"
)

// process is one process of a mount. It is the runtime of its tasks, and stops each of them where it
// returns from a wait, from the cell or from the kernel. A killed process stays stopped, so its tasks never
// unwind and it cleans nothing up.
type process struct {
	task.Runtime
	fs      *node.FS
	stopped chan struct{} // is closed when it continues; nil while it runs
	// The context lifetime ends when the process is killed. The context waits ends when it is asked to suspend.
	lifetime, waits context.Context
	kill, endWaits  context.CancelFunc
	requests        int // the number of requests in progress
}

func newProcess(rt task.Runtime) *process {
	p := &process{Runtime: rt}
	p.lifetime, p.kill = context.WithCancel(context.Background())
	p.allowWaits()
	return p
}

func (p *process) allowWaits() { p.waits, p.endWaits = context.WithCancel(context.Background()) }

func (p *process) stop() { p.stopped = make(chan struct{}) }

func (p *process) proceed() {
	close(p.stopped)
	p.stopped = nil
}

// schedule returns when the process may run.
func (p *process) schedule() {
	for p.stopped != nil {
		must(p.Runtime.Wait(context.Background(), p.stopped))
	}
}

func (p *process) Go(run func()) {
	p.Runtime.Go(func() {
		p.schedule()
		run()
	})
}

func (p *process) Wait(ctx context.Context, ch <-chan struct{}) error {
	defer p.schedule()
	return p.Runtime.Wait(ctx, ch)
}

func (p *process) Sleep(ctx context.Context, d time.Duration) error {
	defer p.schedule()
	return p.Runtime.Sleep(ctx, d)
}

// processStarts is slowStarts for a process.
type processStarts struct {
	*process
	w *world
}

func (s processStarts) Go(run func()) {
	slowStarts{s.Runtime, s.w}.Go(func() {
		s.schedule()
		run()
	})
}

type processCell struct {
	files.Cell
	p *process
}

func (c processCell) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	defer c.p.schedule()
	return c.Cell.Call(ctx, address, r)
}

// processRequests cancels the waits for locks, without replying to them, when the process is asked to suspend.
type processRequests struct {
	requests
	p *process
}

// unanswered is the status of a request that is served again.
const unanswered = fuse.Status(syscall.ERESTART)

func (r processRequests) RunUntil(_ <-chan struct{}, _ *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	ctx := r.p.waits
	err := serve(ctx)
	if err != nil && ctx.Err() != nil {
		return unanswered
	}
	return r.status(err)
}

type processKernel struct {
	*linux.Kernel
	p *process
}

func (k processKernel) Invalidate(node uint64, offset, length int64) {
	k.Kernel.Invalidate(node, offset, length)
	if offset >= 0 { // With a negative offset, the call has not waited.
		k.p.schedule()
	}
}

func (k processKernel) ExpireName(dir uint64, name string) {
	defer k.p.schedule()
	k.Kernel.ExpireName(dir, name)
}

func (k processKernel) Store(node, offset uint64, data []byte) {
	defer k.p.schedule()
	k.Kernel.Store(node, offset, data)
}

func (k processKernel) Retrieve(node, offset uint64, length uint32) ([]byte, bool) {
	defer k.p.schedule()
	return k.Kernel.Retrieve(node, offset, length)
}

func (k processKernel) AwaitWriteBacks(node uint64) {
	defer k.p.schedule()
	k.Kernel.AwaitWriteBacks(node)
}

func (k processKernel) AwaitEarlierAppends(node, unique uint64) {
	defer k.p.schedule()
	k.Kernel.AwaitEarlierAppends(node, unique)
}

func (k processKernel) AwaitWriteCall(node uint64) {
	defer k.p.schedule()
	k.Kernel.AwaitWriteCall(node)
}
