package admin

import (
	"context"
	"encoding/hex"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// SnapshotInfo describes a snapshot or a tag.
type SnapshotInfo struct {
	ID        uint64    `json:"id"`
	Name      string    `json:"name"` // [tenant/]volume@snapshot
	Kind      string    `json:"kind"` // snapshot, tag, automatic
	Size      int64     `json:"size_bytes"`
	Seq       uint64    `json:"seq"`
	Epoch     uint64    `json:"epoch"`
	MapRoot   uint64    `json:"map_root"`
	CreatedAt time.Time `json:"created_at,omitzero"`
	// Ready reports that a tag's content digest has been computed.
	Ready bool `json:"ready,omitempty"`
	// Digest is a tag's content digest in hexadecimal. It never changes once it is set.
	Digest string `json:"digest,omitempty"`
	// DigestVersion is 2 for a digest over the data, and 1 for one over the blocks' CRC32C
	// checksums. Tags made by an older release, or during an upgrade from it, have version 1.
	DigestVersion int `json:"digest_version,omitempty"`
	// DigestV1 is the version 1 digest, which every tag has and older clients show. Tags
	// with different data can share it.
	DigestV1 string   `json:"digest_v1,omitempty"`
	Content  int64    `json:"content_bytes,omitempty"` // bytes in a tag's blocks that are not zero
	Holds    []string `json:"holds,omitempty"`         // holders that keep a tag from being removed
	// Evicted is set while a tag's data is in an archive and not on flash. EvictionEpoch is for EvictTag.
	Evicted       *Eviction `json:"evicted,omitempty"`
	EvictionEpoch uint64    `json:"-"`
	// VolumeID is the ID that its volume had when it was taken, or the ID of the restore that created it.
	VolumeID uint64 `json:"-"`

	// The remaining fields are set only by Client.Snapshot, and the last three by SnapshotsWithSpace.
	Clones []string `json:"clones,omitempty"` // volumes cloned from it
	Open   bool     `json:"open,omitempty"`   // a reader has it open
	// FreesBytes is the space that removing it frees at once, and CleanableBytes an estimate
	// of what cleaning frees afterwards. Both include parity.
	FreesBytes     uint64 `json:"frees_bytes"`
	CleanableBytes uint64 `json:"cleanable_bytes"`
	// Lost reports that it needs a segment that has lost more shards than parity covers.
	Lost bool `json:"lost,omitempty"`
}

func (c *Client) snapshotInfo(s *pb.Snapshot) SnapshotInfo {
	if s == nil {
		return SnapshotInfo{}
	}
	info := SnapshotInfo{ID: s.Id, VolumeID: s.Volume, Name: layout.VolumeName{Tenant: s.Tenant, Volume: s.VolumeName, Snapshot: s.Name}.In(c.session.Tenant),
		Kind: s.Kind, Size: int64(s.SizeBytes), Seq: s.Seq, Epoch: s.Epoch, MapRoot: s.RootNumber,
		Ready: len(s.Digest) > 0, Digest: hex.EncodeToString(s.Digest), Content: layout.BlockCount(s.Blocks).Bytes(),
		Holds: s.Holds, Clones: s.Clones, Open: s.Open, FreesBytes: s.FreesBytes, CleanableBytes: s.CleanableBytes, Lost: s.Lost}
	if info.Ready {
		info.DigestV1, info.DigestVersion = info.Digest, 1
	}
	if len(s.DigestV2) > 0 {
		info.Digest, info.DigestVersion, info.Content = hex.EncodeToString(s.DigestV2), 2, layout.BlockCount(s.BlocksV2).Bytes()
	}
	info.EvictionEpoch = s.EvictionEpoch
	if s.EvictedUrl != "" {
		info.Evicted = &Eviction{URL: s.EvictedUrl, Digest: hex.EncodeToString(s.EvictedDigest)}
	}
	if s.AtUnix != 0 {
		info.CreatedAt = time.Unix(int64(s.AtUnix), 0).UTC()
	}
	return info
}

// CreateSnapshots creates a snapshot for each name, such as "train@monday" for a snapshot
// "monday" of the volume or file system "train". It creates either all of them or none.
//
// A volume's snapshot has every write that was acknowledged before the call. If it has a later
// write, it also has all that preceded that one. If another client is writing the volume, the
// call asks it to flush, and fails with ErrLeaseHeld unless it does so within 5 s.
//
// Errors: ErrNotFound, ErrExists, ErrLeaseHeld.
func (c *Client) CreateSnapshots(ctx context.Context, names ...string) ([]SnapshotInfo, error) {
	return c.createSnapshots(ctx, false, names)
}

// CreateTags is like CreateSnapshots, but creates tags: snapshots that can be held, and
// opened by a content digest. Chunk servers compute the digest in the background by reading
// the tag's data once; see SnapshotInfo.Ready.
func (c *Client) CreateTags(ctx context.Context, names ...string) ([]SnapshotInfo, error) {
	return c.createSnapshots(ctx, true, names)
}

func (c *Client) createSnapshots(ctx context.Context, tag bool, names []string) ([]SnapshotInfo, error) {
	op := "create snapshot"
	if len(names) == 1 {
		op += " " + names[0]
	}
	request := &pb.CreateSnapshotsRequest{Command: c.session.NewCommand(), Tag: tag}
	var volumes []layout.VolumeName
	for _, name := range names {
		n, err := c.session.ParseSnapshot(op, name)
		if err != nil {
			return nil, err
		}
		request.Items = append(request.Items, &pb.CreateSnapshotsRequest_Item{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot})
		volumes = append(volumes, layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume})
	}
	var r *pb.CreateSnapshotsReply
	err := c.takeover.WhenRecovered(ctx, volumes, func() (err error) {
		r, err = session.DoWithin(ctx, c.session.Meta, session.BarrierTimeout+250*time.Millisecond, pb.MetaClient.CreateSnapshots, request)
		return err
	})
	if err != nil {
		return nil, errs.Wrap(err, "%s", op)
	}
	var list []SnapshotInfo
	for _, s := range r.GetSnapshots() {
		list = append(list, c.snapshotInfo(s))
	}
	return list, nil
}

