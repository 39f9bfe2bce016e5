package rendezvous

import (
	"cmp"
	"context"
	"time"

	"strake/client"
	"strake/internal/errs"
)

// watchEvery is how often a rank checks that the others are alive.
const watchEvery = time.Second

// watch returns when another rank has failed or died, or ctx ends.
func (g *Group) watch(ctx context.Context) error {
	return poll(ctx, watchEvery, func() (bool, error) {
		missing, err := g.checkRanks(ctx)
		if err == nil && len(missing) > 0 {
			err = errs.New(errs.Unavailable, "", "the benchmark has lost %s", ranksText(missing)).WithHint("see the output of the other nodes")
		}
		return false, err
	})
}

// checkRanks returns the ranks that have not joined, and an error if one has failed or died.
func (g *Group) checkRanks(ctx context.Context) (missing []int, err error) {
	mailboxes, err := g.watchedMailboxes(ctx)
	if err != nil {
		return nil, err
	}
	for rank, v := range mailboxes {
		switch {
		case leased(v):
		case v.Segments == 0: // It is absent, or was never written.
			missing = append(missing, rank)
		default:
			if err := g.whyGone(ctx, rank); err != nil {
				return nil, err
			}
		}
	}
	return missing, nil
}

// watchedMailboxes returns mailboxes by rank. Rank 0 watches all ranks, and the others watch only rank 0.
func (g *Group) watchedMailboxes(ctx context.Context) (mailboxes []client.VolumeInfo, err error) {
	if g.Rank != 0 {
		first, err := g.cell.Volume(ctx, g.mailboxName(0))
		return []client.VolumeInfo{first}, ignore(err, errs.NotFound)
	}
	volumes, err := g.volumes(ctx)
	for rank := range g.Size {
		mailboxes = append(mailboxes, volumes[g.mailboxName(rank)])
	}
	return mailboxes, err
}

// whyGone returns why a rank's lease has ended. It returns nil if the rank has finished its work.
func (g *Group) whyGone(ctx context.Context, rank int) error {
	last, _ := g.receive(ctx, rank) // The rank is gone, even if its reason cannot be read.
	if last.Left {
		return last.failure()
	}
	return errs.New(errs.Unavailable, "", "rank %d on %s has died or lost the cell", rank, cmp.Or(last.Host, "an unknown host")).
		WithHint("see the output of that node")
}

func leased(v client.VolumeInfo) bool { return v.State == "open" }
