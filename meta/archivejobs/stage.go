package archivejobs

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// stagings holds the requests to stage evicted tags, by tagKey.
const stagings table.Table[staging] = "stagings"

type staging struct {
	Tag     layout.SnapshotID `cbor:"1,keyasint"`
	Epoch   uint64            `cbor:"2,keyasint,omitempty"` // the tag's eviction epoch
	Request uint64            `cbor:"3,keyasint,omitempty"` // counts the requests after a failure
	// The last attempt's error. Unless the error is transient, the cell does not retry until another
	// request arrives.
	Kind    errs.Kind `cbor:"4,keyasint,omitempty"`
	Problem string    `cbor:"5,keyasint,omitempty"`
}

func (s staging) failed() bool {
	return s.Kind != errs.OK && !s.Kind.Retryable() && s.Kind != errs.LeaseLost && s.Kind != errs.StaleEpoch
}

// ownTag refuses a snapshot of another tenant, as if it did not exist.
func (c *Controller) ownTag(ctx context.Context, tenant string, id uint64) error {
	view, err := c.store.Read(ctx)
	if err != nil {
		return err
	}
	f, _ := view.SnapshotByID(layout.SnapshotID(id))
	if v, _ := view.Volume(f.Volume); v.Tenant != cmp.Or(tenant, layout.DefaultTenant) {
		return errs.New(errs.NotFound, "", "there is no snapshot %d", id)
	}
	return nil
}

// EvictTag implements pb.ArchivesServer.
func (c *Controller) EvictTag(ctx context.Context, r *pb.EvictTagRequest) (*pb.EvictTagReply, error) {
	if err := c.ownTag(ctx, r.GetTenant(), r.GetTag()); err != nil {
		return nil, err
	}
	was, _ := c.store.View().SnapshotByID(layout.SnapshotID(r.GetTag()))
	err := c.store.Do(ctx, state.EvictTag{Tag: was.ID, Epoch: r.GetEpoch(), Archive: state.Eviction{URL: r.GetUrl(), Digest: r.GetDigest()}})
	if err == nil && was.Evicted.URL == "" {
		c.leader.Planner.SnapshotRemoved(c.store.View(), &was)
	}
	return &pb.EvictTagReply{}, err
}

// CancelEviction implements pb.ArchivesServer.
func (c *Controller) CancelEviction(ctx context.Context, r *pb.CancelEvictionRequest) (*pb.CancelEvictionReply, error) {
	err := c.ownTag(ctx, r.GetTenant(), r.GetTag())
	if err == nil {
		err = c.store.Do(ctx, state.CancelEviction{Tag: layout.SnapshotID(r.GetTag()), Epoch: r.GetEpoch()})
	} else if errs.KindOf(err) == errs.NotFound { // IDs are never used again
		err = nil
	}
	return &pb.CancelEvictionReply{}, err
}

// AdoptSnapshot implements pb.ArchivesServer.
func (c *Controller) AdoptSnapshot(ctx context.Context, r *pb.AdoptSnapshotRequest) (*pb.AdoptSnapshotReply, error) {
	if err := c.ownTag(ctx, r.GetTenant(), r.GetSnapshot()); err != nil {
		return nil, err
	}
	adopt := state.AdoptSnapshot{Snapshot: layout.SnapshotID(r.GetSnapshot()), Volume: r.GetVolume(), Name: r.GetName(), Stage: r.GetStage(),
		Digest: hex.EncodeToString(r.GetDigest())}
	err := c.store.Do(ctx, adopt)
	if f, missing := c.store.View().FindSnapshot(state.VolumeRef{Tenant: r.GetTenant(), Name: r.GetVolume()}, r.GetName()); err == nil && missing == nil {
		c.noteRead(f.ID) // a tag that was just staged is not idle
	}
	return &pb.AdoptSnapshotReply{}, err
}

