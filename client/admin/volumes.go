package admin

import (
	"context"
	"fmt"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// VolumeOptions describe a new volume.
type VolumeOptions struct {
	// Size in bytes: a positive multiple of 4096, at most what the cell holds unless
	// Overcommit is set.
	Size int64
	// K and M are the data and parity shards of its segments: 1 <= K <= 16,
	// 1 <= M <= 4, K+M at most the cell's servers. If both are 0, the volume gets the widest of 4+2, 2+2,
	// 2+1 and 1+1 that fits the cell and, if it has several hosts, survives the loss of one.
	K, M int
	// Class is the default QoS class by name; "" is training.
	Class string
	// Overcommit allows a size beyond the cell's capacity. Volumes are thin: writes
	// fail with ErrNoSpace once the cell is full.
	Overcommit bool
	// Tier is "hot" or "warm"; "" is hot.
	Tier string
	// ReserveSpace guarantees the space for its whole size, as Client.ReserveSpace does.
	ReserveSpace bool `json:"reserve_space"`
}

// VolumeInfo describes a volume.
type VolumeInfo struct {
	ID            uint64    `json:"id"`
	Name          string    `json:"name"` // [tenant/]volume
	Size          int64     `json:"size_bytes"`
	K             int       `json:"k"`
	M             int       `json:"m"`
	Class         string    `json:"class"`
	State         string    `json:"state"` // idle, lost (idle, with lost segments), open, recovering, undecided, removed
	Holder        string    `json:"holder,omitempty"`
	Epoch         uint64    `json:"epoch"`
	Segments      uint64    `json:"segments"`
	Unsealed      uint64    `json:"segments_unsealed"`
	StoredBytes   uint64    `json:"stored_bytes"`   // in sealed segments, parity included
	ReservedBytes uint64    `json:"reserved_bytes"` // reserved for unsealed segments
	MapRoot       uint64    `json:"map_root"`
	Undecided     string    `json:"undecided,omitempty"` // the servers and shards that block its recovery, and why
	Blocked       string    `json:"blocked,omitempty"`   // how long acknowledgements have been blocked, by which server and why; set only by Client.Volume
	Lost          string    `json:"lost,omitempty"`      // how many segments that it needs have lost more shards than parity covers
	LostHint      string    `json:"lost_hint,omitempty"` // what to do about them
	Losses        []Loss    `json:"accepted_losses,omitempty"`
	RemovedAt     time.Time `json:"removed_at,omitzero"`
	Snapshots     uint64    `json:"snapshots"`       // including tags and automatic snapshots
	SnapshotBytes uint64    `json:"snapshot_bytes"`  // space that only snapshots use; set only by Client.Volume
	LiveBytes     uint64    `json:"live_bytes"`      // live data as of the newest map checkpoint, excluding parity
	Inherited     uint64    `json:"inherited_bytes"` // the part of LiveBytes shared with the origin
	GarbageBytes  uint64    `json:"garbage_bytes"`   // estimated space that cleaning would reclaim, ignoring snapshots
	Flattening    bool      `json:"flattening,omitempty"`
	Origin        string    `json:"origin,omitempty"`     // the volume@snapshot that it was cloned from and still depends on
	FormerIDs     []uint64  `json:"former_ids,omitempty"` // its IDs before rollbacks, under which chunk servers store older data
	Warnings      []string  `json:"warnings,omitempty"`   // risks to the new volume; set only by the calls that create, undelete, rename or reshape it
	Tier          string    `json:"tier"`
	OffTierBytes  uint64    `json:"off_tier_bytes,omitempty"` // sealed data, with parity, that has yet to move to Tier; set only by Client.Volume and MoveVolume

	// GuaranteedBytes is the space that ReserveSpace keeps for it, and 0 without a reservation.
	GuaranteedBytes uint64 `json:"guaranteed_bytes,omitempty"`
	// EmergencyUntil is set while it may use the emergency reserve.
	EmergencyUntil time.Time `json:"emergency_until,omitzero"`
	// Health is healthy, degraded, at-risk or lost, according to the worst segment that the volume or its
	// snapshots need. Client.Volume and Volumes set it; other calls may leave it empty.
	Health string `json:"health,omitempty"`
	// FamilyID is the first ID that the volume had, which no rollback changes.
	FamilyID uint64 `json:"-"`
	// Limit is the rate limit that SetVolumeQoS has set.
	Limit Rate `json:"limit,omitzero"`
	// FileSystem reports that the volume represents a file system. Size, StoredBytes, ReservedBytes and Health then
	// describe the whole file system.
	FileSystem bool `json:"file_system,omitempty"`
	// ReshapeBytes is how much the volume and its snapshots still store in a former geometry, with parity.
	ReshapeBytes uint64 `json:"reshape_bytes,omitempty"`
	// WaitsFor says why a change of its geometry or tier cannot finish; advice follows after a newline.
	// Only Client.Volume sets this field and the next three.
	WaitsFor string `json:"waits_for,omitempty"`
	// Tolerance is how many server failures the weakest segment that it reads can survive. It is below M while data has
	// a former geometry, or if data that it shares with its origin has fewer parity shards.
	Tolerance int `json:"tolerance,omitempty"`
	// Weakest is the geometry of that segment, such as 2+1, if Tolerance is below M.
	Weakest string `json:"weakest,omitempty"`
	// WeakestInherited says that this segment belongs to its origin.
	WeakestInherited bool `json:"weakest_inherited,omitempty"`
}

// Loss records a data loss that an operator accepted during recovery.
type Loss struct {
	Epoch uint64    `json:"epoch"`
	Cut   uint64    `json:"cut"` // the last seq that was kept
	By    string    `json:"by"`
	At    time.Time `json:"at"`
}

// CreateVolume creates a volume. Errors: ErrInvalidArgument (name, size or geometry),
// ErrExists, ErrNoSpace.
func (c *Client) CreateVolume(ctx context.Context, name string, o VolumeOptions) (VolumeInfo, error) {
	return c.createVolume(ctx, "create volume "+name, name, o, &pb.CreateVolumeRequest{})
}

// createVolume creates a volume, or a file system if kind.FileSystem is set.
func (c *Client) createVolume(ctx context.Context, op, name string, o VolumeOptions, kind *pb.CreateVolumeRequest) (VolumeInfo, error) {
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	class, err := c.session.ClassNumber(ctx, op, o.Class)
	if err != nil {
		return VolumeInfo{}, err
	}
	if o.K < 0 || o.K > layout.MaxData || o.M < 0 || o.M > layout.MaxParity || (o.K == 0) != (o.M == 0) {
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "geometry %d+%d", o.K, o.M).
			WithHint("k is 1 to %d, m is 1 to %d; the smallest geometry is 1+1", layout.MaxData, layout.MaxParity)
	}
	if o.Size < 0 {
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "size %d is negative", o.Size)
	}
	tier, err := layout.ParseTier(o.Tier)
	if err != nil {
		return VolumeInfo{}, errs.Wrap(err, "%s", op)
	}
	request := &pb.CreateVolumeRequest{Command: c.session.NewCommand(), Tier: uint32(tier), Tenant: n.Tenant, Name: n.Volume,
		SizeBytes: uint64(o.Size), Geometry: &pb.Geometry{K: uint32(o.K), M: uint32(o.M)}, Class: uint32(class), Overcommit: o.Overcommit,
		ReserveSpace: o.ReserveSpace, FileSystem: kind.FileSystem, Cache: kind.Cache}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.CreateVolume, request)
	info := volumeInfo(r.GetVolume())
	info.Warnings = r.GetWarnings()
	return info, err
}

