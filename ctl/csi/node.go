package csi

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
	mountutils "k8s.io/mount-utils"
	"k8s.io/utils/exec"

	"strake/client"
	"strake/ctl/csi/launcher"
	"strake/internal/errs"
	"strake/node/export/attach"
)

// pollInterval is how often the node plugin checks whether a device has grown.
const pollInterval = 100 * time.Millisecond

// node is the node service.
type node struct {
	spec.UnimplementedNodeServer
	name     string
	driver   string
	dial     func(context.Context) (*client.Cell, error)
	cell     *client.Cell // valid once connect has succeeded
	cellFile string
	log      *slog.Logger
	tenants  Tenants
	host     attach.Host
	launcher launcher.Launcher
	mounter  *mountutils.SafeFormatAndMount
	locks    locks
}

func newNode(cfg Config) *node {
	return &node{name: cfg.Node, driver: cfg.Driver, dial: cfg.Dial, cellFile: cfg.CellFile, log: cfg.Logger, tenants: cfg.Tenants,
		host: cfg.Host, launcher: cfg.Launcher, mounter: mountutils.NewSafeFormatAndMount(mountutils.NewWithoutSystemd(""), exec.New())}
}

func (*node) NodeGetCapabilities(context.Context, *spec.NodeGetCapabilitiesRequest) (*spec.NodeGetCapabilitiesResponse, error) {
	reply := &spec.NodeGetCapabilitiesResponse{}
	for _, t := range []spec.NodeServiceCapability_RPC_Type{
		spec.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME,
		spec.NodeServiceCapability_RPC_EXPAND_VOLUME,
		spec.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER,
		spec.NodeServiceCapability_RPC_GET_VOLUME_STATS,
		spec.NodeServiceCapability_RPC_GET_VOLUME_HEALTH,
		spec.NodeServiceCapability_RPC_GET_STORAGE_HEALTH,
	} {
		reply.Capabilities = append(reply.Capabilities, &spec.NodeServiceCapability{
			Type: &spec.NodeServiceCapability_Rpc{Rpc: &spec.NodeServiceCapability_RPC{Type: t}}})
	}
	return reply, nil
}

