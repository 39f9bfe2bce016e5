package archive

import (
	"context"
	"errors"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/prefix"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

// OpenPolicy opens a policy's store with the credentials file and the key file that it names.
func OpenPolicy(p client.Policy) (*Store, error) {
	if p.CredentialsFile == "" { // never fall back to credentials in the server's environment
		return nil, errs.New(errs.InvalidArgument, "open "+p.URL, "the policy names no credentials file")
	}
	return openWithKey(p.URL, s3.Config{Endpoint: p.Endpoint, Region: p.Region, Profile: p.Profile, CredentialsFile: p.CredentialsFile}, p.KeyFile)
}

// ApplyPolicy archives a policy's snapshots and tags, or a pattern's checkpoints. It removes old snapshots
// and archives, and evicts idle tags. Chunk servers call it for the metadata leader, which takes the snapshots. It keeps no
// state, so any server can continue after any step. store is nil if the policy has none.
//
// It returns the creation time of the newest archived snapshot, even after an error.
func ApplyPolicy(ctx context.Context, cell *client.Cell, p client.Policy, store *Store) (archived time.Time, err error) {
	if p.Checkpoints {
		return store.archiveCheckpoints(ctx, cell, p)
	}
	volume, err := cell.Volume(ctx, p.Volume)
	if err != nil {
		return archived, err
	}
	snapshots, err := policySnapshots(ctx, cell, p, volume)
	if err != nil {
		return archived, err
	}
	if store == nil {
		return archived, removeSnapshots(ctx, cell, p, expiredSnapshots(p, snapshots, 0)...)
	}
	stored, err := store.listVolume(ctx, nameOf(volume))
	if onlyStages := p.Every == 0 && !p.Tags && p.EvictAfter == 0 && len(p.IdleTags) == 0; err != nil || onlyStages {
		return archived, errs.Wrap(err, "list archives")
	}
	err = store.reportLostManifest(ctx, cell, nameOf(volume), func() (err error) {
		archived, err = store.applyToVolume(ctx, cell, p, volume, snapshots, stored)
		if errs.KindOf(err).Retryable() {
			return err
		}
		return errors.Join(err, errs.Wrap(store.root().RecordTags(ctx, cell, nameOf(volume), highestID(stored, cell)), "record the tags"))
	})
	return archived, err
}

// applyToVolume implements ApplyPolicy for one volume, given the snapshots that policies have taken of it,
// and its archives.
func (s *Store) applyToVolume(ctx context.Context, cell *client.Cell, p client.Policy, volume client.VolumeInfo,
	snapshots []client.SnapshotInfo, stored []Info) (archived time.Time, _ error) {
	expired := expiredSnapshots(p, snapshots, 0)
	var failures []error
	for _, snapshot := range snapshots {
		isExpired := hasSnapshot(expired, snapshot.ID)
		err := s.archiveScheduled(ctx, cell, p, snapshot, stored, isExpired)
		if err == nil && isExpired {
			err = removeSnapshots(ctx, cell, p, snapshot)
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
		taken, err := s.archiveTags(ctx, cell, p, stored)
		failures = append(failures, err)
		if p.Every == 0 {
			archived = taken
		}
	}
	failures = append(failures, s.checkEvicted(ctx, cell, p, stored))
	kept := slices.DeleteFunc(snapshots, func(s client.SnapshotInfo) bool { return hasSnapshot(expired, s.ID) })
	return archived, errors.Join(append(failures, s.prune(ctx, cell, p, volume, kept), s.evictIdle(ctx, cell, p))...)
}

func nameOf(volume client.VolumeInfo) layout.VolumeName {
	n, _ := layout.ParseVolumeName(volume.Name) // the name comes from the cell, so it is valid
	return n
}

// archiveScheduled makes sure that a policy's snapshot has an archive. With recheck, it compares
// an existing one with the snapshot and repairs it.
func (s *Store) archiveScheduled(ctx context.Context, cell *client.Cell, p client.Policy, snapshot client.SnapshotInfo, stored []Info, recheck bool) error {
	own := slices.IndexFunc(stored, func(a Info) bool { return a.isOfSnapshot(cell, snapshot) })
	if own >= 0 && !recheck && s.canRead(stored[own]) {
		return nil
	}
	src, err := snapshotSource(ctx, cell, snapshot.Name)
	if err != nil {
		return err
	} else if src.manifest.Origin.Snapshot != snapshot.ID {
		return errs.New(errs.NotFound, "archive "+snapshot.Name, "another snapshot has taken its name")
	}
	src.madeBy(&p)
	_, _, err = s.createVersion(ctx, src, optionsOf(p))
	return errs.Wrap(err, "archive %s", snapshot.Name)
}

func (a Info) isOfSnapshot(cell *client.Cell, s client.SnapshotInfo) bool {
	return a.origin.Cell == cell.ID() && a.origin.Snapshot == s.ID
}

func optionsOf(p client.Policy) CreateOptions {
	return CreateOptions{Uncompressed: p.Uncompressed, Unencrypted: p.Unencrypted}
}

// archiveTags archives the tags that are on flash and have their digest. It returns the creation time of
// the newest of them.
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

// checkEvicted fails if the store has lost the only copy of a tag.
func (s *Store) checkEvicted(ctx context.Context, cell *client.Cell, p client.Policy, stored []Info) error {
	tags, err := prefix.Snapshots(ctx, cell, p.Volume, true)
	for _, tag := range tags {
		if tag.Evicted == nil || tag.Evicted.URL != s.URL() || slices.ContainsFunc(stored, func(a Info) bool { return a.Digest == tag.Evicted.Digest }) {
			continue
		}
		n, _ := layout.ParseVolumeName(tag.Name) // The name comes from the cell, so it is valid.
		if _, err := s.findEvicted(ctx, n, tag.Evicted.Digest); errors.Is(err, errNoArchive) && stillHas(ctx, cell, tag) {
			return errs.New(errs.Corrupt, "", "%s has lost the manifest of the evicted tag %s", s.URL(), tag.Name).
				WithHint("recover it from the bucket's versions or a replica; to accept the loss, remove the tag")
		}
	}
	return err
}

// removeSnapshots removes expired snapshots, as long as the policy is in force and their names have not
// been reused.
func removeSnapshots(ctx context.Context, cell *client.Cell, p client.Policy, list ...client.SnapshotInfo) error {
	for _, s := range list {
		if err := checkInForce(ctx, cell, p); err != nil {
			return unlessChanged(err)
		}
		now, err := cell.Snapshot(ctx, s.Name)
		if err == nil && now.ID == s.ID {
			err = cell.RemoveSnapshot(ctx, s.Name)
		}
		if err != nil && !errors.Is(err, errs.NotFound) {
			return err
		}
	}
	return nil
}

// prune applies the retention to the archives of the volume's scheduled snapshots.
func (s *Store) prune(ctx context.Context, cell *client.Cell, p client.Policy, volume client.VolumeInfo, kept []client.SnapshotInfo) error {
	if p.Every == 0 {
		return nil
	}
	list, err := s.listVolume(ctx, nameOf(volume))
	if err != nil {
		return errs.Wrap(err, "list archives")
	}
	return s.applyRetention(ctx, cell, p, expiredArchives(p, policyArchives(p, list, cell.ID(), volume), kept))
}

// evictIdle evicts the tags that the cell lists as idle, unless they are read meanwhile.
func (s *Store) evictIdle(ctx context.Context, cell *client.Cell, p client.Policy) error {
	var failures []error
	for _, name := range p.IdleTags {
		_, err := s.evict(ctx, cell, name, optionsOf(p), &p, func() error {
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
