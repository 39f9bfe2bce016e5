package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

// OpenPolicy opens a policy's store with the credentials file and the key file that it names.
func OpenPolicy(p client.Policy) (*Store, error) {
	if p.CredentialsFile == "" { // the environment of a server is not meant for this
		return nil, errs.New(errs.InvalidArgument, "open "+p.URL, "the policy names no credentials file")
	}
	return openWithKey(p.URL, s3.Config{Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile, CredentialsFile: p.CredentialsFile}, p.KeyFile)
}

// ApplyPolicy archives a policy's snapshots and tags, or a pattern's checkpoints. It removes old snapshots
// and archives, and evicts idle tags. Chunk servers call it for the metadata leader, which takes the snapshots. It keeps no
// state, so any server can continue after any step. store is nil if the policy has none.
//
// It returns when the newest snapshot that is archived was taken, even after an error.
func ApplyPolicy(ctx context.Context, cell *client.Cell, p client.Policy, store *Store) (archived time.Time, err error) {
	if p.Checkpoints {
		return store.archiveCheckpoints(ctx, cell, p)
	}
	volume, err := cell.Volume(ctx, p.Volume)
	if err != nil {
		return archived, err
	}
	var snapshots []client.SnapshotInfo
	if p.Every > 0 {
		if snapshots, err = scheduledSnapshots(ctx, cell, p.Volume); err != nil {
			return archived, err
		}
	}
	snapshots = slices.DeleteFunc(snapshots, func(s client.SnapshotInfo) bool { return isRestored(s, volume, p.Every) })
	expired := max(len(snapshots)-p.Keep, 0)
	if store == nil {
		return archived, removeSnapshots(ctx, cell, snapshots[:expired])
	}
	stored, err := store.List(ctx, volume.Name)
	if err != nil {
		return archived, err
	}
	var failures []error
	for i, snapshot := range snapshots {
		err := store.archiveScheduled(ctx, cell, p, snapshot, stored, i < expired)
		if err == nil && i < expired {
			err = removeSnapshots(ctx, cell, snapshots[i:i+1])
		}
		switch errs.KindOf(err) {
		case errs.OK:
			archived = snapshot.CreatedAt
		case errs.NotFound, errs.Corrupt, errs.AlreadyExists, errs.Version: // the next snapshot may still succeed
			failures = append(failures, err)
		default:
			return archived, err
		}
	}
	if p.Tags {
		taken, err := store.archiveTags(ctx, cell, p, stored)
		failures = append(failures, err)
		if p.Every == 0 {
			archived = taken
		}
	}
	return archived, errors.Join(append(failures, store.prune(ctx, cell, p, volume, snapshots[expired:]), store.evictIdle(ctx, cell, p))...)
}

// archiveScheduled makes sure that a policy's snapshot has an archive. With recheck, it compares
// an existing one with the snapshot and repairs it.
//
// The snapshot's name may belong to another archive, such as that of an earlier volume in the
// same period. The new archive is then named SNAPSHOT.ID.
func (s *Store) archiveScheduled(ctx context.Context, cell *client.Cell, p client.Policy, snapshot client.SnapshotInfo, stored []Info, recheck bool) error {
	own := slices.IndexFunc(stored, func(a Info) bool { return a.origin.Cell == cell.ID() && a.origin.Snapshot == snapshot.ID })
	if own >= 0 && !recheck && s.canRead(stored[own]) {
		return nil
	}
	src, err := snapshotSource(ctx, cell, snapshot.Name)
	if err != nil {
		return err
	}
	taken := own >= 0 && stored[own].Name != src.name.String() ||
		slices.ContainsFunc(stored, func(a Info) bool { return a.Name == src.name.String() && a.State == StateUnreadable })
	if !taken {
		_, _, err = s.create(ctx, src, optionsOf(p))
	}
	if taken || errors.Is(err, errs.AlreadyExists) {
		src.name.Snapshot += idSuffix(snapshot.ID)
		_, _, err = s.create(ctx, src, optionsOf(p))
	}
	return errs.Wrap(err, "archive %s", snapshot.Name)
}

func optionsOf(p client.Policy) CreateOptions { return CreateOptions{Uncompressed: p.Uncompressed} }

// archiveTags archives the tags that are on flash and have their digest. It returns when the newest of those was taken.
func (s *Store) archiveTags(ctx context.Context, cell *client.Cell, p client.Policy, stored []Info) (archived time.Time, _ error) {
	var failures []error
	for after := uint64(0); ; {
		page, next, err := cell.Snapshots(ctx, p.Volume, after, 0, true)
		for _, tag := range page {
			if !tag.Ready || tag.Evicted != nil {
				continue
			}
			switch err := s.archiveScheduled(ctx, cell, p, tag, stored, false); {
			case err == nil:
				archived = tag.CreatedAt
			case errs.KindOf(err).Retryable():
				return archived, err
			case !errors.Is(err, errs.NotFound) || stillHas(ctx, cell, tag):
				failures = append(failures, err)
			}
		}
		after = next
		if err != nil || next == 0 {
			return archived, errors.Join(append(failures, err)...)
		}
	}
}

