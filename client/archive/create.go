package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive/internal/crypt"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/prefix"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/settings"
	"strake/client/archive/internal/transfer"
	"strake/internal/errs"
	"strake/internal/layout"
)

const backgroundClass = "background"

// CreateOptions configure Create, CreateCheckpoint and Evict. The zero value works.
type CreateOptions struct {
	// Full uploads all data, and shares none with the volume's other archives. It replaces an
	// archive of the same name and data, which repairs it.
	Full bool
	// Class is the QoS class of the reads; "" is background.
	Class    string
	Progress Progress
	// SharedPrefix allows a cell's first archive in a store that already has another cell's archives.
	SharedPrefix bool
	// Uncompressed stores the blocks as they are. Releases before 0.3.0 can read such an archive, unless
	// it is encrypted or shares compressed data; Full prevents that.
	Uncompressed bool
	// Unencrypted allows an archive without a key in a store that has encrypted ones.
	Unencrypted bool
}

// source is what an archive is made of.
type source struct {
	cell      *client.Cell
	name      layout.VolumeName
	manifest  format.Manifest // without images
	snapshots []string        // by image; "" is an empty one
	digest    string          // a tag's digest, if the cell has computed it
	size      int64           // the size of that tag
	bytes     int64           // the amount of data, if known
	policy    *client.Policy  // the policy that requested the archive, or nil
	twin      *repo.Record    // an archive with the same data, or nil
}

// Create archives a tag or a snapshot, which may be a file system's snapshot. It uploads only the blocks
// that differ from the volume's newest archive. If the store has the same data under this name, it does
// nothing, unless objects of that archive are missing or known to be damaged: then it uploads them again.
//
// Errors: ErrExists (an archive of that name has different data), ErrNotFound, ErrConflict (the archive was
// removed meanwhile, or the store belongs to another cell), ErrUnauthenticated (the store needs a key), and
// those of package s3.
func (s *Store) Create(ctx context.Context, cell *client.Cell, name string, o CreateOptions) (Result, error) {
	src, err := snapshotSource(ctx, cell, name)
	if err != nil {
		return Result{}, errs.Wrap(err, "archive %s", name)
	}
	record, result, err := s.createVersion(ctx, src, o)
	if err == nil {
		s.recordVersions(ctx, src, record, &result)
	}
	return result, errs.Wrap(err, "archive %s", name)
}

func snapshotSource(ctx context.Context, cell *client.Cell, name string) (*source, error) {
	if _, err := parseName(name); err != nil {
		return nil, err
	}
	info, err := cell.Snapshot(ctx, name)
	if err != nil {
		return nil, err
	}
	src := &source{cell: cell, snapshots: []string{info.Name}, bytes: info.Content,
		manifest: format.Manifest{Kind: format.KindSnapshot, TakenAt: info.CreatedAt, Origin: originOf(cell, info)}}
	v, err := cell.Volume(ctx, strings.Split(info.Name, "@")[0])
	if err != nil && !errors.Is(err, errs.NotFound) { // The volume of a shared tag is not visible.
		return nil, err
	}
	if err == nil {
		if slices.Contains(prefix.IDsOf(v), info.VolumeID) { // another volume may have taken the name meanwhile
			src.manifest.Origin.Oldest, src.manifest.Origin.Family = slices.Min(append(v.FormerIDs, v.ID)), v.FamilyID
		}
		src.manifest.Setback, err = tagSetback(ctx, cell, v, info)
		if err != nil {
			return nil, err
		}
		if v.FileSystem {
			src.manifest.FileSystem = &format.FileSystem{Size: v.Size}
		}
	}
	if info.Kind == format.KindTag {
		src.manifest.Kind = format.KindTag
	}
	if info.DigestVersion == 2 {
		src.digest, src.size = info.Digest, info.Size
	}
	src.name, err = parseName(info.Name) // if the caller gave a digest, this is the tag's name
	src.manifest.SourceName = src.name.Snapshot
	return src, err
}

// madeBy records p as the policy that requested the archive, unless p is nil.
func (src *source) madeBy(p *client.Policy) {
	if p != nil {
		src.policy, src.manifest.Policy = p, policyName(cmp.Or(p.From, p.Volume))
	}
}

// policyName returns the canonical form of the name of a policy.
func policyName(name string) string {
	pattern, _ := layout.ParsePattern(name) // the cell has accepted it
	return pattern.String()
}

