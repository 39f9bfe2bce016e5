package csi

import (
	"cmp"
	"context"
	"fmt"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/node/export/attach"
)

// deletePods is the hint for a volume that must be staged again.
const deletePods = "delete the pods on this node that use the volume"

// restage stages a volume again for a new pod, if its dataset's daemon has died or its snapshot
// was replaced. kubelet does not do so while any pod on the node has the volume.
func (n *node) restage(ctx context.Context, r *spec.NodePublishVolumeRequest, a access) error {
	v, err := parseID(r.VolumeId)
	if err := cmp.Or(required("staging path", r.StagingTargetPath), err); err != nil {
		return err
	}
	if !a.mounted() || n.isLive(r.StagingTargetPath) {
		staged := n.note(snapshotNote, v.String()).text()
		if staged == "" {
			return nil
		}
		if now, err := n.snapshotID(ctx, v); err != nil || now == staged {
			return err
		}
	}
	return n.stagePublished(ctx, v, r.StagingTargetPath, a, r.VolumeContext)
}

// snapshotID identifies the snapshot that readers of v should get now.
func (n *node) snapshotID(ctx context.Context, v id) (string, error) {
	if err := n.connect(ctx); err != nil {
		return "", err
	}
	info, err := n.cell.Snapshot(ctx, v.forReaders().String())
	return fmt.Sprint(n.cell.ID(), "/", info.ID), err
}

// dropReplaced unstages an earlier snapshot of the same name (I8 in doc.go). Pods that have mounted the old
// snapshot as a dataset keep it. A name can have only one block device, so pods that use the old device
// must end first.
func (n *node) dropReplaced(ctx context.Context, v id, dir string) error {
	now, err := n.snapshotID(ctx, v)
	if err != nil {
		return err
	}
	staged := n.note(snapshotNote, v.String())
	if was := staged.text(); was != "" && was != now {
		if err := n.unstageUnused(ctx, dir, v.forReaders()); err != nil {
			return errs.Wrap(err, "%s was replaced, and this node still has the old one", v.forReaders())
		}
		if err := unmount(dir); err != nil {
			return err
		}
	}
	return staged.set(now)
}

// unstageUnused is unstage, unless a pod uses the volume. The kernel reuses device numbers, so the pod's
// bind mount would refer to whichever volume is attached next.
func (n *node) unstageUnused(ctx context.Context, dir string, name id) error {
	device, err := n.host.Find(name.String())
	if err != nil {
		return ignore(errs.NotFound, err)
	}
	var sources []string
	if n.isLive(dir) {
		sources = append(sources, dir)
	}
	if !device.Removed {
		sources = append(append(sources, device.Device), readOnlyViews(device)...)
	}
	for _, source := range sources {
		if pods, err := n.mounter.GetMountRefs(source); err != nil || len(pods) > 0 {
			return cmp.Or[error](err, errs.New(errs.Conflict, "", "a pod uses %s", device.Device).WithHint(deletePods))
		}
	}
	return n.unstage(ctx, dir, name)
}

// isLive reports whether something is mounted at path, other than a dataset without its daemon.
func (n *node) isLive(path string) bool {
	mounted, _ := n.isMounted(path) // mounting reports the error
	return mounted && !daemonGone(path)
}

// isOn reports whether dir is in the file system of a device.
func isOn(dir string, device attach.Attachment) bool {
	var root, node unix.Stat_t
	return unix.Stat(dir, &root) == nil && unix.Stat(device.Device, &node) == nil && root.Dev == node.Rdev
}
