package admin

import (
	"context"
	"encoding/hex"
	"time"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/proto/pb"
)

// callArchives sends a request to the leader's Archives service.
func callArchives[Q, R any](ctx context.Context, c *Client, op string,
	method func(pb.ArchivesClient, context.Context, Q, ...grpc.CallOption) (R, error), request Q) (R, error) {
	reply, err := method(pb.NewArchivesClient(c.session.Conn.Leader()), ctx, request)
	return reply, errs.Wrap(err, "%s", op)
}

// Eviction says where the data of an evicted tag is.
type Eviction struct {
	URL    string `json:"url"`    // URL of the store
	Digest string `json:"digest"` // the version 2 digest of the archive
}

// EvictTag frees the data of a tag. The tag argument must come from Snapshot. EvictTag does not check that
// the archive exists, so applications should use archive.Store.Evict. Errors: ErrBusy, ErrConflict,
// ErrNotFound.
func (c *Client) EvictTag(ctx context.Context, tag SnapshotInfo, to Eviction) error {
	n, err := c.session.ParseSnapshot("evict tag", tag.Name)
	if err != nil {
		return err
	}
	digest, _ := hex.DecodeString(to.Digest) // the server checks it
	_, err = callArchives(ctx, c, "", pb.ArchivesClient.EvictTag, &pb.EvictTagRequest{Tenant: n.Tenant, Tag: tag.ID, Epoch: tag.EvictionEpoch, Url: to.URL, Digest: digest})
	return err
}

// CancelEviction makes sure that a tag is not evicted in the given eviction epoch, now or later. It is for
// package archive. Error: ErrBusy if the tag is already evicted.
func (c *Client) CancelEviction(ctx context.Context, tenant string, tag, epoch uint64) error {
	_, err := callArchives(ctx, c, "", pb.ArchivesClient.CancelEviction, &pb.CancelEvictionRequest{Tenant: tenant, Tag: tag, Epoch: epoch})
	return err
}

// AdoptSnapshot gives the snapshot of a restore's scratch volume its final name. If stage is set,
// that is the name of an evicted tag. It is for package archive. Errors: ErrExists, ErrNotFound,
// ErrBusy, ErrCorrupt.
func (c *Client) AdoptSnapshot(ctx context.Context, id uint64, name string, stage bool) error {
	n, err := c.session.ParseSnapshot("adopt snapshot", name)
	if err == nil {
		_, err = callArchives(ctx, c, "", pb.ArchivesClient.AdoptSnapshot, &pb.AdoptSnapshotRequest{Tenant: n.Tenant, Snapshot: id, Volume: n.Volume, Name: n.Snapshot, Stage: stage})
	}
	return err
}

// StagingStatus describes the progress of copying an evicted tag back into the cell.
type StagingStatus struct {
	Ready   bool   // the tag is on flash
	Queued  bool   // the cell is copying it, or will
	Problem string // why the last attempt failed
}

// RequestStaging asks the cell to copy an evicted tag back. If the result is neither ready nor
// queued, no policy names the tag's store. Applications use archive.Stage.
func (c *Client) RequestStaging(ctx context.Context, name string) (StagingStatus, error) {
	return c.staging(ctx, name, pb.ArchivesClient.RequestStaging)
}

// Staging returns the status of a request made with RequestStaging. If the cell has abandoned the request,
// Staging returns the error that ended it.
func (c *Client) Staging(ctx context.Context, name string) (StagingStatus, error) {
	return c.staging(ctx, name, pb.ArchivesClient.GetStaging)
}

func (c *Client) staging(ctx context.Context, name string,
	method func(pb.ArchivesClient, context.Context, *pb.StagingRequest, ...grpc.CallOption) (*pb.StagingReply, error)) (StagingStatus, error) {
	n, err := c.session.ParseSnapshot("stage", name)
	if err != nil {
		return StagingStatus{}, err
	}
	r, err := callArchives(ctx, c, "", method, &pb.StagingRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot})
	return StagingStatus{r.GetReady(), r.GetQueued(), r.GetProblem()}, err
}

