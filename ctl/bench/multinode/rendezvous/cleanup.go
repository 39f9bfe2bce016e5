package rendezvous

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

// cleanupTimeout bounds the removal of a group's volumes.
const cleanupTimeout = 3 * time.Minute

// Clean removes the volumes that a killed group has left, and returns their number. It fails with Busy if the group is running.
func Clean(ctx context.Context, cell *client.Cell, name string, logf func(string, ...any)) (removed int, err error) {
	if err := checkName(name); err != nil {
		return 0, err
	}
	g := &Group{Config: Config{Name: name, Logf: logf}, cell: cell}
	err = g.whileBusy(ctx, func(ctx context.Context) (err error) {
		removed, err = g.removeOrphans(ctx)
		return err
	})
	if errs.KindOf(err) == errs.Busy {
		err = errs.New(errs.Busy, "", "%v", err).WithHint("stop its nodes first, or let it finish")
	}
	return removed, err
}

// removeOrphans removes the volumes of an earlier group of this name, unless that group still holds the
// lease of its gate volume. That lease is the lock that allows a process to remove other ranks' volumes (I1
// in doc.go).
func (g *Group) removeOrphans(ctx context.Context) (int, error) {
	volumes, err := g.volumes(ctx)
	if err != nil || len(volumes) == 0 {
		return 0, err
	}
	if err := g.takeGate(ctx); err != nil {
		return 0, err
	}
	g.Logf("removing the volumes of an earlier run")
	return len(volumes), g.cleanUp(ctx)
}

// cleanUp removes the group's volumes, or waits until the gate's holder has done so.
func (g *Group) cleanUp(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	var err error
	if g.gate == nil {
		err = g.awaitGate(ctx)
	}
	if g.gate != nil {
		err = g.removeAll(ctx)
	}
	if err != nil {
		return errs.New(errs.KindOf(err), "remove the benchmark's volumes", "%v", err).WithHint("strake bench cluster --clean --name %s", g.Name)
	}
	return nil
}

// awaitGate waits until the gate is removed, or until this rank has taken it over from a dead holder.
func (g *Group) awaitGate(ctx context.Context) error {
	return poll(ctx, slowPoll, func() (bool, error) {
		gate, err := g.cell.VolumeByID(ctx, g.gateID)
		if err != nil || gate.State == "removed" {
			return true, ignore(err, errs.NotFound)
		}
		if leased(gate) {
			return false, nil
		}
		g.gate, err = g.cell.Open(ctx, g.gateName(), client.OpenOptions{Write: true})
		return err == nil, ignore(err, errs.LeaseHeld, errs.Busy, errs.NotFound)
	})
}

// removeAll removes the group's volumes, and releases the gate.
func (g *Group) removeAll(ctx context.Context) error {
	// Until the other ranks have left, they use the data and may need the last post of rank 0.
	err := g.removeEach(ctx, func(name string) bool {
		return strings.HasPrefix(name, g.prefix()+"node-") && name != g.mailboxName(0)
	})
	if err == nil {
		err = g.removeEach(ctx, func(name string) bool { return name != g.gateName() })
	}
	err = cmp.Or(err, g.gate.CloseContext(ctx))
	g.gate = nil
	if err != nil {
		return err
	}
	// If another process has just taken the gate, that process will remove it.
	return ignore(g.cell.RemoveVolume(ctx, g.gateName(), true), errs.NotFound, errs.LeaseHeld, errs.Busy)
}

// removeEach removes the chosen volumes, and waits for those that are in use. It fails if the gate was lost.
func (g *Group) removeEach(ctx context.Context, chosen func(name string) bool) error {
	return poll(ctx, mailboxPoll, func() (bool, error) {
		volumes, err := g.volumes(ctx)
		if err := cmp.Or(err, g.gate.Err()); err != nil {
			return true, err
		}
		var removals errgroup.Group
		removals.SetLimit(parallelCalls)
		done := true
		for name, v := range volumes {
			done = done && !chosen(name)
			if chosen(name) && !leased(v) {
				removals.Go(func() error { return ignore(g.remove(ctx, v), errs.NotFound, errs.LeaseHeld, errs.Busy) })
			}
		}
		return done, removals.Wait()
	})
}

// remove removes a volume with its tags.
func (g *Group) remove(ctx context.Context, v client.VolumeInfo) error {
	if v.Snapshots > 0 {
		tags, _, err := g.cell.Snapshots(ctx, v.Name, 0, 0, true)
		if err != nil {
			return err
		}
		for _, tag := range tags {
			if err := g.cell.RemoveSnapshot(ctx, tag.Name); err != nil {
				return err
			}
		}
	}
	return g.cell.RemoveVolume(ctx, v.Name, true)
}

// ownSuffix matches what follows the prefix in the names that a group creates.
var ownSuffix = regexp.MustCompile(`^(gate|node-\d+|data-\d+-\d+)$`)

// volumes returns the group's volumes, by their names without the tenant.
func (g *Group) volumes(ctx context.Context) (map[string]client.VolumeInfo, error) {
	all, err := g.cell.Volumes(ctx, cmp.Or(g.cell.Tenant(), layout.DefaultTenant), false)
	own := map[string]client.VolumeInfo{}
	for _, v := range all {
		name := path.Base(v.Name)
		if suffix, ok := strings.CutPrefix(name, g.prefix()); ok && ownSuffix.MatchString(suffix) {
			own[name] = v
		}
	}
	return own, err
}