// NodePublishVolume binds a staged volume to a pod's path, or mounts an inline dataset there.
func (n *node) NodePublishVolume(ctx context.Context, r *spec.NodePublishVolumeRequest) (*spec.NodePublishVolumeResponse, error) {
	a, err := accessOf(r.VolumeCapability)
	inline := r.VolumeContext[ephemeralKey] == "true"
	if inline {
		err = nil // kubelet asks for a writable ext4 unless the pod says otherwise
	}
	if err := cmp.Or(required("volume ID", r.VolumeId), required("target path", r.TargetPath), err); err != nil {
		return nil, err
	}
	unlock, err := n.locks.lock(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if inline {
		return &spec.NodePublishVolumeResponse{}, n.publishInline(ctx, r.TargetPath, r.VolumeContext)
	}
	a = n.asStaged(a, r.StagingTargetPath)
	if !n.isLive(r.TargetPath) {
		if err := cmp.Or(unmount(r.TargetPath), n.restage(ctx, r, a)); err != nil {
			return nil, err
		}
	} else if a.form == formDataset || a.mounted() && strings.Contains(r.VolumeId, "@") { // the pod keeps its mount, even if a newer one is staged
		return &spec.NodePublishVolumeResponse{}, nil
	}
	a.readOnly = a.readOnly || r.Readonly
	source, err := n.stagedSource(r.VolumeId, r.StagingTargetPath, a)
	if err != nil {
		return nil, err
	}
	return &spec.NodePublishVolumeResponse{}, n.bind(source, r.TargetPath, a)
}

// stagedSource returns the device or directory to bind. It checks that the source is usable, because
// otherwise a pod would write to the node's own disk, or start on a device that fails.
func (n *node) stagedSource(volumeID, staging string, a access) (string, error) {
	if err := required("staging path", staging); err != nil {
		return "", err
	}
	notStaged := errs.New(errs.Conflict, "", "volume %s is not staged on this node", volumeID).WithHint(deletePods)
	if mounted, err := n.isMounted(staging); a.form != formBlock && (!mounted || daemonGone(staging)) {
		return "", cmp.Or[error](err, notStaged)
	}
	if a.mounted() {
		return staging, nil
	}
	switch device, err := n.findDevice(volumeID); {
	case err != nil:
		return "", cmp.Or[error](ignore(errs.NotFound, err), notStaged)
	case device.State == attach.Failed:
		return "", deviceFailed(device)
	case a.form == formBlock && a.readOnly && !device.ReadOnly:
		return n.readOnlyView(device)
	case a.form == formBlock:
		return device.Device, nil
	case !isOn(staging, device):
		return "", notStaged
	}
	return staging, nil
}

func (n *node) bind(source, target string, a access) error {
	mounted, err := n.isMounted(target)
	if err != nil {
		return err
	}
	if mounted {
		return n.checkBound(source, target, a)
	}
	if a.exclusive {
		if others, err := n.mounter.GetMountRefs(source); err != nil || len(others) > 0 {
			return cmp.Or[error](err, errs.New(errs.Conflict, "", "the volume is ReadWriteOncePod, and another pod uses it"))
		}
	}
	if err := createTarget(target, a.form); err != nil {
		return err
	}
	if err := unix.Mount(source, target, "", unix.MS_BIND, ""); err != nil { // the mounter would run mount twice
		return errs.Wrap(err, "bind %s to %s", source, target)
	}
	return n.checkBound(source, target, a)
}

// checkBound checks that source is mounted at target, and makes the mount read-only if required. That takes
// a second system call, which an interrupted request may not have made.
func (n *node) checkBound(source, target string, a access) error {
	from, fromErr := os.Stat(source)
	to, toErr := os.Stat(target)
	var st unix.Statfs_t
	switch err := cmp.Or(fromErr, toErr, unix.Statfs(target, &st)); {
	case err != nil:
		return err
	case !os.SameFile(from, to):
		return errs.New(errs.AlreadyExists, "", "something else is mounted at %s", target)
	case a.readOnly && st.Flags&unix.ST_RDONLY == 0:
		keep := uintptr(st.Flags) & (unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC)
		return errs.Wrap(unix.Mount("", target, "", unix.MS_REMOUNT|unix.MS_BIND|unix.MS_RDONLY|keep, ""), "make %s read-only", target)
	}
	return nil
}

// createTarget creates a mount point: a file for a device, and else a directory.
func createTarget(path, form string) error {
	if form != formBlock {
		return os.MkdirAll(path, 0o750)
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	return os.WriteFile(path, nil, 0o600)
}

func (n *node) NodeUnpublishVolume(ctx context.Context, r *spec.NodeUnpublishVolumeRequest) (*spec.NodeUnpublishVolumeResponse, error) {
	if err := cmp.Or(required("volume ID", r.VolumeId), required("target path", r.TargetPath)); err != nil {
		return nil, err
	}
	unlock, err := n.locks.lock(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := unmount(r.TargetPath); err != nil {
		return nil, err
	}
	if err := os.Remove(r.TargetPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return &spec.NodeUnpublishVolumeResponse{}, nil
}

// isMounted also reports a mount that has failed.
func (n *node) isMounted(path string) (bool, error) {
	mounted, err := n.mounter.IsMountPoint(path)
	if errors.Is(err, fs.ErrNotExist) || mountutils.IsCorruptedMnt(err) {
		return !errors.Is(err, fs.ErrNotExist), nil
	}
	return mounted, err
}

// unmount does not examine path first, since that would wait for a daemon that hangs.
func unmount(path string) error {
	for {
		switch err := unix.Unmount(path, 0); err {
		case nil:
		case unix.EINVAL, unix.ENOENT: // nothing is left
			return nil
		default:
			return errs.Wrap(err, "unmount %s", path)
		}
	}
}

// checkPublished checks the fields of a request about a volume in use.
func (n *node) checkPublished(volumeID, path string) error {
	if err := cmp.Or(required("volume ID", volumeID), required("volume path", path)); err != nil {
		return err
	}
	if mounted, err := n.isMounted(path); !mounted {
		return cmp.Or[error](err, errs.New(errs.NotFound, "", "volume %s is not mounted at %s", volumeID, path))
	}
	return nil
}

func isDevice(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode()&fs.ModeDevice != 0
}

func (n *node) NodeGetVolumeStats(_ context.Context, r *spec.NodeGetVolumeStatsRequest) (*spec.NodeGetVolumeStatsResponse, error) {
	if err := n.checkPublished(r.VolumeId, r.VolumePath); err != nil {
		return nil, err
	}
	if isDevice(r.VolumePath) {
		device, err := n.findDevice(r.VolumeId)
		return &spec.NodeGetVolumeStatsResponse{Usage: []*spec.VolumeUsage{{Unit: spec.VolumeUsage_BYTES, Total: device.Size}}}, err
	}
	var st unix.Statfs_t
	if err := unix.Statfs(r.VolumePath, &st); err != nil {
		return nil, errs.Wrap(err, "get the usage of %s", r.VolumePath)
	}
	bytes := func(blocks uint64) int64 { return int64(blocks) * st.Bsize }
	return &spec.NodeGetVolumeStatsResponse{Usage: []*spec.VolumeUsage{
		{Unit: spec.VolumeUsage_BYTES, Total: bytes(st.Blocks), Used: bytes(st.Blocks - st.Bfree), Available: bytes(st.Bavail)},
		{Unit: spec.VolumeUsage_INODES, Total: int64(st.Files), Used: int64(st.Files - st.Ffree), Available: int64(st.Ffree)},
	}}, nil
}

// NodeExpandVolume waits until the daemon has grown the device, and then grows the file system.
func (n *node) NodeExpandVolume(ctx context.Context, r *spec.NodeExpandVolumeRequest) (*spec.NodeExpandVolumeResponse, error) {
	if err := n.checkPublished(r.VolumeId, r.VolumePath); err != nil {
		return nil, err
	}
	unlock, err := n.locks.lock(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	device, err := n.awaitSize(ctx, r.VolumeId, r.CapacityRange.GetRequiredBytes())
	if err == nil && isDevice(r.VolumePath) {
		err = n.changeViews("--set-capacity", device)
	} else if err == nil {
		// The pod's own path may be read-only. After any error but a conflict, kubelet would not start the pod.
		err = errs.As(n.growFileSystem(device, cmp.Or(r.StagingTargetPath, r.VolumePath)), errs.Conflict, "")
	}
	return &spec.NodeExpandVolumeResponse{CapacityBytes: device.Size}, err
}

func (n *node) awaitSize(ctx context.Context, volumeID string, size int64) (attach.Attachment, error) {
	for {
		device, err := n.findDevice(volumeID)
		switch {
		case err != nil || device.Size >= size:
			return device, err
		case device.ReadOnly || device.Problem != "":
			return device, errs.New(errs.Conflict, "", "%s can't grow while it is in use: %s", device.Device, cmp.Or(device.Problem, "it is read-only")).
				WithHint("restart the pod")
		}
		select {
		case <-ctx.Done():
			return device, errs.Wrap(ctx.Err(), "wait for %s to grow", device.Device)
		case <-time.After(pollInterval):
		}
	}
}
