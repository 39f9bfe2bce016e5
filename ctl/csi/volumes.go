package csi

import (
	"cmp"
	"context"
	"errors"

	spec "github.com/container-storage-interface/spec/lib/go/csi"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// createRequest is a CreateVolume request that has been checked.
type createRequest struct {
	parameters
	name     string
	id       id
	source   id // the zero value: an empty volume
	capacity *spec.CapacityRange
	size     int64
	shared   bool
}

// CreateVolume writes the record last. A volume without a record was left by an interrupted call.
func (c *controller) CreateVolume(ctx context.Context, r *spec.CreateVolumeRequest) (*spec.CreateVolumeResponse, error) {
	o, err := c.parseCreateRequest(ctx, r)
	if err != nil {
		return nil, err
	}
	unlock, err := c.locks.lock(ctx, o.id.volume())
	if err != nil {
		return nil, err
	}
	defer unlock()
	info, err := c.cell.Volume(ctx, o.id.volume())
	created := missing(err)
	if created {
		info, err = c.create(pb.MayAddTenant(ctx), o)
	}
	if err != nil {
		return nil, err
	}
	_, err = c.records.update(ctx, o.id, func(rec *record) error {
		if err := o.matches(*rec, info); err != nil || rec.Name != "" {
			return err
		}
		if o.shared && !created {
			if err := c.checkUnused(ctx, o); err != nil {
				return err
			}
		}
		rec.Name, rec.Source, rec.Service, rec.Overcommit = o.name, o.source.String(), o.service, o.volume.Overcommit
		return c.finishClone(ctx, o, &info)
	})
	if kind := errs.KindOf(err); created && (kind == errs.NoSpace || kind == errs.InvalidArgument) {
		// Kubernetes takes these errors to mean that nothing was created, so it would never delete the clone.
		err = errors.Join(err, c.remove(ctx, o.id), c.dropTemporaryOrigin(ctx, o))
	}
	volume := volumeOf(o.id, info)
	volume.ContentSource = r.VolumeContentSource
	volume.VolumeContext = o.forNodes()
	return &spec.CreateVolumeResponse{Volume: volume}, err
}

func (c *controller) parseCreateRequest(ctx context.Context, r *spec.CreateVolumeRequest) (o createRequest, err error) {
	a, err := combinedAccess(r.VolumeCapabilities)
	if err := cmp.Or(required("name", r.Name), err, o.read(r.Parameters, storageClassKeys), o.read(r.MutableParameters, attributesClassKeys)); err != nil {
		return o, err
	}
	o.name, o.capacity, o.shared = r.Name, r.CapacityRange, a.form == formShared
	o.id.Tenant, o.id.Volume = cmp.Or(o.tenant, c.tenants.of(r.Parameters[claimNamespaceKey]), layout.DefaultTenant), validName(o.namePrefix+r.Name)
	var least int64
	switch {
	case r.VolumeContentSource != nil:
		if o.source, err = sourceOf(r.VolumeContentSource, o.id.Tenant, c.tenants); err != nil {
			return o, err
		}
		least = layout.BlockSize // the source's size, if that is larger
	case a.readOnly:
		return o, invalid("a read-only volume without a data source would stay empty").WithHint("give the claim a snapshot as its dataSource")
	case a.form == formXFS:
		least = minXFSSize
	}
	if o.size, err = sizeWithin(r.CapacityRange, least); err != nil {
		return o, err
	}
	return o, cmp.Or(o.checkKind(), c.checkClass(ctx, o.Class))
}

func sourceOf(s *spec.VolumeContentSource, tenant string, tenants Tenants) (id, error) {
	source, err := parseID(cmp.Or(s.GetSnapshot().GetSnapshotId(), s.GetVolume().GetVolumeId()))
	switch {
	case err != nil:
	case s.GetSnapshot() != nil && source.Snapshot == "":
		err = errs.New(errs.NotFound, "", "there is no snapshot %s", source)
	case !tenants.mayClone(source.Tenant, tenant):
		err = invalid("the source belongs to tenant %s, and the new volume to tenant %s", source.Tenant, tenant).
			WithHint("use a StorageClass of the source's tenant; for a backup tool, give the controller --backup-tenant")
	}
	return source, err
}

// checkClass reports an unknown class as invalid: NotFound would refer to the volume.
func (c *controller) checkClass(ctx context.Context, class string) error {
	if class == "" {
		return nil
	}
	_, err := c.cell.Class(ctx, class)
	if missing(err) {
		return errs.As(err, errs.InvalidArgument, "parameter class")
	}
	return err
}

// origin returns the snapshot that the volume is a clone of, or "". A source volume gets a
// temporary one.
func (o createRequest) origin() string {
	if o.source.Volume != "" && o.source.Snapshot == "" {
		return o.source.at(clonePrefix + hashOf(o.id.String())).String()
	}
	return o.source.String()
}

func (c *controller) create(ctx context.Context, o createRequest) (info client.VolumeInfo, err error) {
	if o.shared {
		return c.createShared(ctx, o)
	}
	if o.origin() == "" {
		o.volume.Size, o.volume.Class = o.size, o.Class
		return c.cell.CreateVolume(ctx, o.id.volume(), o.volume)
	}
	if _, err := c.records.live(ctx, o.source); err != nil {
		return info, err
	}
	if err := recall(ctx, c.cell, o.source); err != nil {
		return info, err
	}
	if o.source.Snapshot == "" {
		if _, err := c.cell.CreateSnapshots(ctx, o.origin()); ignore(errs.AlreadyExists, err) != nil {
			return info, err
		}
	}
	origin, err := c.cell.Snapshot(ctx, o.origin())
	if err == nil {
		_, err = sizeWithin(o.capacity, origin.Size)
	}
	if err == nil {
		info, err = c.cell.CloneVolume(ctx, o.origin(), o.id.Tenant+"/"+o.id.Volume)
	}
	if err != nil {
		_ = c.dropTemporaryOrigin(ctx, o) // a remaining snapshot is reused by a retry, or deleted with the source
	}
	return info, err
}

// finishClone gives a clone the tier, the size and the reserved space that were requested.
func (c *controller) finishClone(ctx context.Context, o createRequest, info *client.VolumeInfo) (err error) {
	if !o.inTier(*info) {
		if _, err = c.cell.MoveVolume(ctx, o.id.volume(), client.MoveOptions{Tier: o.volume.Tier, Overcommit: o.volume.Overcommit}); err != nil {
			return err
		}
	}
	if info.Size < o.size {
		if *info, err = c.cell.ResizeVolumeWith(ctx, o.id.volume(), client.ResizeOptions{Size: o.size, Overcommit: o.volume.Overcommit}); err != nil {
			return err
		}
	}
	if o.volume.ReserveSpace {
		if _, err = c.cell.ReserveSpace(ctx, o.id.volume(), true); err != nil {
			return err
		}
	}
	return c.dropTemporaryOrigin(ctx, o)
}

// dropTemporaryOrigin removes the snapshot of a source volume. The cell keeps what the clone needs.
func (c *controller) dropTemporaryOrigin(ctx context.Context, o createRequest) error {
	if o.origin() == o.source.String() {
		return nil
	}
	return ignore(errs.NotFound, c.cell.RemoveSnapshot(ctx, o.origin()))
}

func (o createRequest) inTier(info client.VolumeInfo) bool {
	return o.volume.Tier == "" || o.volume.Tier == info.Tier
}

// matches checks that an existing volume is the one that was requested. Error: AlreadyExists.
func (o createRequest) matches(r record, info client.VolumeInfo) error {
	unfinished, empty := r.Name == "", o.origin() == ""
	var how string
	switch limit := o.capacity.GetLimitBytes(); {
	case r.Deleted:
		how = "as a deleted volume whose snapshots remain"
	case o.shared != info.FileSystem:
		how = "as another kind of volume"
	case unfinished && !o.shared && (empty != (info.Origin == "") || info.LiveBytes > info.Inherited || empty && info.Epoch > 0), !unfinished && r.Name != o.name:
		how = "and was not created for this claim"
	case !unfinished && r.Source != o.source.String():
		how = "with another source"
	case limit > 0 && info.Size > limit, info.Size < o.capacity.GetRequiredBytes() && (empty || !unfinished):
		how = "with a size of " + layout.SizeText(uint64(info.Size))
	case empty && o.volume.K != 0 && (o.volume.K != info.K || o.volume.M != info.M):
		how = "with another geometry"
	case !unfinished && !o.inTier(info):
		how = "in another tier"
	case !unfinished && r.Service != o.service:
		how = "with another class or reservation"
	default:
		return nil
	}
	return errs.New(errs.AlreadyExists, "create volume "+o.id.String(), "it exists %s", how)
}

// DeleteVolume does not remove a snapshot that an administrator has provisioned as a volume.
func (c *controller) DeleteVolume(ctx context.Context, r *spec.DeleteVolumeRequest) (*spec.DeleteVolumeResponse, error) {
	v, unlock, err := c.locks.volume(ctx, r.VolumeId)
	if err != nil {
		return &spec.DeleteVolumeResponse{}, ignore(errs.NotFound, err)
	}
	defer unlock()
	err = c.finishFencing(ctx, v)
	if err == nil {
		_, err = c.records.update(ctx, v, func(rec *record) error {
			if len(rec.Nodes) > 0 {
				return errs.New(errs.Busy, "delete volume "+v.String(), "it is published to %s", rec.Nodes[0])
			}
			*rec = record{Deleted: rec.Name != "" || rec.Adopted || rec.Deleted} // I9 in doc.go
			if !rec.Deleted && v.Snapshot == "" {
				c.log.Warn("keeping a volume that the driver has neither created nor published", "volume", v)
			}
			return nil
		})
	}
	if err == nil {
		err = c.removeIfUnused(ctx, v.at(""))
	}
	return &spec.DeleteVolumeResponse{}, ignore(errs.NotFound, err)
}

// removeIfUnused removes a deleted volume once it has no snapshots (I5 in doc.go).
func (c *controller) removeIfUnused(ctx context.Context, v id) error {
	if rec, err := c.records.stored(ctx, v); err != nil || !rec.Deleted {
		return err
	}
	if err := c.endSchedule(ctx, v); err != nil {
		return err
	}
	if snapshots, err := c.snapshotsOf(ctx, v); err != nil || len(snapshots) > 0 {
		return err
	}
	return c.remove(ctx, v)
}

// endSchedule removes a policy that would keep taking snapshots of a deleted volume. The
// snapshots and archives that it has made stay.
func (c *controller) endSchedule(ctx context.Context, v id) error {
	policy, err := c.cell.Policy(ctx, v.volume())
	if err == nil && policy.Every > 0 {
		err = c.cell.RemovePolicy(ctx, v.volume())
	}
	return ignore(errs.NotFound, err)
}

func (c *controller) ControllerExpandVolume(ctx context.Context, r *spec.ControllerExpandVolumeRequest) (*spec.ControllerExpandVolumeResponse, error) {
	if r.CapacityRange == nil {
		return nil, invalid("the request has no capacity range")
	}
	v, unlock, err := c.locks.volume(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	e, info, err := c.describe(ctx, r.VolumeId)
	if err := cmp.Or(err, checkWritable(v, false)); err != nil {
		return nil, err
	}
	size, err := sizeWithin(r.CapacityRange, info.Size)
	if err == nil && size > info.Size {
		_, err = c.cell.ResizeVolumeWith(ctx, v.volume(), client.ResizeOptions{Size: size, Overcommit: e.Overcommit})
	}
	// A raw device needs the node's step too: it waits until the kernel has the new size.
	return &spec.ControllerExpandVolumeResponse{CapacityBytes: size, NodeExpansionRequired: !info.FileSystem}, err
}
