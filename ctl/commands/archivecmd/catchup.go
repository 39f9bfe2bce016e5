package archivecmd

import (
	"context"
	"slices"
	"time"

	"strake/client"
	"strake/ctl/activity"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	catchUpPoll    = 500 * time.Millisecond
	withoutCatchUp = "to promote what has arrived, add --catch-up=false"
)

// catchUp waits until the replicas that match a pattern have everything that their stores held when it was
// called. There is no timeout, because a copy can take arbitrarily long.
func (a *app) catchUp(ctx context.Context, cell *client.Cell, p layout.Pattern) error {
	reply, err := activity.StandbyClient(cell).CheckStandbys(ctx, patternRequest(p))
	if err != nil {
		return a.adminHint(err)
	}
	asked, notes, announced := activity.StandbysOf(reply).Standbys, a.NewNotes(), map[string]bool{}
	for {
		list, err := activity.ReadStandbys(ctx, cell)
		if err != nil {
			return err
		}
		list = list.Matching(p)
		if done, err := hasCaughtUp(asked, list); done || err != nil {
			return err
		}
		for _, r := range list.Replicas {
			if r.Backlog() != "" && !announced[r.Name] {
				announced[r.Name] = true
				notes.Add("waiting until " + r.Name + " has " + r.Backlog())
			}
		}
		if err := task.Real.Sleep(ctx, catchUpPoll); err != nil {
			return err
		}
	}
}

// hasCaughtUp reports whether the standbys in asked have listed their stores since the request, and each
// replica's job has succeeded after that listing.
func hasCaughtUp(asked []activity.Standby, list activity.Standbys) (done bool, _ error) {
	done = true
	for _, s := range list.Standbys {
		switch {
		case !slices.ContainsFunc(asked, func(other activity.Standby) bool { return other.Pattern == s.Pattern }):
		case s.Problem != "":
			return false, errs.New(errs.Unavailable, "", "the cell cannot list %s: %s", s.URL, s.Problem).WithHint(withoutCatchUp)
		case s.CheckedAt.IsZero():
			done = false
		}
	}
	for _, r := range list.Replicas {
		switch {
		case isPromoting(r) || r.State == pb.ReplicaPromoted:
		case r.State == pb.ReplicaStopped:
			return false, errs.New(errs.Conflict, "", "no standby follows %s", r.Name).WithHint("run `strake standby create` again; %s", withoutCatchUp)
		case !r.Checked:
			done = false
		case r.Problem != "":
			return false, errs.New(errs.Conflict, "", "%s: %s", r.Name, r.Problem).WithHint(withoutCatchUp)
		}
	}
	return done, nil
}
