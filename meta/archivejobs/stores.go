package archivejobs

import (
	"context"
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
)

// reviewInterval is how often a store is searched for archives whose expiry date has passed, and for
// encrypted ones.
const reviewInterval = time.Hour

// startStoreJobs starts the work that concerns a store as a whole, once for each combination of access
// settings and key that policies use.
func (c *Controller) startStoreJobs(ctx context.Context, running *task.Group, view *state.View) {
	scan := c.lastScan()
	if scan.names == 0 {
		return
	}
	users := map[string][]policy{}
	for _, p := range policies.All(view, "") {
		if p.writes() && p.From == "" && !p.isOrphan(view) {
			way := fmt.Sprintln(p.access(), p.KeyFile)
			users[way] = append(users[way], p)
		}
	}
	for _, list := range users {
		first := list[0]
		c.start(ctx, running, jobKey{storeJob, "list of volumes in the store of " + first.key()}, first.access(), fmt.Sprint(first.settings(), scan.names),
			func(ctx context.Context, server layout.ServerID) error { return c.listVolumes(ctx, server, first) })
		var lastSet uint64
		for _, p := range list {
			lastSet = max(lastSet, p.SetUnix)
		}
		input := fmt.Sprint(first.settings(), len(list), lastSet, c.rt.Now().Truncate(reviewInterval).Unix())
		c.start(ctx, running, jobKey{storeJob, "review of the store of " + first.key()}, first.access(), input,
			func(ctx context.Context, server layout.ServerID) error { return c.review(ctx, server, view, first) })
	}
}

// listVolumes records the current names of the volumes in a policy's store.
func (c *Controller) listVolumes(ctx context.Context, server layout.ServerID, p policy) error {
	_, err := c.call(ctx, server, &pb.RunArchiveJobRequest{ListVolumes: c.policyOut(p)})
	return err
}

// review removes the archives whose expiry date has passed. If the store has no encrypted archives, review
// clears NewlyPlain for the store's policies, as they were in the view that is passed as earlier. Those
// policies may then keep writing plaintext even if the store gets encrypted archives later.
func (c *Controller) review(ctx context.Context, server layout.ServerID, earlier *state.View, p policy) error {
	reply, err := c.call(ctx, server, &pb.RunArchiveJobRequest{Policy: p.name(), Review: true})
	if err != nil || p.KeyFile != "" {
		return err
	}
	c.noteEncrypted(p, reply.GetEncrypted())
	if reply.GetEncrypted() {
		return nil
	}
	for key, was := range policies.All(earlier, "") {
		if was.storeID() != p.storeID() || !storedHistory(earlier, was.historyKey()).NewlyPlain {
			continue
		}
		err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			if now, _ := policies.Get(tx, key); now.settings() == was.settings() {
				h := storedHistory(tx.View, now.historyKey())
				h.NewlyPlain = false
				histories.Put(tx, now.historyKey(), h)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *Controller) noteEncrypted(p policy, encrypted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.encrypted[p.storeID()] = encrypted
}

// warningOf returns a problem that does not stop the policy from running, or "".
func (c *Controller) warningOf(p policy) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !p.isPlain() || p.Unencrypted || !c.encrypted[p.storeID()] {
		return ""
	}
	return "its archives are not encrypted, although others in " + p.URL + " are; set it again with --encryption-key, or with --unencrypted"
}
