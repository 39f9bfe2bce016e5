package archivejobs

import (
	"cmp"
	"math"
	"net/url"
	"path"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/retention"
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

	SetUnix      uint64 `cbor:"12,keyasint,omitempty"` // a tag's idle time starts no earlier than this
	ArchivedUnix uint64 `cbor:"13,keyasint,omitempty"` // when the newest archived snapshot was taken
	Problem      string `cbor:"14,keyasint,omitempty"` // the error of the last job

	Family layout.VolumeID `cbor:"15,keyasint,omitempty"` // the family of the volume that it was set for; 0 means any

	KeyFile      string        `cbor:"16,keyasint,omitempty" since:"10"` // a path on the chunk servers
	Uncompressed bool          `cbor:"17,keyasint,omitempty" since:"10"`
	KeepHourly   uint32        `cbor:"18,keyasint,omitempty" since:"10"`
	KeepDaily    uint32        `cbor:"19,keyasint,omitempty" since:"10"`
	KeepWeekly   uint32        `cbor:"20,keyasint,omitempty" since:"10"`
	KeepMonthly  uint32        `cbor:"21,keyasint,omitempty" since:"10"`
	Tags         bool          `cbor:"22,keyasint,omitempty" since:"10"`
	Checkpoints  bool          `cbor:"23,keyasint,omitempty" since:"10"`
	VerifyEvery  time.Duration `cbor:"24,keyasint,omitempty" since:"10"`
	VerifyPPM    uint32        `cbor:"25,keyasint,omitempty" since:"10"` // millionths of the data; 0 means all
	From         string        `cbor:"26,keyasint,omitempty" since:"10"` // the pattern that it is a copy of

	Wildcard bool `cbor:"29,keyasint,omitempty" since:"10"` // older servers would mistake a pattern for an orphan

	VerifiedUnix uint64 `cbor:"27,keyasint,omitempty" since:"10"`
	Damage       string `cbor:"28,keyasint,omitempty" since:"10"` // found by the last verification

	KeepYearly  uint32 `cbor:"30,keyasint,omitempty" since:"11"`
	Unencrypted bool   `cbor:"31,keyasint,omitempty" since:"11"`

	Partial bool `cbor:"32,keyasint,omitempty" since:"14"` // it leaves out tags or checkpoints on purpose
}

func policyKey(tenant, volume string) string {
	return cmp.Or(tenant, layout.DefaultTenant) + "/" + volume
}

func (p policy) key() string          { return policyKey(p.Tenant, p.Volume) }
func (p policy) ref() state.VolumeRef { return state.VolumeRef{Tenant: p.Tenant, Name: p.Volume} }
func (p policy) name() string         { return layout.VolumeName{Tenant: p.Tenant, Volume: p.Volume}.String() }

// volume returns the volume that the policy was set for, if the volume still has that name.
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

// withResultsOf returns the policy with the results of the policy that it replaces, if those results are still
// valid.
func (p policy) withResultsOf(old policy) policy {
	if !p.isNone() && old.URL == p.URL && old.Endpoint == p.Endpoint && old.Family == p.Family {
		p.ArchivedUnix, p.VerifiedUnix = old.ArchivedUnix, old.VerifiedUnix
	}
	return p
}

func (p policy) hasCalendar() bool {
	return p.KeepHourly|p.KeepDaily|p.KeepWeekly|p.KeepMonthly|p.KeepYearly != 0
}

// storeID identifies the policy's store. It is empty if it has none.
func (p policy) storeID() string { return p.URL + p.Endpoint }

// rule returns what the policy keeps of a volume.
func (p policy) rule() retention.Rule {
	if p.Every == 0 {
		return retention.Rule{Store: p.storeID()}
	}
	return retention.Rule{Store: p.storeID(), Snapshots: int(p.Keep), Archives: int(p.KeepArchives),
		Calendar: retention.Calendar{int(p.KeepHourly), int(p.KeepDaily), int(p.KeepWeekly), int(p.KeepMonthly), int(p.KeepYearly)}}
}

// archivesVolume reports whether the policy archives a volume's snapshots or tags.
func (p policy) archivesVolume() bool { return p.URL != "" && (p.Every > 0 || p.Tags) }