// Volume describes a volume. Error: ErrNotFound.
func (c *Client) Volume(ctx context.Context, name string) (VolumeInfo, error) {
	op := "look up volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Tenant: n.Tenant, Name: n.Volume})
	return volumeInfo(r.GetVolume()), err
}

// Volumes lists the volumes of a tenant in name order; "" is all tenants. With
// removed, it lists those that UndeleteVolume can bring back instead.
func (c *Client) Volumes(ctx context.Context, tenant string, removed bool) ([]VolumeInfo, error) {
	var list []VolumeInfo
	for after := ""; ; {
		r, err := session.Call(ctx, c.session, "list volumes", pb.MetaClient.ListVolumes, &pb.ListVolumesRequest{Tenant: tenant, After: after, Removed: removed})
		if err != nil {
			return nil, err
		}
		for _, v := range r.Volumes {
			list = append(list, volumeInfo(v))
			after = v.Tenant + "/" + v.Name
		}
		if !r.More {
			return list, nil
		}
	}
}

// ResizeVolume sets a volume's size in bytes. A smaller size requires shrink; data
// beyond it is lost, and reads as zeros if the volume grows again. Errors: ErrNotFound,
// ErrLeaseHeld when shrinking a volume that has a writer.
func (c *Client) ResizeVolume(ctx context.Context, name string, size int64, shrink bool) (VolumeInfo, error) {
	return c.ResizeVolumeWith(ctx, name, ResizeOptions{Size: size, Shrink: shrink})
}

