package csi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/protobuf/types/known/timestamppb"

	"strake/client"
	"strake/internal/errs"
)

func (c *controller) CreateSnapshot(ctx context.Context, r *spec.CreateSnapshotRequest) (*spec.CreateSnapshotResponse, error) {
	if err := cmp.Or(required("name", r.Name), new(parameters).read(r.Parameters, "")); err != nil {
		return nil, err
	}
	source, unlock, err := c.locks.volume(ctx, r.SourceVolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if source.Snapshot != "" {
		return nil, invalid("%s is a snapshot already", source)
	}
	s := source.at(validName(r.Name))
	if info, err := c.cell.Snapshot(ctx, s.String()); !missing(err) {
		return &spec.CreateSnapshotResponse{Snapshot: snapshotOf(info)}, err
	}
	if _, err := c.records.live(ctx, source); err != nil {
		return nil, err
	}
	if err := c.checkNameUnused(ctx, s); err != nil {
		return nil, err
	}
	created, err := c.cell.CreateSnapshots(ctx, s.String())
	if err != nil {
		return nil, err
	}
	return &spec.CreateSnapshotResponse{Snapshot: snapshotOf(created[0])}, nil
}

// checkNameUnused looks for the name among the tenant's other volumes. The cell requires snapshot names to
// be unique only within a volume, but CSI requires that across volumes.
func (c *controller) checkNameUnused(ctx context.Context, s id) error {
	volumes, err := c.cell.Volumes(ctx, s.Tenant, false)
	for _, v := range volumes {
		if v.Snapshots == 0 {
			continue
		}
		if _, err := c.cell.Snapshot(ctx, v.Name+"@"+s.Snapshot); !missing(err) {
			return cmp.Or[error](err, errs.New(errs.AlreadyExists, "create snapshot "+s.String(), "volume %s has a snapshot of that name", v.Name))
		}
	}
	return err
}

func snapshotOf(s client.SnapshotInfo) *spec.Snapshot {
	volume, _, _ := strings.Cut(s.Name, "@")
	return &spec.Snapshot{SnapshotId: s.Name, SourceVolumeId: volume, SizeBytes: s.Size, CreationTime: timestamppb.New(s.CreatedAt), ReadyToUse: true}
}

func (c *controller) DeleteSnapshot(ctx context.Context, r *spec.DeleteSnapshotRequest) (*spec.DeleteSnapshotResponse, error) {
	s, unlock, err := c.locks.volume(ctx, r.SnapshotId)
	if err != nil {
		return &spec.DeleteSnapshotResponse{}, ignore(errs.NotFound, err)
	}
	defer unlock()
	if s.Snapshot == "" {
		return &spec.DeleteSnapshotResponse{}, nil
	}
	if err = ignore(errs.NotFound, c.cell.RemoveSnapshot(ctx, s.String())); err == nil {
		err = c.removeIfUnused(ctx, s.at(""))
	}
	return &spec.DeleteSnapshotResponse{}, ignore(errs.NotFound, err)
}

func (c *controller) GetSnapshot(ctx context.Context, r *spec.GetSnapshotRequest) (*spec.GetSnapshotResponse, error) {
	s, err := parseID(r.SnapshotId)
	if err != nil {
		return nil, err
	}
	if s.Snapshot == "" {
		return nil, errs.New(errs.NotFound, "", "there is no snapshot %s", s)
	}
	info, err := c.cell.Snapshot(ctx, s.String())
	return &spec.GetSnapshotResponse{Snapshot: snapshotOf(info)}, err
}

func (c *controller) ListSnapshots(ctx context.Context, r *spec.ListSnapshotsRequest) (*spec.ListSnapshotsResponse, error) {
	list, err := c.selectSnapshots(ctx, r)
	if ignore(errs.NotFound, err) != nil {
		return nil, err
	}
	slices.SortFunc(list, func(a, b *spec.Snapshot) int { return strings.Compare(a.SnapshotId, b.SnapshotId) })
	reply := &spec.ListSnapshotsResponse{}
	list, reply.NextToken, err = page(list, r, (*spec.Snapshot).GetSnapshotId)
	for _, s := range list {
		reply.Entries = append(reply.Entries, &spec.ListSnapshotsResponse_Entry{Snapshot: s})
	}
	return reply, err
}

// selectSnapshots returns the snapshots that a request names, or else those of all the driver's volumes.
func (c *controller) selectSnapshots(ctx context.Context, r *spec.ListSnapshotsRequest) (list []*spec.Snapshot, err error) {
	if r.SnapshotId != "" {
		one, err := c.GetSnapshot(ctx, &spec.GetSnapshotRequest{SnapshotId: r.SnapshotId})
		if err != nil || r.SourceVolumeId != "" && r.SourceVolumeId != one.Snapshot.SourceVolumeId {
			return nil, err
		}
		return []*spec.Snapshot{one.Snapshot}, nil
	}
	if r.SourceVolumeId != "" {
		v, err := parseID(r.SourceVolumeId)
		if err != nil {
			return nil, err
		}
		return c.snapshotsOf(ctx, v)
	}
	entries, err := c.records.all(ctx)
	for _, e := range entries {
		more, err := c.snapshotsOf(ctx, e.id)
		if ignore(errs.NotFound, err) != nil {
			return nil, err
		}
		list = append(list, more...)
	}
	return list, err
}

// snapshotsOf returns a volume's snapshots and tags, whoever took them, without the driver's own.
func (c *controller) snapshotsOf(ctx context.Context, v id) (list []*spec.Snapshot, err error) {
	for after, more := uint64(0), v.Snapshot == ""; more; more = after != 0 {
		var infos []client.SnapshotInfo
		if infos, after, err = c.cell.Snapshots(ctx, v.volume(), after, 0, false); err != nil {
			return nil, err
		}
		for _, info := range infos {
			if !strings.Contains(info.Name, "@"+ownPrefix) {
				list = append(list, snapshotOf(info))
			}
		}
	}
	return list, nil
}
