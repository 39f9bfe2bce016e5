package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/transfer"
	"strake/internal/errs"
	"strake/proto/pb"
)

// This file has the restores that build on a base: a snapshot of the target volume that has the content of another archive. Their
// scratch volume is a clone of the base, so the two share their blocks.

// base is a snapshot in the cell, and the archive that has its content.
type base struct {
	snapshot *pb.Snapshot
	image    transfer.Stored
	// distance is the time between the base's source snapshot and the wanted snapshot. gap is the number of
	// snapshots between them.
	distance time.Duration
	gap      uint64
}

// chooseScratch decides whether the restore builds on a base, and if so creates its scratch volume. It continues what an earlier
// attempt has begun. Without a base, or after any failure, the restore copies everything.
func (j *restorer) chooseScratch(ctx context.Context) {
	j.shares = false
	if j.staging || j.o.Full || j.o.K != 0 || j.hasScratch(ctx) {
		return
	}
	j.shares = true
	if !j.hasScratch(ctx) {
		j.shares = j.cloneBase(ctx)
	}
}

func (j *restorer) hasScratch(ctx context.Context) bool {
	_, err := j.cell.Volume(ctx, j.scratch())
	return err == nil
}

// cloneBase clones the nearest base. It reports whether that produced a scratch volume with the tier and
// the geometry of the target.
func (j *restorer) cloneBase(ctx context.Context) bool {
	head, err := j.cell.Volume(ctx, headOf(j.to))
	if err != nil || head.Lost != "" || head.Health == "lost" { // The restore is probably meant to replace what is lost.
		return false
	}
	bases := j.bases(ctx)
	if len(bases) == 0 {
		return false
	}
	nearest := slices.MinFunc(bases, func(a, b base) int { return cmp.Or(cmp.Compare(a.distance, b.distance), cmp.Compare(a.gap, b.gap)) })
	scratch, err := j.cell.CloneVolume(ctx, headOf(j.to)+"@"+nearest.snapshot.Name, j.scratch())
	if err != nil {
		return errors.Is(err, errs.AlreadyExists) // Another process has the same job.
	}
	fits := scratch.Tier == head.Tier && scratch.K == head.K && scratch.M == head.M
	if !fits {
		_ = j.cell.RemoveVolume(ctx, j.scratch(), true) // If this fails, the end of the restore retries it.
	}
	return fits
}

// bases returns the snapshots that the restore can build on.
func (j *restorer) bases(ctx context.Context) (list []base) {
	snapshots := j.targetSnapshots(ctx)
	if len(snapshots) == 0 {
		return nil
	}
	roots, _ := j.repo.Roots(ctx)
	records, _ := j.repo.Load(ctx, roots)
	for _, r := range records {
		m := r.Manifest
		if !isComplete(r) || m.Encrypted != nil || m.Checkpoint != nil || m.FileSystem != nil {
			continue
		}
		image := transfer.Stored{Repo: j.repo, Image: m.Images[0]}
		for _, s := range snapshots {
			isSource := m.Origin.Cell == j.cell.ID() && m.Origin.Snapshot == s.Id
			if isSource || bytes.Equal(image.Digest[:], s.DigestV2) || bytes.Equal(image.Digest[:], s.RestoredDigest) {
				wanted, has := j.manifest.Origin.Snapshot, m.Origin.Snapshot
				list = append(list, base{s, image, m.TakenAt.Sub(j.manifest.TakenAt).Abs(), max(wanted, has) - min(wanted, has)})
			}
		}
	}
	return list
}

// targetSnapshots returns the target volume's snapshots from which the scratch volume may be cloned.
func (j *restorer) targetSnapshots(ctx context.Context) (list []*pb.Snapshot) {
	request := &pb.ListSnapshotsRequest{Tenant: j.to.Tenant, Volume: j.to.Volume, Space: true} // Snapshots are marked lost only with Space.
	for {
		reply, _ := pb.NewMetaClient(j.cell.Internal().Leader()).ListSnapshots(ctx, request)
		for _, s := range reply.GetSnapshots() {
			if s.TakesRestores && s.EvictedUrl == "" && !s.Lost {
				list = append(list, s)
			}
		}
		if !reply.GetMore() {
			return list
		}
		request.After = reply.Last
	}
}

// update writes the difference to the scratch volume, whose lease the caller holds.
func (j *restorer) update(ctx context.Context, vol *client.Volume, progress func(bytes int64)) error {
	scratch, err := pb.NewMetaClient(j.cell.Internal().Leader()).GetVolume(ctx, &pb.GetVolumeRequest{Id: vol.Position().Volume})
	if err != nil {
		return err
	}
	u := &transfer.Update{To: transfer.Stored{Repo: j.repo, Image: j.manifest.Images[0]}, Volume: vol, Progress: progress}
	bases := j.bases(ctx)
	if i := slices.IndexFunc(bases, func(b base) bool { return b.snapshot.Id == scratch.GetVolume().GetOrigin() }); i >= 0 {
		u.Was = []transfer.Stored{bases[i].image}
		if wasInterrupted := vol.Position().Seq > bases[i].snapshot.Seq; wasInterrupted {
			u.Was = append(u.Was, u.To)
		}
	}
	j.written, err = u.Run(ctx)
	return err
}

// adopt gives the scratch volume's snapshot its name. The cell records the digest, so that later restores can build on it.
func (j *restorer) adopt(ctx context.Context, snapshot uint64) error {
	if !j.staging {
		request := &pb.AdoptSnapshotRequest{Tenant: j.to.Tenant, Snapshot: snapshot, Volume: j.to.Volume, Name: j.to.Snapshot, Digest: j.manifest.Images[0].Digest[:]}
		_, err := pb.NewArchivesClient(j.cell.Internal().Leader()).AdoptSnapshot(ctx, request)
		if !errors.Is(err, errs.Version) { // Version means that the cell cannot record a digest while a metadata server is unreachable.
			return err
		}
		if j.shares { // Only a full copy can be adopted without a digest.
			j.o.Full = true
			return errRetry
		}
	}
	return j.cell.AdoptSnapshot(ctx, snapshot, j.to.String(), j.staging)
}
