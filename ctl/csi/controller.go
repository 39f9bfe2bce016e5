package csi

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"strake/client"
	"strake/internal/errs"
)

// controller is the controller service.
type controller struct {
	spec.UnimplementedControllerServer
	cell    *client.Cell
	records records
	tenants Tenants
	ttl     time.Duration // of reservations
	log     *slog.Logger
	locks   locks
}

func (*controller) ControllerGetCapabilities(context.Context, *spec.ControllerGetCapabilitiesRequest) (*spec.ControllerGetCapabilitiesResponse, error) {
	reply := &spec.ControllerGetCapabilitiesResponse{}
	for _, t := range []spec.ControllerServiceCapability_RPC_Type{
		spec.ControllerServiceCapability_RPC_CREATE_DELETE_VOLUME,
		spec.ControllerServiceCapability_RPC_CLONE_VOLUME,
		spec.ControllerServiceCapability_RPC_EXPAND_VOLUME,
		spec.ControllerServiceCapability_RPC_MODIFY_VOLUME,
		spec.ControllerServiceCapability_RPC_GET_CAPACITY,
		spec.ControllerServiceCapability_RPC_GET_VOLUME,
		spec.ControllerServiceCapability_RPC_GET_VOLUME_HEALTH,
		spec.ControllerServiceCapability_RPC_LIST_VOLUMES,
		spec.ControllerServiceCapability_RPC_LIST_VOLUMES_PUBLISHED_NODES,
		spec.ControllerServiceCapability_RPC_LIST_VOLUME_HEALTH,
		spec.ControllerServiceCapability_RPC_PUBLISH_UNPUBLISH_VOLUME,
		spec.ControllerServiceCapability_RPC_PUBLISH_READONLY,
		spec.ControllerServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		spec.ControllerServiceCapability_RPC_CREATE_DELETE_SNAPSHOT,
		spec.ControllerServiceCapability_RPC_GET_SNAPSHOT,
		spec.ControllerServiceCapability_RPC_LIST_SNAPSHOTS,
	} {
		reply.Capabilities = append(reply.Capabilities, &spec.ControllerServiceCapability{
			Type: &spec.ControllerServiceCapability_Rpc{Rpc: &spec.ControllerServiceCapability_RPC{Type: t}}})
	}
	return reply, nil
}

