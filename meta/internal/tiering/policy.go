package tiering

import (
	"cmp"
	"context"
	"math"
	"net/url"
	"path"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/internal/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/proto/pb"
)

// Limits of policies.
const (
	maxPolicies = 4096
	minPeriod   = time.Second // the resolution of a scheduled snapshot's name
	maxKeep     = 1000
	maxText     = 1024 // bytes of each setting, and of a problem
)

// policies are keyed by TENANT/VOLUME, where both may have wildcards.
const policies table.Table[policy] = "policies"

type policy struct {
	Tenant       string        `cbor:"1,keyasint"`
	Volume       string        `cbor:"2,keyasint"`
	Every        time.Duration `cbor:"3,keyasint,omitempty"`
	Keep         uint32        `cbor:"4,keyasint,omitempty"`
	URL          string        `cbor:"5,keyasint,omitempty"`
	Endpoint     string        `cbor:"6,keyasint,omitempty"`
	Region       string        `cbor:"7,keyasint,omitempty"`
	Profile      string        `cbor:"8,keyasint,omitempty"`
	Credentials  string        `cbor:"9,keyasint,omitempty"` // the path of a file on the chunk servers
	KeepArchives uint32        `cbor:"10,keyasint,omitempty"`
	EvictAfter   time.Duration `cbor:"11,keyasint,omitempty"`

	SetUnix      uint64 `cbor:"12,keyasint,omitempty"` // no tag counts as idle from before
	ArchivedUnix uint64 `cbor:"13,keyasint,omitempty"` // when the newest archived snapshot was taken
	Problem      string `cbor:"14,keyasint,omitempty"` // of the last job

	Family layout.VolumeID `cbor:"15,keyasint,omitempty"` // of the volume that it was set for; 0: any

	KeyFile      string        `cbor:"16,keyasint,omitempty" since:"10"` // a path on the chunk servers
	Uncompressed bool          `cbor:"17,keyasint,omitempty" since:"10"`
	KeepHourly   uint32        `cbor:"18,keyasint,omitempty" since:"10"`
	KeepDaily    uint32        `cbor:"19,keyasint,omitempty" since:"10"`
	KeepWeekly   uint32        `cbor:"20,keyasint,omitempty" since:"10"`
	KeepMonthly  uint32        `cbor:"21,keyasint,omitempty" since:"10"`
	Tags         bool          `cbor:"22,keyasint,omitempty" since:"10"`
	Checkpoints  bool          `cbor:"23,keyasint,omitempty" since:"10"`
	VerifyEvery  time.Duration `cbor:"24,keyasint,omitempty" since:"10"`
	VerifyPPM    uint32        `cbor:"25,keyasint,omitempty" since:"10"` // millionths of the data; 0: all
	From         string        `cbor:"26,keyasint,omitempty" since:"10"` // the pattern that it is a copy of

	Wildcard bool `cbor:"29,keyasint,omitempty" since:"10"` // older servers would take a pattern for an orphan

	VerifiedUnix uint64 `cbor:"27,keyasint,omitempty" since:"10"`
	Damage       string `cbor:"28,keyasint,omitempty" since:"10"` // that the last verification found
}

func policyKey(tenant, volume string) string {
	return cmp.Or(tenant, layout.DefaultTenant) + "/" + volume
}

func (p policy) key() string          { return policyKey(p.Tenant, p.Volume) }
func (p policy) ref() state.VolumeRef { return state.VolumeRef{Tenant: p.Tenant, Name: p.Volume} }
func (p policy) name() string         { return layout.VolumeName{Tenant: p.Tenant, Volume: p.Volume}.String() }

// volume returns the volume that the policy was set for, if that still has its name.
func (p policy) volume(view *state.View) (state.Volume, error) {
	v, err := view.Resolve(p.ref())
	switch {
	case err != nil:
		return v, errs.New(errs.NotFound, "", "its volume is removed; undelete it, or run `strake policy rm %s`", p.name())
	case p.Family != 0 && p.Family != v.FamilyID():
		return v, errs.New(errs.Conflict, "", "its volume was removed, and another has its name; run `strake policy set` for the new one, or `strake policy rm %s`", p.name())
	}
	return v, nil
}

// settings returns the policy without its results.
func (p policy) settings() policy {
	p.ArchivedUnix, p.Problem, p.VerifiedUnix, p.Damage = 0, "", 0, ""
	return p
}

// continuing returns the policy with the results of the one that it replaces, if they still hold.
func (p policy) continuing(old policy) policy {
	if old.URL == p.URL && old.Endpoint == p.Endpoint && old.Family == p.Family {
		p.ArchivedUnix, p.VerifiedUnix = old.ArchivedUnix, old.VerifiedUnix
	}
	return p
}

func (p policy) hasCalendar() bool { return p.KeepHourly|p.KeepDaily|p.KeepWeekly|p.KeepMonthly != 0 }

