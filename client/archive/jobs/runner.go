package jobs

import (
	"context"
	"errors"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Runner runs jobs.
type Runner struct {
	// Open opens a policy's store.
	Open func(client.Policy) (*archive.Store, error)
}

// Run carries out a request. A failure is reported in the reply.
func (j Runner) Run(ctx context.Context, cell *client.Cell, r *pb.RunArchiveJobRequest) *pb.RunArchiveJobReply {
	var err error
	reply := &pb.RunArchiveJobReply{}
	switch {
	case r.GetStandbyJob() != 0:
		err = archive.RunStandbyJob(ctx, cell, r.GetStandbyJob(), j.Open)
	case r.GetInspect() != nil:
		err = j.inspect(ctx, cell, r.GetInspect(), reply)
	case r.GetListVolumes() != nil:
		err = j.listVolumes(ctx, cell, r.GetListVolumes())
	default:
		err = j.run(ctx, cell, r, reply)
	}
	if err != nil {
		reply.Failure = &pb.ErrorDetail{Kind: uint32(client.KindOf(err)), Message: err.Error(), Hint: client.HintOf(err)}
	}
	return reply
}

// policyIn converts a policy that the cell does not list, because it is not set yet or its volume is gone.
func policyIn(p *pb.Policy) client.Policy {
	policy := client.Policy{Volume: p.Tenant + "/" + p.Volume, Every: time.Duration(p.EveryNs), EvictAfter: time.Duration(p.EvictAfterNs),
		URL: p.Url, Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile, CredentialsFile: p.CredentialsFile, KeyFile: p.KeyFile,
		Keep: int(p.Keep), KeepArchives: int(p.KeepArchives), KeepHourly: int(p.KeepHourly), KeepDaily: int(p.KeepDaily), KeepWeekly: int(p.KeepWeekly),
		KeepMonthly: int(p.KeepMonthly), Tags: p.Tags, Checkpoints: p.Checkpoints, KeepYearly: int(p.KeepYearly), Unencrypted: p.Unencrypted}
	if p.HasHistory {
		policy.History = &client.PolicyHistory{Snapshots: p.OwnSnapshots, KeptUpTo: p.KeptUpTo, SnapshotDue: p.SnapshotDue, WasPlain: p.WasPlain}
	}
	return policy
}

func (j Runner) listVolumes(ctx context.Context, cell *client.Cell, p *pb.Policy) error {
	store, err := j.Open(policyIn(p))
	if err != nil {
		return err
	}
	defer store.Close()
	return store.RecordVolumes(ctx, cell, p.Tenant)
}

func (j Runner) inspect(ctx context.Context, cell *client.Cell, p *pb.Policy, reply *pb.RunArchiveJobReply) error {
	policy := policyIn(p)
	store, err := j.Open(policy)
	if err != nil {
		return err
	}
	defer store.Close()
	if p.Tenant == "" { // The leader only wants to know whether this server can reach the store, so one request is enough.
		_, err := store.HasEncrypted(ctx, false)
		return err
	}
	found := store.InspectPolicy(ctx, cell, policy)
	reply.Archives, reply.ArchivedUnix = uint64(found.Archives), uint64(max(found.ArchivedAt.Unix(), 0))
	reply.Expired, reply.Encrypted = uint64(found.Expired), found.Encrypted
	reply.NamesExpired, reply.ExpiredNames = true, found.Loss.Archives
	return found.Err
}

func (j Runner) run(ctx context.Context, cell *client.Cell, r *pb.RunArchiveJobRequest, reply *pb.RunArchiveJobReply) error {
	tag := r.GetStage()
	policy, err := cell.Policy(ctx, r.GetPolicy())
	if err != nil {
		return err
	}
	var store *archive.Store
	if policy.URL != "" || tag != "" || r.GetVerify() || r.GetReview() {
		if store, err = j.Open(policy); err != nil {
			return err
		}
		defer store.Close()
	}
	if tag != "" {
		return store.Stage(ctx, cell, tag, nil)
	}
	if r.GetVerify() {
		return store.VerifyPolicy(ctx, policy)
	}
	if store != nil && policy.KeyFile == "" {
		reply.Encrypted, err = store.HasEncrypted(ctx, r.GetReview())
	}
	if r.GetReview() {
		pattern, _ := layout.ParsePattern(policy.Volume) // the cell has accepted it
		return errors.Join(err, store.RemoveDue(ctx, cell, pattern.Tenant))
	} else if errs.KindOf(err).Retryable() {
		return err
	}
	archived, err := archive.ApplyPolicy(ctx, cell, policy, store)
	reply.ArchivedUnix = uint64(max(archived.Unix(), 0))
	return err
}
