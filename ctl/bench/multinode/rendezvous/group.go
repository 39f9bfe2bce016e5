package rendezvous

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// MaxSize is the largest number of ranks.
	MaxSize = 4096
	maxName = 32

	// parallelCalls bounds how many volumes a rank reads or removes at once.
	parallelCalls = 32
	// slowPoll is the polling interval for waits that do not affect when a measurement begins.
	slowPoll = 500 * time.Millisecond
	// leaveTimeout bounds a rank's last post, which a full cell may never accept.
	leaveTimeout = 10 * time.Second
)

// Config describes one member of a group.
type Config struct {
	Place
	Name string // the group's name, unique among a tenant's running groups
	Host string
	Wait time.Duration // how long to wait for the other ranks to join
	// Logf reports progress.
	Logf func(format string, args ...any)
}

// Check validates the configuration.
func (c Config) Check() error {
	const op = "join the benchmark"
	switch {
	case c.Size < 1 || c.Size > MaxSize:
		return errs.New(errs.InvalidArgument, op, "the number of nodes is %d, and must be 1 to %d", c.Size, MaxSize)
	case c.Rank < 0 || c.Rank >= c.Size:
		return errs.New(errs.InvalidArgument, op, "the rank is %d, and must be 0 to %d with %d nodes", c.Rank, c.Size-1, c.Size)
	case c.Wait <= 0:
		return errs.New(errs.InvalidArgument, op, "--wait must be positive")
	}
	return checkName(c.Name)
}

// checkName refuses dots, so that no group's prefix begins with that of another.
func checkName(name string) error {
	if layout.CheckName("", name) != nil || len(name) > maxName || strings.Contains(name, ".") {
		return errs.New(errs.InvalidArgument, "", "invalid --name %q", name).
			WithHint("use up to %d characters: a-z, 0-9, and after the first also _ and -", maxName)
	}
	return nil
}

// Group is one rank's view of a group. All ranks must call Barrier and Gather in the same order, each from one goroutine.
type Group struct {
	Config
	cell *client.Cell

	gateID  uint64
	gate    *client.Volume // nil unless this rank holds the lease
	mailbox *client.Volume
	step    int  // the number of barriers that this rank has reached
	started bool // all ranks have joined
}

// Run joins a group, calls work once all ranks have joined, and removes the group's volumes. If any
// rank fails or dies, the context of work ends on all of them, and Run returns the reason.
func Run(ctx context.Context, cell *client.Cell, c Config, work func(context.Context, *Group) error) error {
	if err := c.Check(); err != nil {
		return err
	}
	g := &Group{Config: c, cell: cell}
	err := g.run(ctx, work)
	if c.Rank == 0 || g.started || errs.KindOf(err) != errs.Unavailable {
		return err
	}
	// A killed rank 0 seems alive until its lease ends. This rank may have joined the rank 0 of an earlier job.
	c.Wait = min(c.Wait, busyTimeout)
	again := &Group{Config: c, cell: cell}
	againErr := again.run(ctx, work)
	if again.mailbox == nil { // No other rank 0 has joined.
		return err
	}
	return againErr
}

func (g *Group) run(ctx context.Context, work func(context.Context, *Group) error) error {
	err := g.join(ctx)
	if err == nil {
		err = g.watched(ctx, work)
	}
	if err != nil && ctx.Err() != nil {
		err = errs.As(ctx.Err(), errs.Canceled, "rank %d on %s was interrupted", g.Rank, g.Host)
	}
	leaveErr := g.leave(context.WithoutCancel(ctx), err)
	if err != nil && leaveErr != nil {
		g.Logf("warning: %v\n  %s", leaveErr, errs.HintOf(leaveErr))
	}
	return cmp.Or(err, leaveErr)
}

// watched runs work between two barriers, and interrupts it if another rank fails.
func (g *Group) watched(parent context.Context, work func(context.Context, *Group) error) error {
	ctx, cancel := context.WithCancelCause(parent)
	var watcher sync.WaitGroup
	watcher.Go(func() { cancel(g.watch(ctx)) })
	defer watcher.Wait()
	defer cancel(nil)

	_, err := g.Barrier(ctx)
	if err == nil {
		g.started = true
		err = work(ctx, g)
	}
	if err == nil {
		_, err = g.Barrier(ctx)
	}
	if err != nil && ctx.Err() != nil && parent.Err() == nil {
		return context.Cause(ctx)
	}
	return errs.Wrap(err, "rank %d on %s", g.Rank, g.Host)
}

// leave reports to the other ranks why this rank ends, and takes part in the cleanup.
func (g *Group) leave(ctx context.Context, reason error) error {
	if g.mailbox != nil {
		last := post{Left: true}
		if reason != nil {
			last.Kind, last.Error, last.Hint = errs.KindOf(reason), reason.Error(), errs.HintOf(reason)
		}
		ctx, cancel := context.WithTimeout(ctx, leaveTimeout)
		defer cancel()
		// If these fail, the others notice that the lease has ended.
		_ = g.send(ctx, last)
		_ = g.mailbox.CloseContext(ctx)
	}
	if g.mailbox == nil && g.gate == nil {
		return nil
	}
	return g.cleanUp(ctx)
}

// DataVolume returns a name for a rank's nth volume. Run removes such volumes with their tags.
func (g *Group) DataVolume(rank, n int) string {
	return fmt.Sprintf("%sdata-%d-%d", g.prefix(), rank, n)
}

func (g *Group) prefix() string              { return layout.BenchmarkPrefix + g.Name + "." }
func (g *Group) gateName() string            { return g.prefix() + "gate" }
func (g *Group) mailboxName(rank int) string { return fmt.Sprintf("%snode-%d", g.prefix(), rank) }

// poll calls try until it is done or fails.
func poll(ctx context.Context, every time.Duration, try func() (done bool, err error)) error {
	for {
		done, err := try()
		if done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(every):
		}
	}
}

// ignore returns nil for an error of one of the kinds.
func ignore(err error, kinds ...errs.Kind) error {
	if slices.Contains(kinds, errs.KindOf(err)) {
		return nil
	}
	return err
}
