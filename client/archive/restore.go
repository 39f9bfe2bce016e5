package archive

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/transfer"
	"strake/client/checkpoint"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// pollInterval is the polling interval while waiting for another process.
	pollInterval = 200 * time.Millisecond
	// completeSuffix names the snapshot of a scratch volume that holds a whole image.
	completeSuffix = "@complete"
)

// RestoreOptions configure Restore. The zero value works.
type RestoreOptions struct {
	// As is the new name, [tenant/]volume[@snapshot] or a checkpoint's run. Default: the archive's.
	As string
	// K and M are the geometry. They default to the existing volume's geometry, or else the archived
	// volume's, or else the cell's default.
	K, M int
	// Tier is the tier of a new volume, as in client.VolumeOptions. An existing volume's own tier is used.
	Tier string
	// Class is the QoS class of the writes; "" is the default of a new volume.
	Class    string
	Progress Progress
	// SkipRemoved makes RestoreAll leave out the volumes that had been removed.
	SkipRemoved bool
	// Full copies all data, and shares none with the volume's other snapshots.
	Full bool
}

// Restore copies an archive into a cell. If the volume does not exist, it is created with the
// snapshot's content and the archived settings. If it does, it gains the snapshot and is otherwise unchanged. If it has a
// snapshot with the content of another archive, only the difference is copied, and the two share the other blocks. A checkpoint
// is saved under its run and step, at its original place in the run's order. A file system's archive needs a
// name that is new, or an empty file system. The result has the restored name.
//
// Errors: ErrExists (the snapshot), ErrNoSpace, and those of Verify.
func (s *Store) Restore(ctx context.Context, cell *client.Cell, name string, o RestoreOptions) (Result, error) {
	var result Result
	job, err := s.newRestorer(ctx, cell, name, o)
	if err == nil {
		result, err = job.restore(ctx)
	}
	return result, errs.Wrap(err, "restore %s", name)
}

func (s *Store) newRestorer(ctx context.Context, cell *client.Cell, name string, o RestoreOptions) (*restorer, error) {
	to, err := layout.ParseVolumeNameIn(cell.Tenant(), cmp.Or(o.As, name))
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "")
	}
	if err := checkOwnTenant(cell, to); err != nil {
		return nil, err
	}
	if n, err := layout.ParseVolumeNameIn(cell.Tenant(), name); err == nil {
		name = n.String() // as Create has named it
	}
	found, err := s.lookUp(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := layout.CheckCopyName(cell.Tenant(), found.name.Tenant, cmp.Or(o.As, name)); err != nil {
		return nil, err
	}
	if o.As == "" || to.Snapshot == "" {
		to.Snapshot = found.name.Snapshot
	}
	return s.restorerOf(found, cell, to, o), nil
}

func (s *Store) restorerOf(m match, cell *client.Cell, to layout.VolumeName, o RestoreOptions) *restorer {
	r := s.repo(m.name)
	return &restorer{repo: r, read: transfer.Strictly(r), manifest: m.Manifest, cell: cell, to: to, o: o, warning: m.warning, inOwnTenant: to.Tenant == m.name.Tenant}
}

// checkOwnTenant refuses a target that the caller may not write.
func checkOwnTenant(cell *client.Cell, to layout.VolumeName) error {
	if !isForeign(cell, to) {
		return nil
	}
	return errs.New(errs.NotFound, "", "tenant %s has no access to the volumes of tenant %s", cell.Tenant(), to.Tenant).
		WithHint("restore it into your own tenant with --as %s", to.Volume)
}

// isForeign reports whether the caller is confined to a tenant other than the name's.
func isForeign(cell *client.Cell, n layout.VolumeName) bool {
	return cell.Tenant() != "" && cell.Tenant() != n.Tenant
}

func (j *restorer) result() Result {
	return Result{Info: infoOf(j.to, repo.Record{Root: repo.Root{Snapshot: j.to.Snapshot}, Manifest: j.manifest}), Transferred: contentOf(j.manifest.Images)}
}

// withTenant lets the restore add the archive's own tenant to the cell.
func (j *restorer) withTenant(ctx context.Context) context.Context {
	if j.inOwnTenant {
		return pb.MayAddTenant(ctx)
	}
	return ctx
}