func originOf(cell *client.Cell, snapshot client.SnapshotInfo) format.Origin {
	return format.Origin{Cell: cell.ID(), Volume: snapshot.VolumeID, Snapshot: snapshot.ID}
}

func (s *Store) create(ctx context.Context, src *source, o CreateOptions) (repo.Record, Result, error) {
	r := s.repo(src.name)
	src.manifest.Manual = src.policy == nil
	existing, err := s.find(ctx, src.name)
	switch {
	case errors.Is(err, errNoArchive) || errors.Is(err, errUnfinished):
		if !o.SharedPrefix {
			if err := s.root().CheckOwner(ctx, src.cell.ID(), src.name); err != nil {
				return repo.Record{}, Result{}, err
			}
		}
		return s.upload(ctx, src, o)
	case err == nil:
		if keep, err := s.canKeep(ctx, src, existing, o); keep || err != nil {
			return existing, Result{Info: infoOf(src.name, existing), Existed: keep}, err
		}
		src.keepPlaceOf(existing.Manifest)
	case errors.Is(err, crypt.ErrNoKey) && len(s.keys) > 0: // if the key is simply the wrong one, baseFor refuses it
		locked := s.archiveOf(ctx, src)
		if locked == nil {
			return repo.Record{}, Result{}, err
		}
		src.keepPlaceOf(locked)
	case !o.Full || !errors.Is(err, errs.Corrupt):
		return repo.Record{}, Result{}, err
	}
	record, result, err := s.upload(ctx, src, o)
	if err != nil {
		return record, result, err
	}
	if err := removeReplaced(ctx, r, record); err != nil {
		result.Warning = "the archive that it replaces still uses space: " + err.Error()
	}
	return record, result, nil
}

// keepPlaceOf makes an archive that replaces another with the same data take its place in lists and for retention.
func (src *source) keepPlaceOf(old *format.Manifest) {
	m := &src.manifest
	m.TakenAt, m.Origin, m.Policy, m.Manual, m.ByPolicy = old.TakenAt, old.Origin, old.Policy, old.Manual, old.ByPolicy
	m.Setback = old.Setback
}

// removeReplaced removes the older archives of a record's name, except for holds.
func removeReplaced(ctx context.Context, r repo.Repo, by repo.Record) error {
	records, err := r.Named(ctx, by.Snapshot)
	for _, old := range records {
		if old.ID < by.ID && !old.Draft && !old.IsHold() && !errors.Is(old.Err, errs.Version) {
			err = cmp.Or(err, r.Remove(ctx, old.Root))
		}
	}
	_, _ = r.Sweep(ctx) // the next removal sweeps again
	return err
}

// upload creates an archive, whether or not its name exists.
func (s *Store) upload(ctx context.Context, src *source, o CreateOptions) (repo.Record, Result, error) {
	r := s.repo(src.name)
	plan := repo.Plan{Resume: true, Cell: src.cell.ID(), Uncompressed: o.Uncompressed}
	var err error
	if !o.Full {
		plan.Base, err = s.baseFor(ctx, src.name, o)
	}
	if src.twin != nil && src.twin.Manifest.Key() == s.keys.Current().ID() {
		plan.Base = src.twin
	}
	if err == nil {
		err = s.checkEncryption(ctx, src, o)
	}
	if err != nil {
		return repo.Record{}, Result{}, err
	}
	draft, err := r.Begin(ctx, src.name.Snapshot, plan)
	if err != nil {
		return repo.Record{}, Result{}, err
	}
	m := src.manifest
	if m.Images, err = src.images(ctx, r, draft, draft.Base, o); err != nil {
		if draft.Uploaded.Load() == 0 { // otherwise the next attempt resumes it
			_ = draft.Discard(ctx)
		}
		return repo.Record{}, Result{}, err
	}
	for i := range m.Images {
		m.Images[i].Key = s.keys.Current().ID()
	}
	m.Settings, err = settings.Record(ctx, src.cell, src.name, m.Checkpoint != nil, m.Policy)
	if err != nil {
		return repo.Record{}, Result{}, err
	}
	m.Name, m.CreatedAt = src.name.String(), time.Now().UTC().Truncate(time.Second)
	record, err := draft.Commit(ctx, &m)
	if errors.Is(err, repo.ErrAborted) {
		return s.yieldToWinner(ctx, src.name, draft, m.Images, err)
	} else if err != nil {
		return repo.Record{}, Result{}, err
	}
	_ = endAttempts(ctx, r, src.name.Snapshot) // the archive is complete, and a removal frees any leftovers
	result := Result{Info: infoOf(src.name, record), Transferred: draft.Uploaded.Load()}
	// The cell reports renames and removals to a policy's store, so a policy need only add its volume.
	if m.Checkpoint == nil && (src.policy == nil || !s.root().IsListed(ctx, src.cell.ID(), src.name, m.Origin.Volume)) {
		if err := s.root().UpdateList(ctx, src.cell, src.name.Tenant); err != nil {
			result.Warning = "the store was not told which volumes have been renamed or removed: " + err.Error()
		}
	}
	return record, result, nil
}

