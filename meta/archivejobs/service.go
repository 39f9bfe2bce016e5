package archivejobs

import (
	"context"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/proto/pb"
)

// SetPolicy implements pb.ArchivesServer.
func (c *Controller) SetPolicy(ctx context.Context, r *pb.SetPolicyRequest) (*pb.SetPolicyReply, error) {
	set := &setRequest{policy: c.policyIn(r.GetPolicy()), adopt: r.GetPolicy().GetAdopt()}
	if err := set.check(); err != nil {
		return nil, err
	}
	if err := c.copying.Acquire(ctx); err != nil {
		return nil, errs.As(err, errs.Deadline, "another change of policies is in progress")
	}
	defer c.copying.Release()
	defer c.scanSoon()
	err := c.store.Update(ctx, 0, set.put)
	if err == nil && set.isPattern() {
		err = c.updateCopies(ctx, set.covered(c.store.View()), set)
	}
	return &pb.SetPolicyReply{}, err
}

// setRequest is a call of SetPolicy. Its caller had the chance to preview what the policy deletes.
type setRequest struct {
	policy
	adopt  bool
	before []policy // the patterns before the call; set by put
}

func (s *setRequest) put(tx *consensus.Tx) error {
	op := "set the policy of " + s.name()
	if err := standby.CheckStore(tx.View, s.URL, s.Endpoint); err != nil {
		return err
	}
	old, exists := policies.Get(tx, s.key())
	s.before = patternsOf(tx.View)
	switch {
	case !exists && policies.Count(tx, "") >= maxPolicies:
		return errs.New(errs.TooLarge, op, "a cell has at most %d policies", maxPolicies).WithHint("remove some with `strake policy rm`")
	case !exists && s.isPattern() && len(s.before) >= maxPatterns:
		return errs.New(errs.TooLarge, op, "a cell has at most %d patterns", maxPatterns).WithHint("remove some with `strake policy rm`")
	case exists && old.isPattern() != s.isPattern() && !old.isOrphan(tx.View):
		return errs.New(errs.Conflict, op, "a volume and a run have this name, and the other has a policy").WithHint("cover the run with a pattern, such as '%s*'", s.name())
	case s.isPattern():
		histories.Put(tx, patternKey(s.key()), s.historyOfPattern(tx.View))
		policies.Put(tx, s.key(), s.withResultsOf(old))
		return nil
	}
	v, err := s.admittedVolume(tx.View)
	if err != nil {
		return err
	}
	p := s.policy
	p.Family = v.FamilyID()
	assign(tx, &v, p.withResultsOf(old), s.historyOf(tx.View, &v))
	return nil
}

// admittedVolume returns a new policy's volume, or an error if the volume cannot have the policy.
func (p policy) admittedVolume(view *state.View) (state.Volume, error) {
	v, err := view.Resolve(p.ref())
	switch {
	case err != nil:
	case v.IsData():
		err = v.NotInFileSystem("set a policy")
	case standby.IsReplica(view, &v):
		err = errs.New(errs.ReadOnly, "set the policy of "+p.name(), "it is a standby's replica").WithHint("use a pattern, which covers it once it is promoted")
	case v.FileSystem.Cache:
		err = errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "a cache has no snapshots")
	case v.IsIndex() && p.EvictAfter != 0:
		err = errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "a file system has no tags to evict")
	}
	return v, err
}

// covered returns the volumes that a pattern which has just been set governs.
func (s *setRequest) covered(view *state.View) (list []layout.VolumeID) {
	patterns := patternsOf(view)
	for v := range allVolumes(view, false) {
		if wantedFor(view, patterns, &v).From == s.name() {
			list = append(list, v.ID)
		}
	}
	return list
}

// RemovePolicy implements pb.ArchivesServer.
func (c *Controller) RemovePolicy(ctx context.Context, r *pb.RemovePolicyRequest) (*pb.RemovePolicyReply, error) {
	return &pb.RemovePolicyReply{}, c.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		p, err := findPolicy(tx.View, r.GetTenant(), r.GetVolume())
		v, volumeError := p.volume(tx.View)
		switch {
		case err != nil:
			return err
		case p.From != "":
			return errs.New(errs.Conflict, "", "it has this policy from the pattern %s", p.From).
				WithHint("run `strake policy rm '%s'`, or give the volume a policy of its own", p.From)
		case p.isPattern():
			policies.Delete(tx, p.key())
			histories.Delete(tx, patternKey(p.key()))
		case volumeError != nil:
			policies.Delete(tx, p.key())
		default:
			next := copyFromPatterns(patternsOf(tx.View), &v)
			assign(tx, &v, next.withResultsOf(p), historyOf(tx.View, &v, p).afterUnpreviewedChange(p, next))
		}
		return nil
	})
}

func findPolicy(view *state.View, tenant, volume string) (policy, error) {
	p, ok := policies.Get(view, policyKey(tenant, volume))
	if !ok || p.isOrphan(view) {
		return p, errNoPolicy()
	}
	return p, nil
}

func errNoPolicy() error {
	return errs.New(errs.NotFound, "", "the volume has no policy").WithHint("list the policies with `strake policy ls`")
}

// ListPolicies implements pb.ArchivesServer.
func (c *Controller) ListPolicies(ctx context.Context, r *pb.ListPoliciesRequest) (*pb.ListPoliciesReply, error) {
	view, err := c.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply := &pb.ListPoliciesReply{}
	if r.GetVolume() == "" {
		for p := range listed(view) {
			out := c.policyOut(p)
			out.KeptUpTo = uint64(storedHistory(view, p.historyKey()).KeptUpTo)
			reply.Policies = append(reply.Policies, out)
		}
		return reply, nil
	}
	p, err := findPolicy(view, r.GetTenant(), r.GetVolume())
	if err != nil {
		return nil, err
	}
	var h history // stays empty if the policy's volume is removed, since there are no snapshots to count
	if v, volumeError := p.volume(view); p.isPattern() {
		h = storedHistory(view, p.historyKey())
	} else if volumeError == nil {
		p, h = effectivePolicy(view, patternsOf(view), &v) // the copy may lag, and a job must not apply an old, shorter retention
	}
	if p.isNone() {
		return nil, errNoPolicy()
	}
	out := c.withHistory(view, p, h)
	for _, tag := range c.idleTags(view, p) {
		out.IdleTags = append(out.IdleTags, p.name()+"@"+tag)
	}
	return &pb.ListPoliciesReply{Policies: []*pb.Policy{out}}, nil
}

// withHistory is like policyOut, but adds the fields from the history that a job needs.
func (c *Controller) withHistory(view *state.View, p policy, h history) *pb.Policy {
	out := c.policyOut(p)
	out.HasHistory, out.KeptUpTo, out.SnapshotDue = true, uint64(h.KeptUpTo), h.isDue(p, c.rt.Now())
	out.WasPlain = !h.NewlyPlain && !storedHistory(view, p.patternHistoryKey()).NewlyPlain
	for _, id := range h.Snapshots {
		out.OwnSnapshots = append(out.OwnSnapshots, uint64(id))
	}
	return out
}