// ResizeOptions describe a change of a volume's size.
type ResizeOptions struct {
	Size       int64 // in bytes, a positive multiple of 4096
	Shrink     bool  // allow a smaller size
	Overcommit bool  // allow a size beyond the cell's capacity
}

// ResizeVolumeWith is ResizeVolume with options.
func (c *Client) ResizeVolumeWith(ctx context.Context, name string, o ResizeOptions) (VolumeInfo, error) {
	op, size, shrink := "resize volume "+name, o.Size, o.Shrink
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	if size <= 0 || size%layout.BlockSize != 0 {
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "invalid size of %d bytes", size).WithHint("use a positive multiple of %d", layout.BlockSize)
	}
	request := &pb.ResizeVolumeRequest{Tenant: n.Tenant, Name: n.Volume, SizeBytes: uint64(size), Shrink: shrink, Overcommit: o.Overcommit}
	if was, err := c.Volume(ctx, name); err != nil {
		return was, err
	} else if shrink && size < was.Size && !was.FileSystem {
		var info VolumeInfo
		err := c.truncate(ctx, n, size, func(l session.Lease) (err error) {
			request.Session, request.Epoch = uint64(l.SessionID), uint64(l.Epoch)
			info, err = c.resizeVolume(ctx, op, request)
			return err
		})
		return info, err
	}
	return c.resizeVolume(ctx, op, request)
}

func (c *Client) resizeVolume(ctx context.Context, op string, request *pb.ResizeVolumeRequest) (VolumeInfo, error) {
	request.Command = c.session.NewCommand()
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.ResizeVolume, request)
	return volumeInfo(r.GetVolume()), err
}

// RemoveVolume removes a volume. Its data is kept for UndeleteVolume (see CellSettings),
// unless now is set. Errors: ErrNotFound, ErrLeaseHeld.
func (c *Client) RemoveVolume(ctx context.Context, name string, now bool) error {
	op := "remove volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return err
	}
	request := &pb.RemoveVolumeRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Name: n.Volume, Now: now}
	return c.takeover.Remove(ctx, n, func() error {
		_, err := session.Call(ctx, c.session, op, pb.MetaClient.RemoveVolume, request)
		return err
	})
}

// UndeleteVolume restores a removed volume. If several removed volumes had the name, id
// selects one (see RemovedVolumes); otherwise it may be 0. Errors: ErrNotFound,
// ErrInvalidArgument if the name is ambiguous, ErrExists if it is in use again.
func (c *Client) UndeleteVolume(ctx context.Context, name string, id uint64) (VolumeInfo, error) {
	op := "undelete volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err == nil && id != 0 {
		_, err = c.removedVolume(ctx, op, n, id)
	}
	if err != nil {
		return VolumeInfo{}, err
	}
	request := &pb.UndeleteVolumeRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Name: n.Volume, Id: id}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.UndeleteVolume, request)
	info := volumeInfo(r.GetVolume())
	info.Warnings = r.GetWarnings()
	return info, err
}

// PurgeVolume permanently frees a removed volume. The id and the errors are those of
// UndeleteVolume.
func (c *Client) PurgeVolume(ctx context.Context, name string, id uint64) (VolumeInfo, error) {
	op := "purge removed volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return VolumeInfo{}, err
	}
	v, err := c.removedVolume(ctx, op, n, id)
	if err != nil {
		return VolumeInfo{}, err
	}
	request := &pb.RemoveVolumeRequest{Command: c.session.NewCommand(), Id: v.ID, Now: true}
	_, err = session.Call(ctx, c.session, op, pb.MetaClient.RemoveVolume, request)
	return v, err
}