// policyFor finds a policy of the tag's own tenant that names the store of an evicted tag. An
// administrator has thereby chosen every file and endpoint that a tenant's request can reach.
func policyFor(view *state.View, f *state.Frozen) (policy, bool) {
	v, _ := view.Volume(f.Volume)
	if p, _ := policies.Get(view, policyKey(v.Tenant, v.Name)); p.URL == f.Evicted.URL && !p.isOrphan(view) {
		return p, true
	}
	for _, p := range policies.All(view, policyKey(v.Tenant, "")) {
		if p.URL == f.Evicted.URL && !p.isOrphan(view) {
			return p, true
		}
	}
	return policy{}, false
}

// RequestStaging implements pb.ArchivesServer.
func (c *Controller) RequestStaging(ctx context.Context, r *pb.StagingRequest) (*pb.StagingReply, error) {
	err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		f, err := tx.FindSnapshot(state.VolumeRef{Tenant: r.GetTenant(), Name: r.GetVolume()}, r.GetName())
		if err != nil || f.Evicted.URL == "" {
			return err
		}
		old, exists := stagings.Get(tx, tagKey(f.ID))
		if _, ok := policyFor(tx.View, &f); ok && (!exists || old.failed() || old.Epoch != f.EvictionEpoch) {
			stagings.Put(tx, tagKey(f.ID), staging{Tag: f.ID, Epoch: f.EvictionEpoch, Request: old.Request + 1})
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return c.GetStaging(ctx, r)
}

// GetStaging implements pb.ArchivesServer.
func (c *Controller) GetStaging(ctx context.Context, r *pb.StagingRequest) (*pb.StagingReply, error) {
	view, err := c.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	f, err := view.FindSnapshot(state.VolumeRef{Tenant: r.GetTenant(), Name: r.GetVolume()}, r.GetName())
	if err != nil || f.Evicted.URL == "" {
		return &pb.StagingReply{Ready: true}, err
	}
	s, queued := stagings.Get(view, tagKey(f.ID))
	if caller := tenancy.Of(ctx); s.Problem != "" && caller != "" && caller != r.GetTenant() { // the text names the owner's store
		s.Problem = "the cell could not copy it; its owner, tenant " + r.GetTenant() + ", can see why with `strake stage`"
	}
	if s.failed() {
		return nil, errs.New(s.Kind, "", "%s", s.Problem).WithHint("fix the cause, and stage the tag again")
	}
	return &pb.StagingReply{Queued: queued, Problem: s.Problem}, nil
}

// startStagings starts the requested copies, and deletes the requests that are done or cannot be served.
func (c *Controller) startStagings(ctx context.Context, running *task.Group, view *state.View) {
	for key, s := range stagings.All(view, "") {
		f, _ := view.SnapshotByID(s.Tag)
		p, ok := policyFor(view, &f)
		switch {
		case f.Evicted.URL == "" || f.Removed || f.EvictionEpoch != s.Epoch || !ok:
			_ = c.changeStaging(ctx, s, func(tx *consensus.Tx) { stagings.Delete(tx, key) }) // the next round tries again
		case !s.failed():
			v, _ := view.Volume(f.Volume)
			c.start(ctx, running, jobKey{stagingJob, key}, p.access(), fmt.Sprint(s.Epoch, s.Request), func(ctx context.Context, server layout.ServerID) error {
				_, err := c.call(ctx, server, &pb.RunArchiveJobRequest{Policy: p.name(), Stage: v.FullName() + "@" + f.Name})
				if err != nil {
					outcome := s
					outcome.Kind, outcome.Problem = errs.KindOf(err), problemText(err)
					_ = c.changeStaging(ctx, s, func(tx *consensus.Tx) { stagings.Put(tx, key, outcome) }) // otherwise the job runs again
				}
				return err
			})
		}
	}
}

// changeStaging changes a request unless another has replaced it.
func (c *Controller) changeStaging(ctx context.Context, s staging, change func(*consensus.Tx)) error {
	return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		if now, _ := stagings.Get(tx, tagKey(s.Tag)); now == s {
			change(tx)
		}
		return nil
	})
}
