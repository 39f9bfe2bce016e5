package archivejobs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/proto/pb"
)

// startVerification has a chunk server read a policy's archives back, if that is due. Damage counts as a
// result rather than a failure: it is reported until the next verification, and does not trigger a retry
// that would download everything again.
func (c *Controller) startVerification(ctx context.Context, running *task.Group, p policy) {
	last := cmp.Or(p.VerifiedUnix, p.SetUnix)
	if p.VerifyEvery == 0 || c.rt.Now().Sub(time.Unix(int64(last), 0)) < p.VerifyEvery {
		return
	}
	c.start(ctx, running, jobKey{verifyJob, p.key()}, p.access(), fmt.Sprint(p.settings(), last), func(ctx context.Context, server layout.ServerID) error {
		_, found := c.call(ctx, server, &pb.RunArchiveJobRequest{Policy: p.name(), Verify: true})
		if found != nil && errs.KindOf(found) != errs.Corrupt {
			return found
		}
		if found != nil {
			c.leader.EventLog.Add("archive-damaged", fmt.Sprintf("the policy of %s: %s", p.key(), oneLine(found)))
		}
		return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			if now, _ := policies.Get(tx, p.key()); now.settings() == p.settings() {
				now.VerifiedUnix, now.Damage = c.nowUnix(), problemText(found)
				policies.Put(tx, p.key(), now)
			}
			return nil
		})
	})
}