func (j *restorer) restore(ctx context.Context) (result Result, err error) {
	ctx = j.withTenant(ctx)
	m := j.manifest
	result = j.result()
	defer func() { result.Warning = cmp.Or(j.warning, result.Warning, j.droppedSettings()) }()
	if m.Checkpoint != nil {
		err := j.restoreCheckpoint(ctx, &result)
		return result, err
	}
	if m.FileSystem != nil {
		_, err := j.restoreFileSystem(ctx, false, &result)
		return result, err
	}
	if result.Existed, err = j.check(ctx); result.Existed || err != nil {
		result.Transferred = 0
		return result, err
	}
	_, absent := j.cell.Volume(ctx, headOf(j.to))
	if err = j.run(ctx); err == nil && errors.Is(absent, errs.NotFound) {
		j.restoreReservation(ctx)
	}
	if j.shares {
		result.Transferred = j.written
	}
	return result, err
}

// restorer fills a scratch volume, and has the cell adopt it. The scratch volume's name is derived from the
// job, so processes with the same job find each other's work. Its lease lets one of them write.
type restorer struct {
	inOwnTenant bool // the target is in the archive's tenant, which a new cell lacks

	repo     repo.Repo
	read     transfer.Fetch
	manifest *format.Manifest
	cell     *client.Cell
	to       layout.VolumeName
	o        RestoreOptions
	warning  string            // about the archive's name
	caller   checkpoint.Caller // orders the checkpoints of one RestoreAll
	place    checkpoint.Place  // of a checkpoint in its run; zero means the one in its manifest

	staging bool     // the target is an evicted tag
	shares  bool     // the scratch volume is a clone of a base
	written int64    // bytes written to that clone
	dropped []string // archived settings that the cell has refused
}

func scratchName(to layout.VolumeName, digest string, size int64) string {
	job := sha256.Sum256(fmt.Appendf(nil, "%s %s %d", to, digest, size))
	return layout.VolumeName{Tenant: to.Tenant, Volume: fmt.Sprintf("%s%.40s.%x", layout.ScratchPrefix, to.Volume, job[:6])}.String()
}

func (j *restorer) scratch() string { return j.scratchFor(j.shares) }

// scratchFor returns the scratch volume's name. A clone gets a different name, because a full restore would
// otherwise mistake it for its own unfinished work.
func (j *restorer) scratchFor(shares bool) string {
	job := j.manifest.Images[0].Digest.String()
	if shares {
		job += " on a base"
	}
	return scratchName(j.to, job, j.manifest.Images[0].Size)
}

// check reports whether the target has the archive's data, and fails if it may have other data.
func (j *restorer) check(ctx context.Context) (done bool, _ error) {
	target, err := j.cell.Snapshot(ctx, j.to.String())
	if errors.Is(err, errs.NotFound) && !j.staging {
		return false, nil
	} else if err != nil {
		return false, err
	}
	digest := j.manifest.Images[0].Digest.String()
	justStaged := j.staging // staged by another process, in which case the cell has just read the data
	j.staging = target.Evicted != nil && target.Evicted.Digest == digest
	if j.staging {
		return false, nil
	}
	// A recorded digest can prove that the data differs, but not that it is still readable.
	if target.Evicted == nil && (target.DigestVersion != 2 || target.Digest == digest && !justStaged) {
		if target.Digest, err = readDigest(ctx, j.cell, target.Name, CreateOptions{Class: j.o.Class, Progress: j.o.Progress}); err != nil {
			return false, err
		}
	}
	if target.Digest != digest || target.Size != j.manifest.Images[0].Size {
		return false, errs.New(errs.AlreadyExists, "", "%s exists, and has other data", j.to).WithHint("restore under another name with --as")
	}
	return true, nil
}

// readDigest computes the digest of a snapshot on flash.
func readDigest(ctx context.Context, cell *client.Cell, name string, o CreateOptions) (string, error) {
	images, err := (&source{cell: cell, snapshots: []string{name}}).images(ctx, repo.Repo{}, nil, nil, o)
	if err != nil {
		return "", &errs.Error{Kind: errs.KindOf(err), Message: "the cell has " + name + ", but cannot read it", Cause: err,
			Hint: "check `strake status`; if the data is lost, use `strake archive restore` with --as, or after you have removed the snapshot"}
	}
	return images[0].Digest.String(), nil
}

// errRetry indicates that another process is using the scratch volume.
var errRetry = errors.New("the scratch volume is in use")

// orRetry turns the errors that another process with the same job can cause into errRetry.
func orRetry(err error) error {
	switch errs.KindOf(err) {
	case errs.LeaseHeld, errs.Busy, errs.NotFound, errs.AlreadyExists:
		return errRetry
	}
	return err
}

