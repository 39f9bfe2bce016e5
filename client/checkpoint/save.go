package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"strake/client"
)

const (
	// groupSize is the most volumes that one call of CreateSnapshots takes.
	groupSize = 64
	// manifestVolumeBytes is the first size of a manifest volume. It counts towards the tenant's quota, so it grows only as needed.
	manifestVolumeBytes = 64 << 10
	blockBytes          = 4096
)

// Save is a checkpoint that is being written. If its process dies or calls Close before
// Commit, the save is dead: it is never listed, and the run's next save frees its space.
type Save struct {
	cell     *client.Cell
	name     string // the run's name, as the caller wrote it
	origin   origin
	place    Place
	manifest Manifest
	volume   *client.Volume // the manifest volume; its lease marks the save as in progress
}

// BeginOptions are the options of BeginWith. The zero value works.
type BeginOptions struct {
	By Caller
	// Peers are other values of Caller.Process whose saves count as the caller's own, such as the
	// coordinators of the job's earlier saves.
	Peers []string
	// Overwrite allows a step at or below one that other processes have saved. Set it too if the checkpoint
	// from which the job has resumed was not opened by this process.
	Overwrite bool
	// Place makes the save a copy, which takes its source's place in the run's order instead of becoming
	// the most recent. It implies Overwrite.
	Place Place
}

// Begin starts a save of a step of the run `[tenant/]run`, after freeing the run's dead
// saves. If the step already exists, Commit replaces it.
//
// Begin fails with ErrExists if another process has saved this step or a higher one, unless this
// process has opened a checkpoint of the run, or saves one of its own steps again. Other errors:
// ErrInvalidArgument, ErrBusy if the step is held, and those of client.Cell.Open.
func Begin(ctx context.Context, cell *client.Cell, name string, step int64) (*Save, error) {
	return BeginWith(ctx, cell, name, step, BeginOptions{})
}

// BeginAs is Begin on behalf of another process, or for a save that was called earlier.
func BeginAs(ctx context.Context, cell *client.Cell, name string, step int64, by Caller) (*Save, error) {
	return BeginWith(ctx, cell, name, step, BeginOptions{By: by})
}

// BeginWith is Begin with options.
func BeginWith(ctx context.Context, cell *client.Cell, name string, step int64, o BeginOptions) (*Save, error) {
	op := fmt.Sprintf("save checkpoint %s step %d", name, step)
	r, err := parseRun(op, cell.Tenant(), name)
	if err != nil {
		return nil, err
	}
	if err := checkStep(op, step); err != nil {
		return nil, err
	}
	saves, err := scanRun(ctx, cell, op, name)
	if err != nil {
		return nil, err
	}
	id := r.newID(step)
	if err := cmp.Or(checkNotHeld(saves, name, id), o.admit(cell, r, saves, step)); err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	// A dead save that cannot be freed yet must not block this one. The Prune after
	// Commit tries again and reports the error.
	dead := remover{cell: cell, run: name}
	dead.removeAll(ctx, slices.DeleteFunc(saves, func(s *storedSave) bool { return s.published }))

	if _, err := cell.CreateVolume(ctx, id, client.VolumeOptions{Size: manifestVolumeBytes, Class: Class, Overcommit: true}); err != nil {
		return nil, client.WrapError(err, "%s", op)
	}
	volume, err := cell.Open(ctx, id, client.OpenOptions{Write: true})
	if err != nil {
		_ = cell.RemoveVolume(ctx, id, true) // it is empty, so a failure wastes no space
		return nil, client.WrapError(err, "%s", op)
	}
	m := Manifest{Run: r.String(), Step: step, ID: id, Job: cmp.Or(o.By.Job, cell.Job())}
	return &Save{cell: cell, name: name, origin: o.By.origin(cell), place: o.Place, volume: volume, manifest: m}, nil
}

// ID identifies the save. The other ranks pass it to CreateRankVolume.
func (s *Save) ID() string { return s.manifest.ID }