// isExtended reports whether a chunk server of an older release would miss a setting.
func (p policy) isExtended() bool {
	return p.KeyFile != "" || p.hasCalendar() || p.Tags || p.isPattern()
}

// backsUp reports whether the policy makes backups, as opposed to only evicting or staging.
func (p policy) backsUp() bool { return p.Every > 0 || p.Tags || p.Checkpoints }

func (p policy) check() error {
	endpoint, err := url.Parse(p.Endpoint)
	var why string
	switch {
	case max(len(p.URL), len(p.Endpoint), len(p.Region), len(p.Profile), len(p.Credentials), len(p.KeyFile)) > maxText:
		why = "a setting is too long"
	case p.Every == 0 && p.URL == "":
		why = "it has neither a schedule nor a store"
	case p.Every != 0 && p.Every < minPeriod || p.EvictAfter != 0 && p.EvictAfter < minPeriod || p.VerifyEvery != 0 && p.VerifyEvery < minPeriod:
		why = "a period is shorter than a second"
	case (p.Every == 0) != (p.Keep == 0) || p.Keep > maxKeep:
		why = "a schedule must keep 1 to 1000 snapshots, and keeping snapshots needs a schedule"
	case p.KeepArchives != 0 && p.KeepArchives < p.Keep || (p.KeepArchives != 0 || p.hasCalendar()) && p.Every == 0 && !p.Checkpoints:
		why = "keeping archives needs a schedule or checkpoints, and at least as many archives as snapshots"
	case max(p.KeepHourly, p.KeepDaily, p.KeepWeekly, p.KeepMonthly) > maxKeep:
		why = "it can keep 0 to 1000 hours, days, weeks and months"
	case p.VerifyPPM > 1e6 || p.VerifyPPM != 0 && p.VerifyEvery == 0:
		why = "a sample needs a schedule for verifying, and is at most 100%"
	case p.Checkpoints && !p.Wildcard && p.coversVolumes():
		why = "a run has no snapshots or tags; use a pattern to cover both volumes and runs"
	case p.URL == "" && (p.Endpoint+p.Region+p.Profile+p.Credentials+p.KeyFile != "" || p.KeepArchives != 0 || p.EvictAfter != 0 ||
		p.hasCalendar() || p.Tags || p.Checkpoints || p.VerifyEvery != 0 || p.Uncompressed):
		why = "archiving and evicting need a store"
	case p.URL == "":
	case !strings.HasPrefix(p.URL, "s3://") || !strings.HasSuffix(p.URL, "/") || err != nil || endpoint.User != nil:
		why = "the store or its endpoint is malformed"
	case !path.IsAbs(p.Credentials):
		why = "a store needs the absolute path of a credentials file on the chunk servers"
	case p.KeyFile != "" && !path.IsAbs(p.KeyFile):
		why = "the key must be the absolute path of a file on the chunk servers"
	}
	if _, err := layout.ParsePattern(p.key()); err != nil && p.isPattern() {
		why = err.Error()
	}
	if why == "" {
		return nil
	}
	return errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "%s", why).WithHint("see `strake policy set --help`")
}

func (c *Controller) policyIn(in *pb.Policy) policy {
	return policy{Tenant: cmp.Or(in.GetTenant(), layout.DefaultTenant), Volume: in.GetVolume(), Every: time.Duration(in.GetEveryNs()), Keep: in.GetKeep(),
		URL: in.GetUrl(), Endpoint: in.GetEndpoint(), Region: in.GetRegion(), Profile: in.GetProfile(), Credentials: in.GetCredentialsFile(),
		KeepArchives: in.GetKeepArchives(), EvictAfter: time.Duration(in.GetEvictAfterNs()), SetUnix: c.nowUnix(), KeyFile: in.GetKeyFile(), Uncompressed: in.GetUncompressed(),
		KeepHourly: in.GetKeepHourly(), KeepDaily: in.GetKeepDaily(), KeepWeekly: in.GetKeepWeekly(), KeepMonthly: in.GetKeepMonthly(),
		Tags: in.GetTags(), Checkpoints: in.GetCheckpoints(), VerifyEvery: time.Duration(in.GetVerifyEveryNs()),
		VerifyPPM: uint32(min(math.Ceil(math.Abs(in.GetVerifyPercent())*1e4), 2e6)), Wildcard: layout.IsPattern(policyKey(in.GetTenant(), in.GetVolume()))}
}