// Snapshot describes a snapshot or a tag, including its clones and the space that removing
// it would free. Errors: ErrNotFound, ErrConflict (see client.Cell.OpenDigest).
func (c *Client) Snapshot(ctx context.Context, name string) (SnapshotInfo, error) {
	s, err := c.tags.LookUp(ctx, name)
	return c.snapshotInfo(s), err
}

// Snapshots returns one page of a volume's snapshots, oldest first. The page starts after
// the ID after (0 for the first page) and has up to most entries (0 means 1000, which is also
// the limit). Pass next as after to get the following page; it is 0 on the last one. If tags
// is set, only tags are returned, and any page may be short.
func (c *Client) Snapshots(ctx context.Context, volume string, after uint64, most int, tags bool) (list []SnapshotInfo, next uint64, err error) {
	return c.snapshots(ctx, volume, after, most, tags, false)
}

// SnapshotsWithSpace is like Snapshots, but also sets FreesBytes and CleanableBytes. To compute them, each
// page scans the volume's segments.
func (c *Client) SnapshotsWithSpace(ctx context.Context, volume string, after uint64, most int, tags bool) (list []SnapshotInfo, next uint64, err error) {
	return c.snapshots(ctx, volume, after, most, tags, true)
}

func (c *Client) snapshots(ctx context.Context, volume string, after uint64, most int, tags, space bool) (list []SnapshotInfo, next uint64, err error) {
	op := "list snapshots of " + volume
	n, err := c.session.ParseVolume(op, volume)
	if err != nil {
		return nil, 0, err
	}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.ListSnapshots, &pb.ListSnapshotsRequest{Tenant: n.Tenant, Volume: n.Volume, After: after, Most: uint32(max(most, 0)), Tags: tags, Space: space})
	for _, s := range r.GetSnapshots() {
		list = append(list, c.snapshotInfo(s))
	}
	if r.GetMore() {
		next = r.Last
	}
	return list, next, err
}

