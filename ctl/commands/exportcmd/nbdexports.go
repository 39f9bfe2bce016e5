package exportcmd

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/node/export"
	"strake/node/export/nbd"
)

const (
	// exportsPoll is how often the file of exports is read. A change counts once two reads agree, because
	// an editor may be in the middle of writing the file.
	exportsPoll = 500 * time.Millisecond
	// openTimeout bounds an attempt to open an export, and openRetry is the time between attempts.
	openTimeout, openRetry = time.Minute, 5 * time.Second
	// startGrace is how long startup waits for the next export to open, once at least one is open.
	startGrace = 10 * time.Second
)

// exports are the volumes that an NBD server has open. One goroutine uses them. Each volume is opened
// in the background, so that one which fails or hangs delays no other.
type exports struct {
	cell    *client.Cell
	options export.Options
	log     *slog.Logger
	open    map[string]*export.Volume // includes dropped exports until their clients have disconnected

	opening  map[string]bool   // exports with an open attempt whose result has not been received yet
	failures map[string]string // the last error logged for each export that is not served
	results  chan opened
	slots    chan struct{} // semaphore that limits the concurrent attempts
	attempts sync.WaitGroup
	ctx      context.Context // context of the attempts
	cancel   context.CancelFunc
}

// opened is the result of an attempt to open an export.
type opened struct {
	name   string
	volume *export.Volume
	err    error
}

func newExports(ctx context.Context, cell *client.Cell, o export.Options) *exports {
	e := &exports{cell: cell, options: o, log: o.Logger, open: map[string]*export.Volume{}, opening: map[string]bool{},
		failures: map[string]string{}, results: make(chan opened), slots: make(chan struct{}, exportsAtOnce)}
	e.ctx, e.cancel = context.WithCancel(ctx)
	return e
}

// start opens the first exports. It fails only if none can be opened, even after waiting for a previous
// server's leases to expire.
func (e *exports) start(names []string) error {
	return export.OutlastLease(e.ctx, e.log, func() error { return e.openFirst(names) })
}

// openFirst fails if it can open no export. It then returns the error of an export that has another writer,
// or else the first export's error.
func (e *exports) openFirst(names []string) error {
	timeout := openTimeout
	if len(names) == 1 { // there is nothing else to serve
		timeout = 0
	}
	e.begin(names, timeout)
	failed := map[string]error{}
	for waiting := true; waiting && len(e.opening) > 0; {
		select {
		case r := <-e.results:
			e.take(r)
			failed[r.name] = r.err
		case <-time.After(startGrace):
			waiting = len(e.open) == 0
		}
	}
	if len(names) > 0 && len(e.open) == 0 {
		held := slices.IndexFunc(names, func(name string) bool { return errs.KindOf(failed[name]) == errs.LeaseHeld })
		return failed[names[max(held, 0)]]
	}
	for _, name := range names {
		if e.open[name] == nil {
			e.report(name, cmp.Or[error](failed[name], errs.New(errs.Deadline, "open "+name, "it takes long")))
		}
	}
	return nil
}

// begin starts to open each named volume that is neither open nor being opened. A timeout of 0 means no
// timeout.
func (e *exports) begin(names []string, timeout time.Duration) {
	for _, name := range names {
		if e.open[name] == nil && !e.opening[name] {
			e.opening[name] = true
			e.attempts.Go(func() { e.results <- e.attempt(name, timeout) })
		}
	}
}

func (e *exports) attempt(name string, timeout time.Duration) opened {
	e.slots <- struct{}{}
	defer func() { <-e.slots }()
	ctx := e.ctx
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	v, err := export.Open(ctx, e.cell, name, e.options)
	return opened{name, v, err}
}

func (e *exports) take(r opened) {
	delete(e.opening, r.name)
	if r.err == nil {
		e.open[r.name] = r.volume
		delete(e.failures, r.name)
	}
}

// report logs why an export is not served, unless the same error was the last one logged for it.
func (e *exports) report(name string, err error) {
	if e.failures[name] != err.Error() {
		e.failures[name] = err.Error()
		e.log.Warn("cannot add an export yet", "volume", name, "err", err, "hint", errs.HintOf(withTakeoverHint(err)))
	}
}

// disks returns the named volumes that are open.
func (e *exports) disks(names []string) (list []export.Disk) {
	for _, name := range names {
		if v := e.open[name]; v != nil {
			list = append(list, v)
		}
	}
	return list
}

// follow keeps a server's exports equal to what list returns, until ctx ends. While list fails, the exports
// stay as they are.
func (e *exports) follow(ctx context.Context, server *nbd.Server, served []string, list func() ([]string, error)) {
	poll := time.NewTicker(exportsPoll)
	defer poll.Stop()
	retryAt, last := time.Now().Add(openRetry), served
	var problem string
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-e.results:
			e.take(r)
			if r.err != nil {
				e.report(r.name, r.err)
			} else {
				e.offer(server, served)
			}
			continue
		case <-poll.C:
		}
		names, err := list()
		if err == nil {
			problem = ""
		} else {
			if err.Error() != problem {
				e.log.Warn("the exports stay as they are", "err", err)
			}
			problem, names = err.Error(), served
		}
		changed := slices.Equal(names, last) && !slices.Equal(names, served)
		last = names
		if changed {
			served = names
			maps.DeleteFunc(e.failures, func(name string, _ string) bool { return !slices.Contains(served, name) })
			e.offer(server, served) // drop exports now, without waiting for new ones to open
		}
		if changed || time.Now().After(retryAt) {
			e.begin(served, openTimeout)
			retryAt = time.Now().Add(openRetry)
		}
		e.closeUnused(ctx, server, served)
	}
}

func (e *exports) offer(server *nbd.Server, names []string) {
	disks := e.disks(names)
	server.SetDisks(disks)
	e.log.Info("exports changed", "listed", len(names), "served", len(disks))
}

// closeUnused closes the volumes that are no longer served, and have no clients.
func (e *exports) closeUnused(ctx context.Context, server *nbd.Server, served []string) {
	for name, v := range e.open {
		if slices.Contains(served, name) || server.InUse(v) {
			continue
		}
		delete(e.open, name)
		if err := v.Close(ctx); err != nil {
			e.log.Warn("closing a dropped export failed", "volume", name, "err", err)
		} else {
			e.log.Info("export closed", "volume", name)
		}
	}
}

func (e *exports) close(ctx context.Context) error {
	e.cancel()
	for len(e.opening) > 0 {
		e.take(<-e.results)
	}
	e.attempts.Wait()
	ctx, cancel := cli.ShutdownContext(ctx)
	defer cancel()
	var closing errgroup.Group
	closing.SetLimit(exportsAtOnce)
	for v := range maps.Values(e.open) {
		closing.Go(func() error { return v.Close(ctx) })
	}
	return closing.Wait()
}