// canKeep reports whether the archive that has the source's name needs no repair. It fails if that archive
// has different data.
func (s *Store) canKeep(ctx context.Context, src *source, existing repo.Record, o CreateOptions) (bool, error) {
	info := infoOf(src.name, existing)
	same := src.digest == info.Digest && src.size == info.Size
	if src.digest == "" {
		images, err := src.images(ctx, s.repo(src.name), nil, existing.Manifest.Images, o)
		if err != nil {
			return false, err
		}
		same = sameData(images, existing.Manifest.Images)
	}
	if !same {
		return false, errs.New(errs.AlreadyExists, "", "%s has an archive of this name with other data, from %s", s.URL(), info.TakenAt.Format(time.DateTime)).
			WithHint("use another snapshot name or prefix, or remove it with `strake archive rm`")
	}
	if o.Full || len(s.keys) > 0 && info.Key == "" {
		return false, nil
	}
	return s.repo(src.name).IsWhole(ctx, existing.Manifest)
}

func sameData(a, b []format.Image) bool {
	return slices.EqualFunc(a, b, func(a, b format.Image) bool { return a.Digest == b.Digest && a.Size == b.Size })
}

// yieldToWinner cleans up after a draft that another process has aborted, and returns that process's
// archive if it has the same data.
func (s *Store) yieldToWinner(ctx context.Context, n layout.VolumeName, draft *repo.Draft, images []format.Image, aborted error) (repo.Record, Result, error) {
	if draft.Discard(ctx) == nil {
		_, _ = s.repo(n).Sweep(ctx) // the next removal sweeps again
	}
	winner, err := s.find(ctx, n)
	if err != nil || !sameData(images, winner.Manifest.Images) {
		return repo.Record{}, Result{}, aborted
	}
	return winner, Result{Info: infoOf(n, winner), Transferred: draft.Uploaded.Load(), Existed: true}, nil
}

// endAttempts aborts the other attempts to create an archive that is now complete.
func endAttempts(ctx context.Context, r repo.Repo, snapshot string) error {
	roots, err := r.Roots(ctx)
	roots = slices.DeleteFunc(roots, func(root repo.Root) bool { return !root.Draft || root.Snapshot != snapshot || root.IsHold() })
	for _, root := range roots {
		err = cmp.Or(err, r.Abort(ctx, root))
	}
	if err == nil && len(roots) > 0 {
		_, err = r.Sweep(ctx)
	}
	return err
}

// images reads the source and stores it in the draft. Without a draft it computes only the digests.
func (src *source) images(ctx context.Context, r repo.Repo, draft *repo.Draft, base []format.Image, o CreateOptions) ([]format.Image, error) {
	images, meter := make([]format.Image, len(src.snapshots)), &meter{report: o.Progress, phase: "archiving", total: src.bytes}
	builder := transfer.Builder{Repo: r, Draft: draft, Cell: src.cell.ID(), Progress: meter.add}
	if src.manifest.FileSystem != nil {
		return src.fileSystemImages(ctx, builder, meter, base, cmp.Or(o.Class, backgroundClass))
	}
	for i, name := range src.snapshots {
		if name == "" {
			continue
		}
		vol, err := src.cell.Open(ctx, name, client.OpenOptions{Class: cmp.Or(o.Class, backgroundClass)})
		if err != nil {
			return nil, err
		}
		b := builder
		b.Volume = vol
		if i < len(base) {
			b.Base = base[i]
		}
		images[i], err = b.Build(ctx, vol.Extents(ctx, 0, vol.Size()))
		if err = cmp.Or(err, vol.CloseContext(ctx)); err != nil {
			return nil, err
		}
	}
	if src.digest != "" && src.digest != images[0].Digest.String() {
		return nil, errs.New(errs.Corrupt, "", "the data has the digest %s, but the tag records %s", images[0].Digest, src.digest).
			WithHint("check the tag with `strake tag verify`, then archive it with --full")
	}
	return images, nil
}