func (c *controller) ValidateVolumeCapabilities(ctx context.Context, r *spec.ValidateVolumeCapabilitiesRequest) (*spec.ValidateVolumeCapabilitiesResponse, error) {
	a, unsupported := combinedAccess(r.VolumeCapabilities)
	if len(r.VolumeCapabilities) == 0 {
		return nil, unsupported
	}
	e, info, err := c.describe(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(unsupported, checkForm(info, a), checkWritable(e.id, a.readOnly)); err != nil {
		return &spec.ValidateVolumeCapabilitiesResponse{Message: err.Error()}, nil
	}
	return &spec.ValidateVolumeCapabilitiesResponse{
		Confirmed: &spec.ValidateVolumeCapabilitiesResponse_Confirmed{VolumeCapabilities: r.VolumeCapabilities}}, nil
}

// checkWritable refuses to change a snapshot.
func checkWritable(v id, readOnly bool) error {
	if v.Snapshot != "" && !readOnly {
		return invalid("%s is a snapshot, which is read-only", v).WithHint("use ReadOnlyMany, or restore it to a new volume")
	}
	return nil
}

// GetCapacity reports a tier's free space, less the parity that a StorageClass's volumes need.
func (c *controller) GetCapacity(ctx context.Context, r *spec.GetCapacityRequest) (*spec.GetCapacityResponse, error) {
	var p parameters
	if err := p.read(r.Parameters, storageClassKeys); err != nil {
		return nil, err
	}
	s, err := c.cell.Status(ctx)
	if err != nil {
		return nil, err
	}
	servers := int(s.ServersUp + s.ServersDown)
	for _, g := range [][2]int{{p.volume.K, p.volume.M}, {4, 2}, {2, 2}, {2, 1}, {1, 1}} { // the defaults of client.VolumeOptions
		if k, m := g[0], g[1]; k > 0 && m > 0 && k+m <= servers {
			return &spec.GetCapacityResponse{AvailableCapacity: int64(freeBytes(s, p.volume.Tier)) / int64(k+m) * int64(k)}, nil
		}
		if p.volume.K != 0 || p.volume.M != 0 {
			break
		}
	}
	return &spec.GetCapacityResponse{}, nil
}

func freeBytes(s client.CellStatus, tier string) uint64 {
	if len(s.Tiers) == 0 {
		s.Tiers = []client.TierStatus{{Tier: "hot", TotalBytes: s.TotalBytes, UsedBytes: s.UsedBytes, ReservedBytes: s.ReservedBytes, OtherBytes: s.OtherBytes}}
	}
	for _, t := range s.Tiers {
		if t.Tier == cmp.Or(tier, "hot") {
			return t.TotalBytes - min(t.TotalBytes, t.UsedBytes+t.ReservedBytes+t.OtherBytes)
		}
	}
	return 0
}

func (c *controller) ControllerGetVolume(ctx context.Context, r *spec.ControllerGetVolumeRequest) (*spec.ControllerGetVolumeResponse, error) {
	e, info, err := c.describe(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	return &spec.ControllerGetVolumeResponse{Volume: volumeOf(e.id, info), Status: &spec.ControllerGetVolumeResponse_VolumeStatus{PublishedNodeIds: e.Nodes}}, nil
}

func (c *controller) describe(ctx context.Context, text string) (e entry, info client.VolumeInfo, err error) {
	if e.id, err = parseID(text); err != nil {
		return e, info, err
	}
	if e.record, err = c.records.live(ctx, e.id); err != nil {
		return e, info, err
	}
	info, err = c.cell.Volume(ctx, e.id.volume())
	return e, info, err
}

func volumeOf(v id, info client.VolumeInfo) *spec.Volume {
	if v.Snapshot != "" {
		return &spec.Volume{VolumeId: v.String()} // a size of 0 is unknown
	}
	return &spec.Volume{VolumeId: v.String(), CapacityBytes: info.Size}
}

func (c *controller) ListVolumes(ctx context.Context, r *spec.ListVolumesRequest) (*spec.ListVolumesResponse, error) {
	reply := &spec.ListVolumesResponse{}
	var err error
	reply.NextToken, err = c.eachVolume(ctx, r, func(e entry, info client.VolumeInfo) {
		reply.Entries = append(reply.Entries, &spec.ListVolumesResponse_Entry{
			Volume: volumeOf(e.id, info), Status: &spec.ListVolumesResponse_VolumeStatus{PublishedNodeIds: e.Nodes}})
	})
	return reply, err
}

// eachVolume visits one page of the volumes that the driver has created or published.
func (c *controller) eachVolume(ctx context.Context, r pageRequest, visit func(entry, client.VolumeInfo)) (next string, err error) {
	entries, err := c.records.all(ctx)
	if err != nil {
		return "", err
	}
	volumes, err := c.cell.Volumes(ctx, "", false)
	if err != nil {
		return "", err
	}
	infos := map[string]client.VolumeInfo{}
	for _, info := range volumes {
		infos[info.Name] = info
	}
	entries = slices.DeleteFunc(entries, func(e entry) bool { return e.Deleted })
	entries, next, err = page(entries, r, func(e entry) string { return e.id.String() })
	for _, e := range entries {
		visit(e, infos[e.id.volume()])
	}
	return next, err
}

type pageRequest interface {
	GetStartingToken() string
	GetMaxEntries() int32
}

// page cuts a page from a list that is sorted by key. A token holds a key rather than a
// position, so it stays valid when the list changes.
func page[T any](list []T, r pageRequest, key func(T) string) (_ []T, next string, _ error) {
	const prefix = "from:"
	from, valid := strings.CutPrefix(cmp.Or(r.GetStartingToken(), prefix), prefix)
	if !valid {
		return nil, "", status.Errorf(codes.Aborted, "the starting token %q is not valid", from)
	}
	most := int(r.GetMaxEntries())
	if most < 0 {
		return nil, "", errs.New(errs.InvalidArgument, "", "max_entries is negative")
	}
	start, _ := slices.BinarySearchFunc(list, from, func(item T, from string) int { return strings.Compare(key(item), from) })
	list = list[start:]
	if most > 0 && len(list) > most {
		return list[:most], prefix + key(list[most]), nil
	}
	return list, "", nil
}
