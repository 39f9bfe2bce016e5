package main

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/e2e/mountmodel/linux"
	"strake/files/filestest"
	"strake/files/fusemount"
	"strake/files/locks"
	"strake/files/mount"
	"strake/files/node"
	"strake/internal/call"
	"strake/internal/layout"
)

// setup is what a scene chooses for its machines.
type setup struct {
	cacheNames      time.Duration
	holdsWriteBacks bool
}

func (w *world) nodeConfig() node.Config {
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	return node.Config{RT: w.rt, Log: slog.New(slog.DiscardHandler), Cell: w.cell, Name: name, PageSize: w.pageSize, Without: w.without}
}

func (w *world) openNode(cfg node.Config) *node.FS {
	fs, err := node.Open(context.Background(), cfg)
	must(err)
	return fs
}

func (w *world) kernelConfig(machine rune) linux.Config {
	trace := func(format string, args ...any) {
		if w.log != nil {
			w.trace("%c: %s", machine, fmt.Sprintf(format, args...))
		}
	}
	zeroedLate := func() {
		trace("a page is used that was zeroed late, so the file's content is no longer predicted")
		w.zeroedLate = true
	}
	return linux.Config{Version: w.linux, PageSize: w.pageSize, RT: w.rt, Delay: w.delay, Trace: trace, ZeroedLate: zeroedLate}
}

// boot returns some machines, each with a real node and a real mount under a model of the kernel.
func (w *world) boot(count int, s setup) (machines []*linux.Kernel) {
	for i := range rune(count) {
		cfg := w.kernelConfig('A' + i)
		cfg.HoldsWriteBacks = s.holdsWriteBacks
		k, fs := linux.New(cfg), w.openNode(w.nodeConfig())
		o := mount.Options{Options: fusemount.Options{Logger: slog.New(slog.DiscardHandler)}, CacheNames: s.cacheNames}
		host := mount.Host{RT: slowStarts{w.rt, w}, Requests: requests{w}, ProgramOf: programOf, Without: w.without}
		var err error
		k.FS, err = mount.Simulate(fs, o, host, k)
		must(err)
		machines, w.nodes = append(machines, k), append(w.nodes, fs)
	}
	return machines
}

// program is the holder of a lock. Each program of the model is one thread.
type program uint32

func programOf(l locks.Lock) node.Program { return program(l.PID) }

func (p program) Made(ctx context.Context) bool {
	id, _ := call.CallerOf(ctx)
	return id.Thread == uint32(p)
}

// requests implements mount.Requests on the history's clock, without signals or prefetching.
type requests struct{ w *world }

func (r requests) Run(in *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	ctx := call.WithCaller(context.Background(), call.Caller{Thread: in.Pid, Request: in.Unique})
	if r.w.timeout == 0 {
		return r.status(serve(ctx))
	}
	ctx, cancel := r.w.rt.WithTimeout(ctx, r.w.timeout)
	defer cancel()
	return r.status(serve(ctx))
}

func (r requests) RunUntil(_ <-chan struct{}, _ *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	return r.status(serve(context.Background()))
}

func (r requests) status(err error) fuse.Status {
	if errno, bare := err.(syscall.Errno); bare || err == nil {
		return fuse.Status(errno)
	}
	r.w.trace("a request fails: %v", err)
	return fuse.EIO
}

func (r requests) Read(ctx context.Context, file fusemount.File, p []byte, offset int64) (fuse.ReadResult, error) {
	return r.ReadThrough(ctx, file, p, offset)
}

func (requests) ReadThrough(ctx context.Context, file fusemount.File, p []byte, offset int64) (fuse.ReadResult, error) {
	n, err := file.ReadAt(ctx, p, offset)
	return fuse.ReadResultData(p[:n]), err
}

func (requests) Close() {}