func stillHas(ctx context.Context, cell *client.Cell, tag client.SnapshotInfo) bool {
	_, err := cell.Snapshot(ctx, tag.Name)
	return !errors.Is(err, errs.NotFound)
}

func idSuffix(snapshot uint64) string { return "." + strconv.FormatUint(snapshot, 10) }

// snapshotName returns the name of the scheduled snapshot that an archive was made of.
func (a Info) snapshotName() string { return strings.TrimSuffix(a.Name, idSuffix(a.origin.Snapshot)) }

// scheduledArchives lists the archives that a volume's retention applies to, oldest first.
func (s *Store) scheduledArchives(ctx context.Context, cell *client.Cell, volume client.VolumeInfo) ([]Info, error) {
	list, err := s.List(ctx, volume.Name)
	return slices.DeleteFunc(archivesOf(list, cell.ID(), volume), func(a Info) bool { return !isScheduled(a.snapshotName(), a.Kind) }), err
}

// scheduledSnapshots lists the snapshots that are named like those of a policy, oldest first.
func scheduledSnapshots(ctx context.Context, cell *client.Cell, volume string) (list []client.SnapshotInfo, _ error) {
	for after := uint64(0); ; {
		page, next, err := cell.Snapshots(ctx, volume, after, 0, false)
		list = append(list, slices.DeleteFunc(page, func(s client.SnapshotInfo) bool { return !isScheduled(s.Name, s.Kind) })...)
		after = next
		if err != nil || next == 0 {
			return list, err
		}
	}
}

func isScheduled(name, kind string) bool {
	n, err := layout.ParseVolumeName(name)
	return err == nil && kind == format.KindSnapshot && layout.IsScheduledSnapshot(n.Snapshot)
}

// isRestored reports whether a snapshot came from an archive: it is not of the volume's current
// branch, and appeared after the period that it is named for.
func isRestored(s client.SnapshotInfo, volume client.VolumeInfo, every time.Duration) bool {
	_, name, _ := strings.Cut(s.Name, "@")
	return s.VolumeID != volume.ID && name <= layout.ScheduledSnapshot(s.CreatedAt.Add(-every))
}

// archivesOf leaves out the archives of other volumes that had the name, in this cell or another.
// A rollback changes a volume's ID, so it follows the IDs back from the newest archive.
func archivesOf(list []Info, cell string, volume client.VolumeInfo) (own []Info) {
	ids := map[uint64]bool{volume.ID: true}
	for _, id := range volume.FormerIDs {
		ids[id] = true
	}
	for _, a := range slices.Backward(list) {
		if o := a.origin; o.Cell == cell && (ids[o.Volume] || ids[o.Oldest]) {
			ids[o.Volume], ids[cmp.Or(o.Oldest, o.Volume)], own = true, true, append(own, a)
		}
	}
	slices.Reverse(own)
	return own
}

func removeSnapshots(ctx context.Context, cell *client.Cell, list []client.SnapshotInfo) error {
	for _, s := range list {
		if err := cell.RemoveSnapshot(ctx, s.Name); err != nil && !errors.Is(err, errs.NotFound) {
			return err
		}
	}
	return nil
}

// prune applies the retention to the archives of the volume's scheduled snapshots. It leaves those
// whose snapshots are kept, and those that an evicted tag needs.
func (s *Store) prune(ctx context.Context, cell *client.Cell, p client.Policy, volume client.VolumeInfo, kept []client.SnapshotInfo) error {
	if p.Every == 0 {
		return nil
	}
	list, err := s.scheduledArchives(ctx, cell, volume)
	if err != nil {
		return err
	}
	return s.removeExpired(ctx, cell, slices.DeleteFunc(expiredOf(list, p), func(old Info) bool {
		return slices.ContainsFunc(kept, func(s client.SnapshotInfo) bool { return s.Name == old.snapshotName() })
	}))
}

// evictIdle evicts the tags that the cell lists as idle, unless they are read meanwhile.
func (s *Store) evictIdle(ctx context.Context, cell *client.Cell, p client.Policy) error {
	var failures []error
	for _, name := range p.IdleTags {
		_, err := s.evict(ctx, cell, name, optionsOf(p), func() error {
			now, err := cell.Policy(ctx, p.Volume)
			if err == nil && !slices.Contains(now.IdleTags, name) {
				return errs.Busy
			}
			return err
		})
		if !errors.Is(err, errs.Busy) {
			failures = append(failures, errs.Wrap(err, "evict %s", name))
		}
	}
	return errors.Join(failures...)
}