// CreateRankVolume creates the volume for size bytes of a rank's data, in class
// checkpoint, and returns its name. The rank opens it, writes from offset 0 and closes
// it. A rank without data needs no volume. Errors: ErrInvalidArgument, ErrExists,
// ErrNoSpace.
func CreateRankVolume(ctx context.Context, cell *client.Cell, id string, rank int, size int64) (string, error) {
	op := fmt.Sprintf("create the checkpoint volume of rank %d", rank)
	if err := checkID(op, id); err != nil {
		return "", err
	}
	if rank < 0 || rank >= MaxRanks {
		return "", client.NewError(client.ErrInvalidArgument, op, "ranks are numbered from 0 to %d", MaxRanks-1)
	}
	size = (size + blockBytes - 1) / blockBytes * blockBytes
	info, err := cell.CreateVolume(ctx, rankVolume(id, rank), client.VolumeOptions{Size: size, Class: Class})
	return info.Name, client.WrapError(err, "%s", op)
}

// Commit publishes the checkpoint atomically. Call it after every rank has closed its
// volume without an error. rankBytes holds the number of bytes that each rank wrote.
// metadata is stored for the application, typically to say what is where.
// Errors: ErrInvalidArgument, ErrTooLarge, ErrNotFound (a rank has no volume),
// ErrLeaseLost (the save was presumed dead), ErrBusy (the step is held).
func (s *Save) Commit(ctx context.Context, rankBytes []int64, metadata []byte) (Info, error) {
	m, op, err := s.newManifest(rankBytes, metadata)
	if err != nil {
		return Info{}, err
	}
	if err = s.snapshotRanks(ctx, m.Ranks); err == nil {
		err = s.store(ctx, &m, metadata, false)
	}
	if err != nil {
		return Info{}, client.WrapError(err, "%s", op)
	}
	return m.Info(), nil
}

// newManifest checks the arguments of a commit, and names the operation for errors.
func (s *Save) newManifest(rankBytes []int64, metadata []byte) (m Manifest, op string, err error) {
	op = fmt.Sprintf("commit checkpoint %s step %d", s.manifest.Run, s.manifest.Step)
	if len(metadata) > MaxMetadataBytes {
		return m, op, client.NewError(client.ErrTooLarge, op, "%d bytes of metadata, at most %d are allowed", len(metadata), MaxMetadataBytes)
	}
	if len(rankBytes) == 0 || len(rankBytes) > MaxRanks || slices.Min(rankBytes) < 0 {
		return m, op, client.NewError(client.ErrInvalidArgument, op, "expected the sizes of 1 to %d ranks, none negative", MaxRanks)
	}
	m = s.manifest
	m.CreatedAt, m.MetadataBytes, m.Ranks = time.Now().UTC().Truncate(time.Second), int64(len(metadata)), make([]Rank, len(rankBytes))
	for i, n := range rankBytes {
		if n > 0 {
			m.Ranks[i] = Rank{Snapshot: rankVolume(m.ID, i) + dataSuffix, Bytes: n}
		}
	}
	return m, op, nil
}