// Policy describes the snapshots, archives and evictions that the cell performs automatically for a volume.
type Policy struct {
	Volume string        `json:"volume"`   // [tenant/]volume; with * or ?, or as TENANT/, a pattern for all volumes without a policy of their own
	Every  time.Duration `json:"every_ns"` // interval between snapshots; 0 means none
	Keep   int           `json:"keep"`     // number of snapshots to keep

	// URL is the store that each snapshot is archived to, s3://BUCKET/PREFIX/; empty means none.
	URL             string        `json:"url,omitempty"`
	Endpoint        string        `json:"endpoint,omitempty"`
	Region          string        `json:"region,omitempty"`
	Profile         string        `json:"profile,omitempty"`
	CredentialsFile string        `json:"credentials_file,omitempty"` // an absolute path on every chunk server
	KeepArchives    int           `json:"keep_archives,omitempty"`    // 0 means the same as Keep
	EvictAfter      time.Duration `json:"evict_after_ns,omitempty"`   // evict tags that were not opened for this long; 0 means never
	KeyFile         string        `json:"key_file,omitempty"`         // encrypts the archives; an absolute path on every chunk server
	Uncompressed    bool          `json:"uncompressed,omitempty"`
	// Unencrypted lets a policy without a KeyFile use a prefix that has encrypted archives.
	Unencrypted bool `json:"unencrypted,omitempty"`
	// These fields also keep the last archive of each of the given number of hours, days, weeks, months and
	// years. Only periods that have an archive count, and they are in UTC.
	KeepHourly  int `json:"keep_hourly,omitempty"`
	KeepDaily   int `json:"keep_daily,omitempty"`
	KeepWeekly  int `json:"keep_weekly,omitempty"`
	KeepMonthly int `json:"keep_monthly,omitempty"`
	KeepYearly  int `json:"keep_yearly,omitempty"`
	// Adopt is only for setting a policy. If it is set, the retention also applies to the snapshots and
	// archives that KeepsEarlier has protected.
	Adopt bool `json:"-"`
	// Tags archives each tag. Retention does not remove those archives.
	Tags bool `json:"tags,omitempty"`
	// Checkpoints archives each checkpoint of the runs that Volume matches. Without a retention, all those archives stay.
	Checkpoints bool `json:"checkpoints,omitempty"`
	// Partial says that Tags and Checkpoints are meant as they are. See WithDefaults.
	Partial       bool          `json:"partial,omitempty"`
	VerifyEvery   time.Duration `json:"verify_every_ns,omitempty"` // interval between verifications of its archives; 0 means never
	VerifyPercent float64       `json:"verify_percent,omitempty"`  // percentage of the data that each verification reads; 0 means all

	// The remaining fields are set by the cell.
	ArchivedAt time.Time `json:"archived_at,omitzero"` // when the newest archived snapshot was taken
	Problem    string    `json:"problem,omitempty"`    // why the last run failed
	IdleTags   []string  `json:"idle_tags,omitempty"`  // due for eviction; set only by Client.Policy
	From       string    `json:"from,omitempty"`       // the pattern that gives the volume this policy
	VerifiedAt time.Time `json:"verified_at,omitzero"`
	Warning    string    `json:"warning,omitempty"` // a problem that does not stop the policy from running
	// KeepsEarlier says that the retention spares the snapshots and archives from before the volume came
	// under this policy, or from before a restore of the metadata, because no administrator has reviewed
	// what the retention would delete.
	KeepsEarlier bool `json:"keeps_earlier,omitempty"`
	// History is set only by Client.Policy.
	History *PolicyHistory `json:"-"`
}

// WithDefaults returns the policy that SetPolicy stores. Unless it is Partial, a policy that archives on a schedule
// also archives tags and, if it is for a pattern, checkpoints.
func (p Policy) WithDefaults() Policy {
	if p.Every > 0 && p.URL != "" && !p.Partial {
		p.Tags, p.Checkpoints = true, p.Checkpoints || layout.IsPattern(p.Volume)
	}
	return p
}

// PolicyHistory is what the cell remembers of a policy and its volume. It is for package archive.
type PolicyHistory struct {
	Snapshots   []uint64 // the IDs of the volume's snapshots that policies have taken, in order
	KeptUpTo    uint64   // retention spares the snapshots up to this ID, and their archives
	SnapshotDue bool     // the current period has no snapshot yet
	WasPlain    bool     // the policy stored plaintext before its prefix had encrypted archives, and may continue
}

