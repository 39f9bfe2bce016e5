package archivejobs

import (
	"context"
	"fmt"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/proto/pb"
)

// startStandbys starts the jobs that package standby wants.
func (c *Controller) startStandbys(ctx context.Context, running *task.Group, view *state.View) {
	if err := c.Standbys.Maintain(ctx); err != nil && ctx.Err() == nil {
		c.store.Log.Warn("cannot forget the replicas that were removed", "err", err)
	}
	for _, job := range c.Standbys.Jobs(view) {
		key := jobKey{stepJob, job.Key}
		if job.Lists {
			key.kind = listingJob
		}
		sb := job.Standby()
		c.start(ctx, running, key, access{sb.Url, sb.Endpoint, sb.Region, sb.Profile, sb.CredentialsFile}, job.Input, func(ctx context.Context, server layout.ServerID) error {
			return c.Standbys.Run(job, func(token uint64) error {
				_, err := c.call(ctx, server, &pb.RunArchiveJobRequest{StandbyJob: token})
				return err
			})
		})
	}
}

func (c *Controller) announceStandbyJob(key jobKey, err error) {
	if err != nil {
		c.leader.EventLog.Add("standby-failed", fmt.Sprintf("the standby of %s: %s", key.key, oneLine(err)))
		return
	}
	c.leader.EventLog.Add("standby-recovered", fmt.Sprintf("the standby of %s works again", key.key))
}

// policyStores returns the URL and the endpoint of each store to which a policy writes.
func policyStores(view *state.View) (stores [][2]string) {
	for _, p := range policies.All(view, "") {
		if p.writes() {
			stores = append(stores, [2]string{p.URL, p.Endpoint})
		}
	}
	return stores
}
