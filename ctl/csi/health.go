package csi

import (
	"cmp"
	"context"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/errs"
	"strake/node/export/attach"
)

// health collects a volume's problems.
type health struct{ *spec.VolumeHealth }

func newHealth(volumeID string) health { return health{&spec.VolumeHealth{VolumeId: volumeID}} }

// add records a problem, unless its message is empty.
func (h health) add(t spec.VolumeHealthErrorType, reason, message string) {
	if message != "" {
		h.HealthStatuses = append(h.HealthStatuses, &spec.VolumeHealth_VolumeHealthEntry{Status: t, Reason: reason, Message: message})
	}
}

func healthInCell(v id, info client.VolumeInfo) *spec.VolumeHealth {
	h := newHealth(v.String())
	h.add(spec.VolumeHealthErrorType_DATA_LOSS, "SegmentsLost", info.Lost)
	h.add(spec.VolumeHealthErrorType_INACCESSIBLE, "RecoveryUndecided", info.Undecided)
	h.add(spec.VolumeHealthErrorType_DEGRADED, "WritesBlocked", info.Blocked)
	return h.VolumeHealth
}

func (c *controller) ControllerGetVolumeHealth(ctx context.Context, r *spec.ControllerGetVolumeHealthRequest) (*spec.ControllerGetVolumeHealthResponse, error) {
	e, info, err := c.describe(ctx, r.VolumeId)
	return &spec.ControllerGetVolumeHealthResponse{VolumeHealth: healthInCell(e.id, info)}, err
}

func (c *controller) ControllerListVolumeHealth(ctx context.Context, r *spec.ControllerListVolumeHealthRequest) (*spec.ControllerListVolumeHealthResponse, error) {
	reply := &spec.ControllerListVolumeHealthResponse{}
	var err error
	reply.NextToken, err = c.eachVolume(ctx, r, func(e entry, info client.VolumeInfo) {
		reply.Entries = append(reply.Entries, healthInCell(e.id, info))
	})
	return reply, err
}

// NodeGetVolumeHealth reports on the daemon that serves a volume. It works while the cell is down.
func (n *node) NodeGetVolumeHealth(_ context.Context, r *spec.NodeGetVolumeHealthRequest) (*spec.NodeGetVolumeHealthResponse, error) {
	if err := required("volume ID", r.VolumeId); err != nil {
		return nil, err
	}
	h := newHealth(r.VolumeId)
	device, err := n.findDevice(r.VolumeId)
	switch {
	case ignore(errs.NotFound, err) != nil:
		return nil, err
	case device.State == attach.Failed:
		h.add(spec.VolumeHealthErrorType_INACCESSIBLE, "DeviceFailed", device.Problem)
	case device.State == attach.Paused:
		h.add(spec.VolumeHealthErrorType_INACCESSIBLE, "DevicePaused", device.Problem)
	case device.State == attach.Attached:
		h.add(spec.VolumeHealthErrorType_DEGRADED, "ResizeFailed", cmp.Or(device.Problem, n.note(resizeNote, device.Name).text()))
		h.add(spec.VolumeHealthErrorType_DEGRADED, "FileSystemDamaged", n.note(damageNote, device.Name).text())
		h.add(spec.VolumeHealthErrorType_DEGRADED, "WaitingForSpace", device.NoSpace)
	case daemonGone(r.VolumePublishPath) || daemonGone(r.StagingTargetPath):
		h.add(spec.VolumeHealthErrorType_INACCESSIBLE, "MountFailed", "the process that served the mount has ended")
	case r.StagingTargetPath != "" && n.lostItsDevice(r.VolumePublishPath):
		h.add(spec.VolumeHealthErrorType_INACCESSIBLE, "DeviceFailed", "the device was detached while the pod used it")
	}
	return &spec.NodeGetVolumeHealthResponse{VolumeHealth: h.VolumeHealth}, nil
}

// lostItsDevice reports whether a volume without an attachment was published from a device.
func (n *node) lostItsDevice(path string) bool {
	var st unix.Statfs_t
	return path != "" && n.isLive(path) && (isDevice(path) || unix.Statfs(path, &st) != nil || st.Type == unix.EXT4_SUPER_MAGIC || st.Type == unix.XFS_SUPER_MAGIC)
}

// daemonGone reports whether path is a dataset's mount without its process.
func daemonGone(path string) bool { return unix.Statfs(path, new(unix.Statfs_t)) == unix.ENOTCONN }

// NodeGetStorageHealth reports how the cell looks from this node.
func (n *node) NodeGetStorageHealth(ctx context.Context, _ *spec.NodeGetStorageHealthRequest) (*spec.NodeGetStorageHealthResponse, error) {
	problem := &spec.NodeGetStorageHealthResponse_StorageBackendHealth{}
	var servers []client.ServerInfo
	err := n.connect(ctx)
	if err == nil {
		servers, err = n.cell.Servers(ctx) // a node's credentials do not allow Status
	}
	down := slices.IndexFunc(servers, func(s client.ServerInfo) bool { return s.State == "down" })
	switch {
	case err != nil:
		problem.Status, problem.Reason, problem.Message = spec.StorageHealthErrorType_STORAGE_UNREACHABLE, "CellUnreachable", err.Error()
	case down >= 0:
		problem.Status, problem.Reason, problem.Message = spec.StorageHealthErrorType_STORAGE_DEGRADED, "ServerDown", "chunk server "+servers[down].Address+" is down"
	default:
		return &spec.NodeGetStorageHealthResponse{}, nil
	}
	return &spec.NodeGetStorageHealthResponse{BackendHealth: []*spec.NodeGetStorageHealthResponse_StorageBackendHealth{problem}}, nil
}