// SetPolicy creates or replaces a volume's policy. The new retention applies at once, and
// archive.PreviewPolicy reports what it deletes. Errors: ErrInvalidArgument, ErrNotFound, ErrTooLarge.
func (c *Client) SetPolicy(ctx context.Context, p Policy) error {
	_, err := sendPolicy(ctx, c, pb.NewArchivesClient(c.session.Conn.Leader()).SetPolicy, p)
	return err
}

func (c *Client) parsePolicyName(op, name string) (layout.VolumeName, error) {
	if !layout.IsPattern(name) {
		return c.session.ParseVolume(op, name)
	}
	p, err := layout.ParsePattern(name)
	return layout.VolumeName{Tenant: p.Tenant, Volume: p.Volume}, errs.As(err, errs.InvalidArgument, "%s", op)
}

func sendPolicy[R any](ctx context.Context, c *Client, call func(context.Context, *pb.SetPolicyRequest, ...grpc.CallOption) (*R, error), p Policy) (*R, error) {
	op := "set the policy of " + p.Volume
	n, err := c.parsePolicyName(op, p.Volume)
	if err != nil {
		return nil, err
	}
	p = p.WithDefaults()
	if p.Partial { // Until the cell is finalized, it cannot record the choice, and does not ask for one.
		status, err := c.Status(ctx)
		if err != nil {
			return nil, err
		}
		p.Partial = version.Level(status.FormatLevel) >= version.SafeDefaults
	}
	count := func(n int) uint32 { return uint32(min(uint64(n), 1<<32-1)) } // a negative count becomes too large to be accepted
	reply, err := call(ctx, &pb.SetPolicyRequest{Policy: &pb.Policy{Tenant: n.Tenant, Volume: n.Volume,
		EveryNs: int64(p.Every), Keep: count(p.Keep), Url: p.URL, Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile,
		CredentialsFile: p.CredentialsFile, KeepArchives: count(p.KeepArchives), EvictAfterNs: int64(p.EvictAfter), KeyFile: p.KeyFile, Uncompressed: p.Uncompressed,
		KeepHourly: count(p.KeepHourly), KeepDaily: count(p.KeepDaily), KeepWeekly: count(p.KeepWeekly), KeepMonthly: count(p.KeepMonthly),
		Tags: p.Tags, Checkpoints: p.Checkpoints, VerifyEveryNs: int64(p.VerifyEvery), VerifyPercent: p.VerifyPercent,
		KeepYearly: count(p.KeepYearly), Unencrypted: p.Unencrypted, Partial: p.Partial, Adopt: p.Adopt}})
	return reply, errs.Wrap(err, "%s", op)
}

// PolicyStore is what a chunk server has found in a policy's store.
type PolicyStore struct {
	Archives   int       // number of archives that the policy's retention applies to
	Expired    int       // number of those archives that the retention does not keep
	ArchivedAt time.Time // when the newest archive's snapshot was taken
	Err        error     // why the store could not be listed, or ErrConflict if it is another cell's

	History   *PolicyHistory // as it would be under the policy
	Loss      *PolicyLoss
	Encrypted bool // the store has encrypted archives; set only for a policy that may not store plaintext beside them
}

// PolicyLoss names what a policy would remove at once.
type PolicyLoss struct {
	Archives []string
}

// InspectPolicy validates a policy without setting it, and has the cell list its store, if it has
// one. Applications use archive.PreviewPolicy. Errors are those of SetPolicy.
func (c *Client) InspectPolicy(ctx context.Context, p Policy) (found PolicyStore, _ error) {
	const attemptTimeout = 12 * time.Second // longer than the leader's own timeout for the store
	r, err := sendPolicy(ctx, c, pb.NewArchivesClient(c.session.Conn.LeaderWithin(attemptTimeout)).GetPolicyStore, p)
	if f := r.GetFailure(); f != nil {
		found.Err = &errs.Error{Kind: errs.Kind(f.Kind), Message: f.Message, Hint: f.Hint}
	}
	found.Expired, found.History, found.Encrypted = int(r.GetExpired()), policyHistory(r.GetInspected()), r.GetEncrypted()
	if r.GetNamesExpired() {
		found.Loss = &PolicyLoss{Archives: r.ExpiredNames}
	}
	found.Archives = int(r.GetArchives())
	if found.Archives > 0 {
		found.ArchivedAt = time.Unix(int64(r.ArchivedUnix), 0).UTC()
	}
	return found, err
}

