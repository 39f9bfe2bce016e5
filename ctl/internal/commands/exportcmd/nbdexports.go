package exportcmd

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/export"
	"strake/client/export/nbd"
	"strake/ctl/internal/commands/cli"
	"strake/internal/errs"
	"strake/internal/task"
)

const (
	// exportsPoll is how often the file of exports is read. A change counts once two reads agree, because an
	// editor may be halfway through.
	exportsPoll = 500 * time.Millisecond
	// openTimeout bounds an attempt to open a new export, and openRetry is the time between two.
	openTimeout, openRetry = time.Minute, 5 * time.Second
	maxExportsText         = 1 << 20
)

// exports are the volumes that an NBD server has open. One goroutine uses them.
type exports struct {
	cell    *client.Cell
	options export.Options
	log     *slog.Logger
	open    map[string]*export.Volume // also those that are dropped, until their clients have gone
}

// readExports returns the names in a file: one or more on each line, and # begins a comment.
func (a *app) readExports(path string) (names []string, _ error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, errs.As(err, errs.NotFound, "read --exports")
	}
	defer f.Close()
	text, err := a.ReadText(f, "", maxExportsText)
	if err != nil || len(text) >= maxExportsText {
		return nil, errs.As(cmp.Or(err, errors.New("it has 1 MiB or more")), errs.InvalidArgument, "read %s", path)
	}
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, "#")
		names = append(names, strings.Fields(line)...)
	}
	names, err = exportNames(names)
	return names, errs.Wrap(err, "read %s", path)
}

// add opens those of some volumes that are not open, and returns the errors.
func (e *exports) add(ctx context.Context, names []string) []error {
	volumes, failures := make([]*export.Volume, len(names)), make([]error, len(names))
	var opening errgroup.Group
	opening.SetLimit(exportsAtOnce)
	for i, name := range names {
		if e.open[name] == nil {
			opening.Go(func() error {
				volumes[i], failures[i] = export.Open(ctx, e.cell, name, e.options)
				return nil
			})
		}
	}
	_ = opening.Wait() // failures has the errors
	for i, v := range volumes {
		if v != nil {
			e.open[names[i]] = v
		}
	}
	return slices.DeleteFunc(failures, func(err error) bool { return err == nil })
}

// disks returns those of some volumes that are open.
func (e *exports) disks(names []string) (list []export.Disk) {
	for _, name := range names {
		if v := e.open[name]; v != nil {
			list = append(list, v)
		}
	}
	return list
}

// follow keeps a server's exports equal to what list returns, until ctx ends. While that fails, they stay as they are.
func (e *exports) follow(ctx context.Context, server *nbd.Server, served []string, list func() ([]string, error)) {
	var retryAt time.Time
	var problem string
	for last := served; task.Real.Sleep(ctx, exportsPoll) == nil; e.closeUnused(ctx, server, served) {
		names, err := list()
		if err != nil {
			if err.Error() != problem {
				e.log.Warn("the exports stay as they are", "err", err)
			}
			problem, last = err.Error(), served
			continue
		}
		settled := slices.Equal(names, last)
		incomplete := len(e.disks(names)) < len(names) && time.Now().After(retryAt)
		if problem, last = "", names; settled && (!slices.Equal(names, served) || incomplete) {
			e.change(ctx, server, names)
			served, retryAt = names, time.Now().Add(openRetry)
		}
	}
}

func (e *exports) change(ctx context.Context, server *nbd.Server, names []string) {
	server.SetDisks(e.disks(names)) // a drop does not wait for an open
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	for _, err := range e.add(ctx, names) {
		e.log.Warn("cannot add an export yet", "err", err, "hint", errs.HintOf(withTakeoverHint(err)))
	}
	server.SetDisks(e.disks(names))
	e.log.Info("exports changed", "listed", len(names), "served", len(e.disks(names)))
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
	ctx, cancel := cli.ShutdownContext(ctx)
	defer cancel()
	var closing errgroup.Group
	closing.SetLimit(exportsAtOnce)
	for v := range maps.Values(e.open) {
		closing.Go(func() error { return v.Close(ctx) })
	}
	return closing.Wait()
}
