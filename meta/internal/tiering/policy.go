package tiering

import (
	"cmp"
	"context"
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

// policies are keyed by TENANT/VOLUME.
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
	p.ArchivedUnix, p.Problem = 0, ""
	return p
}

func (p policy) check() error {
	endpoint, err := url.Parse(p.Endpoint)
	var why string
	switch {
	case max(len(p.URL), len(p.Endpoint), len(p.Region), len(p.Profile), len(p.Credentials)) > maxText:
		why = "a setting is too long"
	case p.Every == 0 && p.URL == "":
		why = "it has neither a schedule nor a store"
	case p.Every != 0 && p.Every < minPeriod || p.EvictAfter != 0 && p.EvictAfter < minPeriod:
		why = "a period is shorter than a second"
	case (p.Every == 0) != (p.Keep == 0) || p.Keep > maxKeep:
		why = "a schedule must keep 1 to 1000 snapshots, and keeping snapshots needs a schedule"
	case p.KeepArchives != 0 && (p.KeepArchives < p.Keep || p.Every == 0):
		why = "keeping archives needs a schedule, and at least as many archives as snapshots"
	case p.URL == "" && (p.Endpoint+p.Region+p.Profile+p.Credentials != "" || p.KeepArchives != 0 || p.EvictAfter != 0):
		why = "archiving and evicting need a store"
	case p.URL == "":
	case !strings.HasPrefix(p.URL, "s3://") || !strings.HasSuffix(p.URL, "/") || err != nil || endpoint.User != nil:
		why = "the store or its endpoint is malformed"
	case !path.IsAbs(p.Credentials):
		why = "a store needs the absolute path of a credentials file on the chunk servers"
	}
	if why == "" {
		return nil
	}
	return errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "%s", why).WithHint("see `strake policy set --help`")
}

func (c *Controller) policyIn(in *pb.Policy) policy {
	return policy{Tenant: cmp.Or(in.GetTenant(), layout.DefaultTenant), Volume: in.GetVolume(), Every: time.Duration(in.GetEveryNs()), Keep: in.GetKeep(),
		URL: in.GetUrl(), Endpoint: in.GetEndpoint(), Region: in.GetRegion(), Profile: in.GetProfile(), Credentials: in.GetCredentialsFile(),
		KeepArchives: in.GetKeepArchives(), EvictAfter: time.Duration(in.GetEvictAfterNs()), SetUnix: c.nowUnix()}
}

// SetPolicy implements pb.ArchivesServer.
func (c *Controller) SetPolicy(ctx context.Context, r *pb.SetPolicyRequest) (*pb.SetPolicyReply, error) {
	p := c.policyIn(r.GetPolicy())
	if err := p.check(); err != nil {
		return nil, err
	}
	err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		v, err := tx.Resolve(p.ref())
		if err != nil {
			return err
		}
		if v.IsData() {
			return v.NotInFileSystem("set a policy")
		}
		if v.FileSystem.Cache {
			return errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "a cache has no snapshots")
		}
		if v.IsIndex() && p.EvictAfter != 0 {
			return errs.New(errs.InvalidArgument, "set the policy of "+p.name(), "a file system has no tags to evict")
		}
		p.Family = v.FamilyID()
		old, exists := policies.Get(tx, p.key())
		if !exists && policies.Count(tx, "") >= maxPolicies {
			return errs.New(errs.TooLarge, "set the policy of "+p.name(), "a cell has at most %d policies", maxPolicies).WithHint("remove some with `strake policy rm`")
		}
		if old.URL == p.URL && old.Endpoint == p.Endpoint && old.Family == p.Family {
			p.ArchivedUnix = old.ArchivedUnix
		}
		policies.Put(tx, p.key(), p)
		return nil
	})
	return &pb.SetPolicyReply{}, err
}

// RemovePolicy implements pb.ArchivesServer.
func (c *Controller) RemovePolicy(ctx context.Context, r *pb.RemovePolicyRequest) (*pb.RemovePolicyReply, error) {
	return &pb.RemovePolicyReply{}, c.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		p, err := findPolicy(tx.View, r.GetTenant(), r.GetVolume())
		if err == nil {
			policies.Delete(tx, p.key())
		}
		return err
	})
}

func findPolicy(view *state.View, tenant, volume string) (policy, error) {
	p, ok := policies.Get(view, policyKey(tenant, volume))
	if !ok || p.isOrphan(view) {
		return p, errs.New(errs.NotFound, "", "the volume has no policy").WithHint("list the policies with `strake policy ls`")
	}
	return p, nil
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
	out := c.policyOut(p)
	for _, tag := range c.idleTags(view, p) {
		out.IdleTags = append(out.IdleTags, p.name()+"@"+tag)
	}
	return &pb.ListPoliciesReply{Policies: []*pb.Policy{out}}, err
}

func (c *Controller) policyOut(p policy) *pb.Policy {
	return &pb.Policy{Tenant: p.Tenant, Volume: p.Volume, EveryNs: int64(p.Every), Keep: p.Keep, Url: p.URL, Endpoint: p.Endpoint, Region: p.Region,
		Profile: p.Profile, CredentialsFile: p.Credentials, KeepArchives: p.KeepArchives, EvictAfterNs: int64(p.EvictAfter),
		ArchivedUnix: p.ArchivedUnix, Problem: c.problemOf(p)}
}

// Rename makes a volume's policy follow it to a new name, and returns what the user should know.
func Rename(tx *consensus.Tx, v *state.Volume, name string) (warnings []string) {
	p, ok := policies.Get(tx, policyKey(v.Tenant, v.Name))
	if _, other := p.volume(tx.View); !ok || other != nil {
		return nil
	}
	policies.Delete(tx, p.key())
	p.Volume, p.Family = name, v.FamilyID()
	policies.Put(tx, p.key(), p)
	if p.URL != "" && p.Every > 0 {
		warnings = append(warnings, "its next archive uploads all data under the new name; those under the old name stay until you remove them")
	}
	return warnings
}