// snapshotRanks makes the ranks' data immutable. The groups need not be atomic together,
// because nothing refers to them before the manifest is published.
func (s *Save) snapshotRanks(ctx context.Context, ranks []Rank) error {
	for group := range slices.Chunk(slices.DeleteFunc(slices.Clone(ranks), func(r Rank) bool { return r.Bytes == 0 }), groupSize) {
		var names []string
		for _, r := range group {
			names = append(names, r.Snapshot)
		}
		created, err := s.cell.CreateSnapshots(ctx, names...)
		for i := 0; i < len(created) && err == nil; i++ {
			err = checkSize(created[i], group[i].Bytes)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func checkSize(snapshot client.SnapshotInfo, want int64) error {
	if snapshot.Size < want {
		return client.NewError(client.ErrInvalidArgument, snapshot.Name, "it holds %d bytes, not %d", snapshot.Size, want)
	}
	return nil
}

// checkCommit refuses a commit that would replace a held step, or that leaves out a rank which has a volume.
func (s *Save) checkCommit(ctx context.Context, ranks int) error {
	saves, err := scanRun(ctx, s.cell, "list the run's saves", s.name)
	if err != nil {
		return err
	}
	if own := find(saves, func(other *storedSave) bool { return other.id == s.ID() }); own != nil {
		for _, name := range own.ranks {
			if rank, _ := strconv.Atoi(strings.TrimPrefix(name, s.ID()+".r")); rank >= ranks { // scan has matched the digits
				return client.NewError(client.ErrInvalidArgument, "", "rank %d has written data, but sizes are given for only %d ranks", rank, ranks)
			}
		}
	}
	return checkNotHeld(saves, s.name, s.ID())
}

// store writes the manifest, marks the save as published or buffered, and ends the lease.
func (s *Save) store(ctx context.Context, m *Manifest, metadata []byte, buffered bool) error {
	if err := s.checkCommit(ctx, len(m.Ranks)); err != nil {
		return err
	}
	encoded, err := m.encode()
	if err != nil {
		return err
	}
	if err := s.grow(ctx, int64(len(encoded)+len(metadata))); err != nil {
		return err
	}
	if _, err := s.volume.WriteAtContext(ctx, encoded, 0); err != nil {
		return err
	}
	if _, err := s.volume.WriteAtContext(ctx, metadata, int64(len(encoded))); err != nil {
		return err
	}
	if err := s.volume.Flush(ctx); err != nil {
		return err
	}
	snapshots := []string{m.ID + manifestSuffix, m.ID + s.origin.suffix()}
	if s.place != (Place{}) {
		snapshots = append(snapshots, m.ID+s.place.position().suffix())
	}
	if buffered {
		snapshots = append(snapshots, m.ID+bufferedSuffix)
	}
	if _, err = s.cell.CreateSnapshots(ctx, snapshots...); err == nil && !buffered {
		err = publish(ctx, s.cell, m)
	}
	if err != nil {
		return err
	}
	// A successful close proves that the lease was never lost. If it was lost, a Prune may have found the
	// save dead just before it was published, and may be removing it.
	err = s.volume.CloseContext(ctx)
	if errors.Is(err, client.ErrLeaseLost) || errors.Is(err, client.ErrStaleEpoch) {
		return errors.Join(err, Abandon(ctx, s.cell, m.ID), unpublish(ctx, s.cell, m.ID))
	}
	return err
}

// grow makes the manifest volume large enough for the given bytes.
func (s *Save) grow(ctx context.Context, bytes int64) error {
	if bytes <= s.volume.Size() {
		return nil
	}
	size := (bytes + blockBytes - 1) / blockBytes * blockBytes
	if _, err := s.cell.ResizeVolumeWith(ctx, s.ID(), client.ResizeOptions{Size: size, Overcommit: true}); err != nil {
		return err
	}
	return s.volume.Refresh(ctx)
}

// publish lists a save whose other snapshots exist. If its step turns out to be held, it aborts the save
// and returns errHeld.
func publish(ctx context.Context, cell *client.Cell, m *Manifest) error {
	if _, err := cell.CreateTags(ctx, m.ID+publishedSuffix); err != nil {
		return err
	}
	// This check must come after the tag is created; see the invariants in the package comment.
	saves, err := scanRun(ctx, cell, "list the run's saves", m.Run)
	if err != nil {
		return err
	}
	if err := checkNotHeld(saves, m.Run, m.ID); err != nil {
		return errors.Join(err, Abandon(ctx, cell, m.ID), unpublish(ctx, cell, m.ID))
	}
	return nil
}

// Close ends the save. It has no effect after Commit has succeeded.
func (s *Save) Close(ctx context.Context) error { return s.volume.CloseContext(ctx) }
