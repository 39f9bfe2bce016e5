package tenancy

import (
	"bytes"
	"cmp"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// The rules in this file are those that admit other tenants' shared tags.

// sharedTags returns the tags that an owner shares with the caller, oldest first: those of one
// volume, or all if volume is empty.
func (c *call) sharedTags(owner, volume string) (list []state.Frozen) {
	of, _ := c.view.VolumeByName(owner, volume)
	for f, s := range liveShares(c.view, owner+"/") {
		if s.includes(c.tenant) && (volume == "" || f.Family == of.FamilyID()) {
			list = append(list, f)
		}
	}
	return list
}

// sharedTag finds another tenant's tag by name.
func (c *call) sharedTag(owner, volume, name string) (state.Frozen, error) {
	f, err := c.view.FindSnapshot(wire.RefIn(owner, volume, 0), name)
	if err != nil || !sharedWith(c.view, c.tenant, &f) {
		return state.Frozen{}, c.errForeign(owner)
	}
	return f, nil
}

func (c *call) listSnapshots(r *pb.ListSnapshotsRequest) error {
	if r.Tenant == c.tenant {
		return nil
	}
	tags := c.sharedTags(r.Tenant, r.Volume)
	if len(tags) == 0 {
		return c.errForeign(r.Tenant)
	}
	reply := &pb.ListSnapshotsReply{Last: r.After}
	for _, f := range tags {
		if uint64(f.ID) <= r.After {
			continue
		}
		reply.More = len(reply.Snapshots) == int(cmp.Or(r.Most, state.MaxPage))
		if reply.More {
			break
		}
		reply.Snapshots, reply.Last = append(reply.Snapshots, wire.SnapshotOut(c.view, &f)), uint64(f.ID)
	}
	c.answer = reply
	return nil
}

func (c *call) getSnapshot(r *pb.GetSnapshotRequest) error {
	switch {
	case r.Tenant == c.tenant:
		return nil
	case len(r.Digest) > 0:
		return c.sharedTagByDigest(r)
	}
	f, err := c.sharedTag(r.Tenant, r.Volume, r.Name)
	c.answer = &pb.GetSnapshotReply{Snapshot: wire.SnapshotOut(c.view, &f)}
	return err
}

// sharedTagByDigest finds a shared tag by its digest. The client must compare tags that have the same
// version 1 digest.
func (c *call) sharedTagByDigest(r *pb.GetSnapshotRequest) error {
	var found []*pb.Snapshot
	for _, f := range c.sharedTags(r.Tenant, r.Volume) {
		if bytes.Equal(f.Digest, r.Digest) || bytes.Equal(f.DigestV2, r.Digest) && found == nil {
			found = append(found, wire.SnapshotOut(c.view, &f))
		}
	}
	if found == nil {
		return c.errForeign(r.Tenant)
	}
	c.answer = &pb.GetSnapshotReply{Snapshot: found[0], Unproven: found[1:]}
	return nil
}

func (c *call) openSnapshot(r *pb.OpenSnapshotRequest) error {
	if r.Id != 0 {
		if !c.mayOpen(r.Id) {
			return errs.New(errs.NotFound, "", "there is no snapshot %d", r.Id).WithHint("`strake snapshot ls` lists them")
		}
		return nil
	}
	if r.Tenant == c.tenant {
		return nil
	}
	f, err := c.sharedTag(r.Tenant, r.Volume, r.Name)
	r.Id = uint64(f.ID)
	return err
}

func (c *call) mayOpen(snapshot uint64) bool {
	f, ok := c.view.SnapshotByID(layout.SnapshotID(snapshot))
	return ok && (c.owns(f.Volume) || sharedWith(c.view, c.tenant, &f))
}

func (c *call) readTag(id uint64) error {
	if !c.mayOpen(id) {
		return ErrNoTag(id)
	}
	return nil
}

// ErrNoTag is the error for the ID of a tag that does not exist, or that the caller may not read.
func ErrNoTag(id uint64) error {
	return errs.New(errs.NotFound, "", "there is no tag %d", id).WithHint("`strake tag ls` lists them")
}

func (c *call) cloneVolume(r *pb.CloneVolumeRequest) error {
	r.ToTenant = cmp.Or(r.ToTenant, c.tenant)
	if err := c.checkTarget(r.ToTenant); err != nil || r.Tenant == c.tenant {
		return err
	}
	f, err := c.sharedTag(r.Tenant, r.Volume, r.Snapshot)
	r.Origin = cmp.Or(r.Origin, uint64(f.ID))
	if r.Origin != uint64(f.ID) {
		return c.errForeign(r.Tenant)
	}
	return err
}

// stageTag lets a tenant stage any tag that it may read. The copy uses the owner's policy.
func (c *call) stageTag(r *pb.StagingRequest) error {
	if r.Tenant == c.tenant {
		return nil
	}
	_, err := c.sharedTag(r.Tenant, r.Volume, r.Name)
	return err
}