// RemoveSnapshot removes a snapshot or a tag. Space that only it uses is freed in the
// background. While clones or readers depend on it, it is hidden but keeps its space.
// Errors: ErrNotFound, ErrBusy (the tag is held; the message names a holder).
func (c *Client) RemoveSnapshot(ctx context.Context, name string) error {
	op := "remove snapshot " + name
	n, err := c.tags.Resolve(ctx, op, name)
	if err != nil {
		return err
	}
	request := &pb.RemoveSnapshotRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot}
	_, err = session.Call(ctx, c.session, op, pb.MetaClient.RemoveSnapshot, request)
	return err
}

// CloneVolume creates a writable volume from a snapshot without copying data. A caller who is not confined to a
// tenant must name the clone's tenant, unless the snapshot is in the default one. Errors: ErrNotFound, ErrExists,
// ErrInvalidArgument.
func (c *Client) CloneVolume(ctx context.Context, snapshot, name string) (VolumeInfo, error) {
	op := "clone " + snapshot + " to " + name
	n, err := c.tags.Resolve(ctx, op, snapshot)
	if err != nil {
		return VolumeInfo{}, err
	}
	to, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	if err := layout.CheckCopyName(c.session.Tenant, n.Tenant, name); err != nil {
		return VolumeInfo{}, errs.Wrap(err, "%s", op)
	}
	request := &pb.CloneVolumeRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, Snapshot: n.Snapshot, ToTenant: to.Tenant, ToName: to.Volume}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.CloneVolume, request)
	return volumeInfo(r.GetVolume()), err
}

// RollbackVolume resets a volume to one of its snapshots without copying data. The previous
// content is kept as an automatic snapshot, which is returned. If the volume has a writer,
// the call fails unless force is set, which fences the writer. Errors: ErrNotFound,
// ErrLeaseHeld (the message names the writer).
func (c *Client) RollbackVolume(ctx context.Context, snapshot string, force bool) (VolumeInfo, SnapshotInfo, error) {
	op := "roll back to " + snapshot
	n, err := c.tags.Resolve(ctx, op, snapshot)
	if err != nil {
		return VolumeInfo{}, SnapshotInfo{}, err
	}
	volume := layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume}
	request := &pb.RollbackVolumeRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, Snapshot: n.Snapshot}
	var r *pb.RollbackVolumeReply
	err = c.takeover.Rollback(ctx, op, volume, force, func() (err error) {
		r, err = session.Call(ctx, c.session, op, pb.MetaClient.RollbackVolume, request)
		return err
	})
	return volumeInfo(r.GetVolume()), c.snapshotInfo(r.GetKept()), err
}

// HoldTag keeps a tag from being removed until ReleaseTag is called with the same holder.
// The holder's name, by, follows the rules for volume names. Errors: ErrNotFound,
// ErrInvalidArgument.
func (c *Client) HoldTag(ctx context.Context, name, by string) (SnapshotInfo, error) {
	return c.holdTag(ctx, "hold tag "+name, name, by, false)
}

// ReleaseTag removes a hold that HoldTag placed. Errors are those of HoldTag.
func (c *Client) ReleaseTag(ctx context.Context, name, by string) (SnapshotInfo, error) {
	return c.holdTag(ctx, "release tag "+name, name, by, true)
}

func (c *Client) holdTag(ctx context.Context, op, name, by string, release bool) (SnapshotInfo, error) {
	n, err := c.tags.Resolve(ctx, op, name)
	if err != nil {
		return SnapshotInfo{}, err
	}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.HoldTag, &pb.HoldTagRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot, By: by, Release: release})
	return c.snapshotInfo(r.GetSnapshot()), err
}

// FlattenVolume starts making a clone independent of its origin. The volume's writer, or
// a chunk server if it has none, copies the shared data in the background.
// VolumeInfo.Inherited shows what remains, and Origin is empty when it is done. The
// clone's earlier snapshots keep the origin until they are removed. If stop is set,
// flattening stops and copied data stays. Errors: ErrNotFound.
func (c *Client) FlattenVolume(ctx context.Context, name string, stop bool) (VolumeInfo, error) {
	op := "flatten volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.FlattenVolume, &pb.FlattenVolumeRequest{Tenant: n.Tenant, Name: n.Volume, Stop: stop})
	return volumeInfo(r.GetVolume()), err
}