func (j *restorer) run(ctx context.Context) error {
	err := j.attempt(ctx)
	for err == errRetry {
		var done bool
		if done, err = j.check(ctx); done || err != nil {
			break
		}
		watchScratch(ctx, j.cell, j.scratch(), j.manifest.Images[0].Content, j.o.Progress)
		if err = task.Real.Sleep(ctx, pollInterval); err == nil {
			err = j.attempt(ctx)
		}
	}
	switch errs.KindOf(err) {
	case errs.OK, errs.NoSpace, errs.Corrupt, errs.AlreadyExists, errs.InvalidArgument: // the next attempt would not get further
		for _, shares := range []bool{false, true} {
			if _, absent := j.cell.Volume(ctx, j.scratchFor(shares)); absent == nil {
				_ = j.cell.RemoveVolume(ctx, j.scratchFor(shares), true) // Another process may be using it.
			}
		}
	}
	return err
}

func (j *restorer) attempt(ctx context.Context) error {
	j.chooseScratch(ctx)
	complete, err := j.cell.Snapshot(ctx, j.scratch()+completeSuffix)
	if errors.Is(err, errs.NotFound) {
		complete, err = j.fill(ctx)
	}
	switch {
	case err != nil:
		return err
	case j.staging && complete.Kind == format.KindTag && !complete.Ready:
		return errRetry // the cell accepts only data whose digest it has computed itself
	}
	return orRetry(j.adopt(ctx, complete.ID))
}

// watchScratch estimates the progress of another process from its scratch volume.
func watchScratch(ctx context.Context, cell *client.Cell, scratch string, total int64, progress Progress) {
	if progress == nil {
		return
	}
	if v, err := cell.Volume(ctx, scratch); err == nil {
		progress("restoring", min(int64(v.StoredBytes)/int64(v.K+v.M)*int64(v.K), total), total)
	}
}

// createScratch creates the scratch volume, and reports whether it will become a new volume. If the scratch
// volume is a clone, createScratch only resizes it.
func (j *restorer) createScratch(ctx context.Context, size int64) (isNew bool, _ error) {
	if j.shares {
		return false, orRetry(transfer.Resize(ctx, j.cell, j.scratch(), size))
	}
	create := func(ctx context.Context, o client.VolumeOptions) error {
		o.Size, o.Overcommit = size, true
		_, err := j.cell.CreateVolume(ctx, j.scratch(), o)
		return err
	}
	head, err := j.cell.Volume(ctx, headOf(j.to))
	if err != nil {
		return true, j.createAsArchived(ctx, create)
	}
	o := client.VolumeOptions{K: j.o.K, M: j.o.M, Tier: head.Tier}
	if o.K == 0 {
		o.K, o.M, o.Class = head.K, head.M, head.Class
	}
	return false, create(ctx, o)
}

// fill creates or resumes the scratch volume, and returns the snapshot of the whole image.
func (j *restorer) fill(ctx context.Context) (complete client.SnapshotInfo, err error) {
	image := j.manifest.Images[0]
	isNew, err := j.createScratch(ctx, image.Size)
	if err != nil && !errors.Is(err, errs.AlreadyExists) {
		return complete, err
	}
	vol, err := j.cell.Open(ctx, j.scratch(), client.OpenOptions{Write: true, Class: j.o.Class})
	if err != nil {
		return complete, orRetry(err)
	}
	defer func() { err = transfer.CloseVolume(ctx, vol, err) }()
	// Another process may have finished between the last check and taking the lease.
	if done, err := j.check(ctx); done || err != nil {
		return complete, cmp.Or(err, errRetry)
	}
	if complete, err = j.cell.Snapshot(ctx, j.scratch()+completeSuffix); !errors.Is(err, errs.NotFound) {
		return complete, err
	}
	progress := (&meter{report: j.o.Progress, phase: "restoring", total: image.Content}).add
	if j.shares {
		err = j.update(ctx, vol, progress)
	} else {
		err = transfer.Download(ctx, j.repo, image, j.read, vol, progress)
	}
	if err != nil {
		return complete, err
	}
	if isNew {
		j.restoreLimit(ctx) // only now, because the limit would slow the download
	}
	takeSnapshot := j.cell.CreateSnapshots
	if j.staging || j.manifest.Kind == format.KindTag {
		takeSnapshot = j.cell.CreateTags
	}
	created, err := takeSnapshot(ctx, j.scratch()+completeSuffix)
	if err != nil {
		return complete, err
	}
	return created[0], nil
}

func headOf(n layout.VolumeName) string {
	return layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume}.String()
}