// SetPolicy implements pb.ArchivesServer.
func (c *Controller) SetPolicy(ctx context.Context, r *pb.SetPolicyRequest) (*pb.SetPolicyReply, error) {
	p := c.policyIn(r.GetPolicy())
	if err := p.check(); err != nil {
		return nil, err
	}
	defer c.scanSoon()
	err := c.store.Update(ctx, 0, func(tx *consensus.Tx) (err error) {
		op := "set the policy of " + p.name()
		old, exists := policies.Get(tx, p.key())
		switch {
		case !exists && policies.Count(tx, "") >= maxPolicies:
			return errs.New(errs.TooLarge, op, "a cell has at most %d policies", maxPolicies).WithHint("remove some with `strake policy rm`")
		case !exists && p.isPattern() && len(patternsOf(tx.View)) >= maxPatterns:
			return errs.New(errs.TooLarge, op, "a cell has at most %d patterns", maxPatterns).WithHint("remove some with `strake policy rm`")
		case exists && old.isPattern() != p.isPattern() && !old.isOrphan(tx.View):
			return errs.New(errs.Conflict, op, "a volume and a run have this name, and the other has a policy").WithHint("cover the run with a pattern, such as '%s*'", p.name())
		case !p.isPattern():
			p.Family, err = p.family(tx.View)
		}
		if err == nil {
			policies.Put(tx, p.key(), p.continuing(old))
		}
		return err
	})
	return &pb.SetPolicyReply{}, err
}

// family returns the family of a new policy's volume, if that can have the policy.
func (p policy) family(view *state.View) (layout.VolumeID, error) {
	v, err := view.Resolve(p.ref())
	switch {
	case err != nil:
	case v.IsData():
		err = v.NotInFileSystem("set a policy")
	case v.FileSystem.Cache:
		err = errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "a cache has no snapshots")
	case v.IsIndex() && p.EvictAfter != 0:
		err = errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "a file system has no tags to evict")
	}
	return v.FamilyID(), err
}

// RemovePolicy implements pb.ArchivesServer.
func (c *Controller) RemovePolicy(ctx context.Context, r *pb.RemovePolicyRequest) (*pb.RemovePolicyReply, error) {
	return &pb.RemovePolicyReply{}, c.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		p, err := findPolicy(tx.View, r.GetTenant(), r.GetVolume())
		if err == nil && p.From != "" {
			return errs.New(errs.Conflict, "", "it has this policy from the pattern %s", p.From).
				WithHint("run `strake policy rm '%s'`, or give the volume a policy of its own", p.From)
		} else if err == nil {
			policies.Delete(tx, p.key())
		}
		return err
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
			reply.Policies = append(reply.Policies, c.policyOut(p))
		}
		return reply, nil
	}
	p, err := findPolicy(view, r.GetTenant(), r.GetVolume())
	if v, missing := p.volume(view); p.From != "" && missing == nil { // the copy may lag, and a job must not apply a retention that has been raised
		want, covered := wantedFor(patternsOf(view), &v)
		if !covered {
			return nil, errNoPolicy()
		} else if want != p.settings() {
			p = want.continuing(p)
		}
	}
	out := c.policyOut(p)
	for _, tag := range c.idleTags(view, p) {
		out.IdleTags = append(out.IdleTags, p.name()+"@"+tag)
	}
	return &pb.ListPoliciesReply{Policies: []*pb.Policy{out}}, err
}

func (c *Controller) policyOut(p policy) *pb.Policy {
	return &pb.Policy{Tenant: p.Tenant, Volume: p.Volume, EveryNs: int64(p.Every), Keep: p.Keep, Url: p.URL, Endpoint: p.Endpoint, Region: p.Region,
		Profile: p.Profile, CredentialsFile: p.Credentials, KeepArchives: p.KeepArchives, EvictAfterNs: int64(p.EvictAfter),
		ArchivedUnix: p.ArchivedUnix, Problem: c.problemOf(p), KeyFile: p.KeyFile, Uncompressed: p.Uncompressed,
		KeepHourly: p.KeepHourly, KeepDaily: p.KeepDaily, KeepWeekly: p.KeepWeekly, KeepMonthly: p.KeepMonthly, Tags: p.Tags, Checkpoints: p.Checkpoints,
		VerifyEveryNs: int64(p.VerifyEvery), VerifyPercent: float64(p.VerifyPPM) / 1e4, From: p.From, VerifiedUnix: p.VerifiedUnix}
}

// Rename makes a volume's policy follow it to a new name, and returns what the user should know.
func Rename(tx *consensus.Tx, v *state.Volume, name string) (warnings []string) {
	p, ok := policies.Get(tx, policyKey(v.Tenant, v.Name))
	if _, other := p.volume(tx.View); !ok || other != nil || p.isPattern() {
		return nil
	}
	renamed := *v
	renamed.Name = name
	if want, covered := wantedFor(patternsOf(tx.View), &renamed); p.From != "" && (!covered || want.From != p.From) {
		warnings = append(warnings, "the policy "+p.From+" no longer covers it")
	}
	policies.Delete(tx, p.key())
	p.Volume, p.Family = name, v.FamilyID()
	policies.Put(tx, p.key(), p)
	if p.URL != "" && p.Every > 0 {
		warnings = append(warnings, "its next archive uploads all data under the new name; those under the old name stay until you remove them")
	}
	return warnings
}