// RemovedVolumes lists the removed volumes with this name that can be restored.
func (c *Client) RemovedVolumes(ctx context.Context, name string) (list []VolumeInfo, err error) {
	n, err := c.session.ParseVolume("list removed volumes", name)
	if err != nil {
		return nil, err
	}
	all, err := c.Volumes(ctx, n.Tenant, true)
	for _, v := range all {
		if v.Name == n.String() {
			list = append(list, v)
		}
	}
	return list, err
}

// removedVolume finds a removed volume by name, and by id if several had that name.
func (c *Client) removedVolume(ctx context.Context, op string, n layout.VolumeName, id uint64) (VolumeInfo, error) {
	list, err := c.RemovedVolumes(ctx, n.String())
	if err != nil {
		return VolumeInfo{}, errs.Wrap(err, "%s", op)
	}
	for _, v := range list {
		if v.ID == id || id == 0 && len(list) == 1 {
			return v, nil
		}
	}
	if id == 0 && len(list) > 1 {
		return VolumeInfo{}, errs.New(errs.InvalidArgument, op, "%d removed volumes are called %s, among them %d and %d", len(list), n, list[0].ID, list[1].ID).
			WithHint("choose one with --id; `strake volume ls --removed` shows when each was removed")
	}
	what := n.String()
	if id != 0 {
		what = fmt.Sprintf("%s with id %d", n, id)
	}
	return VolumeInfo{}, errs.New(errs.NotFound, op, "there is no removed volume %s", what).WithHint("`strake volume ls --removed` lists them")
}

func volumeInfo(v *pb.Volume) VolumeInfo {
	if v == nil {
		return VolumeInfo{}
	}
	info := VolumeInfo{
		ID: v.Id, Name: layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}.String(), Size: int64(v.SizeBytes),
		K: int(v.GetGeometry().GetK()), M: int(v.GetGeometry().GetM()), Class: session.VolumeClass(v),
		State: v.State, Holder: v.Holder, Epoch: v.Epoch, Segments: v.Segments, Unsealed: v.Unsealed,
		StoredBytes: v.StoredBytes, ReservedBytes: v.ReservedBytes, MapRoot: v.RootNumber, Undecided: v.Undecided, Blocked: v.Blocked,
		Health: v.Health, Lost: v.Lost, LostHint: v.LostHint, Tier: layout.Tier(v.Tier).String(), OffTierBytes: v.OffTierBytes, Limit: rateFromPB(v.Limit),
		ReshapeBytes: v.ReshapeBytes, WaitsFor: v.WaitsFor, Tolerance: int(v.GetWeakest().GetM()), WeakestInherited: v.WeakestInherited,
		FamilyID: v.Family,
	}
	if v.Weakest != nil && info.Tolerance < info.M {
		info.Weakest = fmt.Sprintf("%d+%d", v.Weakest.K, v.Weakest.M)
	}
	info.FileSystem = v.FileSystemBytes != 0
	if info.FileSystem {
		info.Size = int64(v.FileSystemBytes)
	}
	for _, l := range v.Losses {
		info.Losses = append(info.Losses, Loss{l.Epoch, l.Cut, l.By, time.Unix(int64(l.AtUnix), 0).UTC()})
	}
	info.LiveBytes, info.Inherited, info.GarbageBytes, info.Flattening = v.LiveBytes, v.InheritedBytes, v.GarbageBytes, v.Flattening
	info.Snapshots, info.SnapshotBytes, info.Origin, info.FormerIDs = v.Snapshots, v.SnapshotBytes, v.OriginName, v.FormerIds
	info.GuaranteedBytes = v.GuaranteedBytes
	if v.EmergencyUntilUnix != 0 {
		info.EmergencyUntil = time.Unix(int64(v.EmergencyUntilUnix), 0).UTC()
	}
	if v.RemovedAtUnix != 0 {
		info.RemovedAt = time.Unix(int64(v.RemovedAtUnix), 0).UTC()
	}
	return info
}

// VolumeByID describes a volume as Volume does, and is cheap enough to poll: it leaves
// out SnapshotBytes, Lost and LostHint. It also finds a volume that has been removed and
// not yet purged. Error: ErrNotFound.
func (c *Client) VolumeByID(ctx context.Context, id uint64) (VolumeInfo, error) {
	r, err := session.Call(ctx, c.session, fmt.Sprintf("look up volume %d", id), pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Id: id})
	return volumeInfo(r.GetVolume()), err
}
