package rendezvous

import (
	"context"
	"fmt"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// busyTimeout is how long a rank waits for a name that is in use. It outlasts the leases of a killed job.
	busyTimeout = 20 * time.Second
	// reportEvery is how often a rank reports which ranks it is waiting for.
	reportEvery = 10 * time.Second
	// listedRanks is how many ranks a message names.
	listedRanks = 8
)

// join creates this rank's mailbox: the volume that holds its latest message, and whose lease shows that it
// is alive. Rank 0 first creates the gate, the volume whose size counts the opened barriers, and afterwards
// waits for the mailboxes of the other ranks.
func (g *Group) join(ctx context.Context) error {
	if g.Rank != 0 {
		return g.whileBusy(ctx, g.follow)
	}
	if err := g.whileBusy(ctx, g.createGate); err != nil {
		return err
	}
	if err := g.createMailbox(ctx); err != nil {
		return err
	}
	return g.awaitRanks(ctx, func() ([]int, error) { return g.checkRanks(ctx) })
}

// whileBusy repeats an attempt while it collides with another group of the same name.
func (g *Group) whileBusy(ctx context.Context, attempt func(context.Context) error) error {
	var since time.Time
	return poll(ctx, slowPoll, func() (bool, error) {
		err := attempt(ctx)
		switch {
		case err == nil || ignore(err, errs.Busy, errs.LeaseHeld, errs.AlreadyExists, errs.NotFound) != nil:
			return true, err
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > busyTimeout:
			return true, errs.New(errs.Busy, "", "the benchmark %q is already running: %v", g.Name, err).
				WithHint("the nodes of one job need the same --nodes and --run-id, and different ranks; another job must wait, or use another --name")
		}
		return false, nil
	})
}

// createGate takes the lease of a new gate, after removing what an earlier group has left.
func (g *Group) createGate(ctx context.Context) error {
	if _, err := g.removeOrphans(ctx); err != nil {
		return err
	}
	if err := g.takeGate(ctx); err != nil {
		return err
	}
	info, err := g.cell.Volume(ctx, g.gateName())
	g.gateID = info.ID
	return err
}

// takeGate takes the gate's lease, and creates the gate if there is none.
func (g *Group) takeGate(ctx context.Context) error {
	_, err := g.cell.CreateVolume(ctx, g.gateName(), client.VolumeOptions{Size: gateSize(0)})
	if ignore(err, errs.AlreadyExists) != nil {
		return err
	}
	g.gate, err = g.cell.Open(ctx, g.gateName(), client.OpenOptions{Write: true})
	return err
}

// gateSize is the gate's size once step barriers have been opened.
func gateSize(step int) int64 { return int64(step+1) * layout.BlockSize }

// follow waits for rank 0, and joins it if it belongs to the same job.
func (g *Group) follow(ctx context.Context) error {
	var first post
	err := g.awaitRanks(ctx, func() ([]int, error) {
		mailbox, err := g.cell.Volume(ctx, g.mailboxName(0))
		if !leased(mailbox) {
			return []int{0}, ignore(err, errs.NotFound)
		}
		first, err = g.receive(ctx, 0)
		if first.Place.Size == 0 || first.Left {
			return []int{0}, err
		}
		return nil, err
	})
	switch {
	case err != nil:
		return err
	case first.Place.Job != g.Job:
		return errs.New(errs.Busy, "", "its rank 0 on %s belongs to job %q, and this node to %q", first.Host, first.Place.Job, g.Job)
	case first.Place.Size != g.Size:
		return errs.New(errs.Busy, "", "its rank 0 on %s has --nodes %d, and this node has %d", first.Host, first.Place.Size, g.Size)
	}
	gate, err := g.cell.Volume(ctx, g.gateName())
	if err != nil {
		return err
	}
	g.gateID = gate.ID
	return g.createMailbox(ctx)
}

func (g *Group) createMailbox(ctx context.Context) error {
	name := g.mailboxName(g.Rank)
	_, err := g.cell.CreateVolume(ctx, name, client.VolumeOptions{Size: mailboxBytes})
	if err != nil {
		return err
	}
	g.mailbox, err = g.cell.Open(ctx, name, client.OpenOptions{Write: true})
	if err != nil {
		return err
	}
	return g.send(ctx, post{})
}

// awaitRanks waits until no rank is missing, for at most g.Wait.
func (g *Group) awaitRanks(ctx context.Context, missing func() ([]int, error)) error {
	began, reported := time.Now(), time.Now()
	return poll(ctx, slowPoll, func() (bool, error) {
		ranks, err := missing()
		switch {
		case err != nil || len(ranks) == 0:
			return true, err
		case time.Since(began) > g.Wait:
			return true, errs.New(errs.Deadline, "wait for the other nodes", "after %v, the job of %d nodes still lacks %s", g.Wait, g.Size, ranksText(ranks)).
				WithHint("see the output of those nodes; all must run at once, with the same cell, tenant, --name, --nodes and --run-id; --wait allows more time")
		case time.Since(reported) > reportEvery && g.Rank <= 1: // Of the ranks that wait for rank 0, only rank 1 reports.
			reported = time.Now()
			g.Logf("waiting for %s", ranksText(ranks))
		}
		return false, nil
	})
}

func ranksText(ranks []int) string {
	list := strings.ReplaceAll(strings.Trim(fmt.Sprint(ranks[:min(len(ranks), listedRanks)]), "[]"), " ", ", ")
	switch {
	case len(ranks) == 1:
		return "rank " + list
	case len(ranks) > listedRanks:
		return fmt.Sprintf("ranks %s and %d more", list, len(ranks)-listedRanks)
	}
	return "ranks " + list
}
