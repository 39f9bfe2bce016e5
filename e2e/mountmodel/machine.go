package main

import (
	"context"
	"fmt"
	"log/slog"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/e2e/mountmodel/linux"
	"strake/internal/files/filestest"
	"strake/internal/files/mount"
	"strake/internal/files/node"
	"strake/internal/fusemount"
	"strake/internal/layout"
)

// setup is what a scene chooses for its machines.
type setup struct {
	cacheNames      time.Duration
	holdsWriteBacks bool
}

func (w *world) openNode() *node.FS {
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	fs, err := node.Open(context.Background(), node.Config{RT: w.rt, Log: slog.New(slog.DiscardHandler),
		Cell: w.cell, Name: name, PageSize: w.pageSize})
	must(err)
	return fs
}

// boot returns some machines, each with a real node and a real mount under a model of the kernel.
func (w *world) boot(count int, s setup) (machines []*linux.Kernel) {
	for i := range count {
		trace := func(format string, args ...any) {
			if w.log != nil {
				w.trace("%c: %s", 'A'+i, fmt.Sprintf(format, args...))
			}
		}
		k := linux.New(linux.Config{Version: w.linux, PageSize: w.pageSize, RT: w.rt, Delay: w.delay,
			Trace: trace, HoldsWriteBacks: s.holdsWriteBacks})
		o := mount.Options{Options: fusemount.Options{Logger: slog.New(slog.DiscardHandler)}, CacheNames: s.cacheNames}
		host := mount.Host{RT: slowStarts{w.rt, w}, Requests: requests{w}, Without: w.without}
		k.FS = mount.Simulate(w.openNode(), o, host, k)
		machines = append(machines, k)
	}
	return machines
}

// requests implements mount.Requests on the history's clock, without signals or prefetching.
type requests struct{ w *world }

func (r requests) Run(_ *fuse.InHeader, serve func(context.Context) error) fuse.Status {
	if r.w.timeout == 0 {
		return r.status(serve(context.Background()))
	}
	ctx, cancel := r.w.rt.WithTimeout(context.Background(), r.w.timeout)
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