// writes reports whether the policy puts archives into a store, as opposed to only staging from it.
func (p policy) writes() bool { return p.URL != "" && (p.backsUp() || p.EvictAfter > 0) }

// isPlain reports whether the policy writes archives without a key.
func (p policy) isPlain() bool { return p.writes() && p.KeyFile == "" }

// backsUp reports whether the policy makes backups, as opposed to only evicting or staging.
func (p policy) backsUp() bool { return p.Every > 0 || p.Tags || p.Checkpoints }

// coverage returns what the policy backs up.
func (p policy) coverage() retention.Coverage {
	return retention.Coverage{Scheduled: p.Every > 0, Archived: p.URL != "", Tags: p.Tags, Checkpoints: p.Checkpoints}
}

// omission describes what a policy leaves out of its backups although nobody has chosen that, or returns "".
// Releases before 0.7.0 stored such policies by default.
func (p policy) omission() string {
	var left []string
	if !p.Tags {
		left = append(left, "tags and dataset versions")
	}
	if p.Wildcard && !p.Checkpoints {
		left = append(left, "checkpoints")
	}
	if len(left) == 0 || p.Partial || p.From != "" || p.Every == 0 || p.URL == "" {
		return ""
	}
	return "it archives no " + strings.Join(left, ", and no ") + "; set it again with `strake policy set`, which includes them unless you give --tags=false or --checkpoints=false"
}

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
	case max(p.KeepHourly, p.KeepDaily, p.KeepWeekly, p.KeepMonthly, p.KeepYearly) > maxKeep:
		why = "it can keep 0 to 1000 hours, days, weeks, months and years"
	case p.Unencrypted && p.KeyFile != "":
		why = "it cannot both have a key and be unencrypted"
	case p.VerifyPPM > 1e6 || p.VerifyPPM != 0 && p.VerifyEvery == 0:
		why = "a sample needs a schedule for verifying, and is at most 100%"
	case p.Checkpoints && !p.Wildcard && p.coversVolumes():
		why = "a run has no snapshots or tags; use a pattern to cover both volumes and runs"
	case p.URL == "" && (p.Endpoint+p.Region+p.Profile+p.Credentials+p.KeyFile != "" || p.KeepArchives != 0 || p.EvictAfter != 0 ||
		p.hasCalendar() || p.Tags || p.Checkpoints || p.VerifyEvery != 0 || p.Uncompressed || p.Unencrypted):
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
		KeepYearly: in.GetKeepYearly(), Unencrypted: in.GetUnencrypted(), Partial: in.GetPartial(),
		Tags: in.GetTags(), Checkpoints: in.GetCheckpoints(), VerifyEvery: time.Duration(in.GetVerifyEveryNs()),
		VerifyPPM: uint32(min(math.Ceil(math.Abs(in.GetVerifyPercent())*1e4), 2e6)), Wildcard: layout.IsPattern(policyKey(in.GetTenant(), in.GetVolume()))}
}

func (c *Controller) policyOut(p policy) *pb.Policy {
	return &pb.Policy{Tenant: p.Tenant, Volume: p.Volume, EveryNs: int64(p.Every), Keep: p.Keep, Url: p.URL, Endpoint: p.Endpoint, Region: p.Region,
		Profile: p.Profile, CredentialsFile: p.Credentials, KeepArchives: p.KeepArchives, EvictAfterNs: int64(p.EvictAfter),
		ArchivedUnix: p.ArchivedUnix, Problem: c.problemOf(p), KeyFile: p.KeyFile, Uncompressed: p.Uncompressed,
		KeepHourly: p.KeepHourly, KeepDaily: p.KeepDaily, KeepWeekly: p.KeepWeekly, KeepMonthly: p.KeepMonthly, Tags: p.Tags, Checkpoints: p.Checkpoints,
		VerifyEveryNs: int64(p.VerifyEvery), VerifyPercent: float64(p.VerifyPPM) / 1e4, From: p.From, VerifiedUnix: p.VerifiedUnix,
		KeepYearly: p.KeepYearly, Unencrypted: p.Unencrypted, Partial: p.Partial, Warning: c.warningOf(p)}
}