// RemovePolicy removes a volume's policy. Its snapshots and archives stay, even if the volume then falls
// under a pattern whose retention keeps fewer. Error: ErrNotFound.
func (c *Client) RemovePolicy(ctx context.Context, volume string) error {
	op := "remove the policy of " + volume
	n, err := c.parsePolicyName(op, volume)
	if err == nil {
		_, err = callArchives(ctx, c, op, pb.ArchivesClient.RemovePolicy, &pb.RemovePolicyRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume})
	}
	return err
}

// Policy describes a volume's policy. Error: ErrNotFound.
func (c *Client) Policy(ctx context.Context, volume string) (Policy, error) {
	op := "look up the policy of " + volume
	n, err := c.parsePolicyName(op, volume)
	if err != nil {
		return Policy{}, err
	}
	r, err := callArchives(ctx, c, op, pb.ArchivesClient.ListPolicies, &pb.ListPoliciesRequest{Tenant: n.Tenant, Volume: n.Volume})
	if err != nil {
		return Policy{}, err
	}
	return policyInfo(r.Policies[0]), nil
}

// Policies lists all policies in order of names.
func (c *Client) Policies(ctx context.Context) (list []Policy, _ error) {
	r, err := callArchives(ctx, c, "list policies", pb.ArchivesClient.ListPolicies, &pb.ListPoliciesRequest{})
	for _, p := range r.GetPolicies() {
		list = append(list, policyInfo(p))
	}
	return list, err
}

func policyInfo(p *pb.Policy) Policy {
	info := Policy{Volume: layout.VolumeName{Tenant: p.Tenant, Volume: p.Volume}.String(), Every: time.Duration(p.EveryNs), Keep: int(p.Keep),
		URL: p.Url, Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile, CredentialsFile: p.CredentialsFile,
		KeepArchives: int(p.KeepArchives), EvictAfter: time.Duration(p.EvictAfterNs), Problem: p.Problem, IdleTags: p.IdleTags, KeyFile: p.KeyFile, Uncompressed: p.Uncompressed,
		KeepHourly: int(p.KeepHourly), KeepDaily: int(p.KeepDaily), KeepWeekly: int(p.KeepWeekly), KeepMonthly: int(p.KeepMonthly),
		Tags: p.Tags, Checkpoints: p.Checkpoints, VerifyEvery: time.Duration(p.VerifyEveryNs), VerifyPercent: p.VerifyPercent,
		From: p.From, VerifiedAt: unixTime(int64(p.VerifiedUnix)), KeepYearly: int(p.KeepYearly), Unencrypted: p.Unencrypted,
		Partial: p.Partial, Warning: p.Warning, KeepsEarlier: p.KeptUpTo != 0, History: policyHistory(p)}
	if p.ArchivedUnix != 0 {
		info.ArchivedAt = time.Unix(int64(p.ArchivedUnix), 0).UTC()
	}
	return info
}

func policyHistory(p *pb.Policy) *PolicyHistory {
	if !p.GetHasHistory() {
		return nil
	}
	return &PolicyHistory{Snapshots: p.OwnSnapshots, KeptUpTo: p.KeptUpTo, SnapshotDue: p.SnapshotDue, WasPlain: p.WasPlain}
}

// ReportArchiveRemoval has the cell record an event and an audit entry for an archive that has been
// removed. A caller who is confined to a tenant may report only that tenant's archives.
func (c *Client) ReportArchiveRemoval(ctx context.Context, name, reason string) error {
	op := "report the removal of archive " + name
	n, err := c.session.ParseSnapshot(op, name)
	if err != nil {
		return err
	}
	_, err = c.witness().RemoveArchive(ctx, &pb.RemovalReport{Tenant: n.Tenant, Volume: n.Volume, Archive: n.Snapshot, Reason: reason})
	return errs.Wrap(err, "%s", op)
}
