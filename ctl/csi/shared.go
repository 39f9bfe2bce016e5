package csi

import (
	"context"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/errs"
)

// A shared volume is a strake file system. Any number of nodes write it, so I1 to I4 in doc.go do not apply.

// checkKind rejects options that the requested kind of volume does not support.
func (o createRequest) checkKind() error {
	switch {
	case !o.shared && o.cache:
		return invalid("parameter cache needs a shared file system").WithHint("use ReadWriteMany")
	case o.shared && o.source.Volume != "":
		return invalid("a shared file system starts empty").WithHint("mount the source in a pod beside it, and copy the files")
	case o.shared && o.volume.ReserveSpace:
		return invalid("a shared file system cannot reserve space").WithHint("use a StorageClass without reserve-space")
	}
	return nil
}

func (c *controller) createShared(ctx context.Context, o createRequest) (client.VolumeInfo, error) {
	v := o.volume
	options := client.FileSystemOptions{Size: o.size, K: v.K, M: v.M, Class: o.Class, Tier: v.Tier, Overcommit: v.Overcommit, Cache: o.cache}
	if _, err := c.cell.CreateFileSystem(ctx, o.id.volume(), options); err != nil {
		return client.VolumeInfo{}, err
	}
	return c.cell.Volume(ctx, o.id.volume())
}

// checkUnused checks that an existing file system was left by an interrupted CreateVolume, and does not
// belong to another user (I9).
func (c *controller) checkUnused(ctx context.Context, o createRequest) error {
	switch fs, err := c.cell.FileSystem(ctx, o.id.volume()); {
	case err != nil:
		return err
	case fs.State != "serving":
		return errs.New(errs.Unavailable, "", "the name server of %s is %s", fs.Name, fs.State)
	case fs.Names > 0 || fs.Snapshots > 0 || fs.Cache != o.cache:
		return errs.New(errs.AlreadyExists, "create volume "+fs.Name, "it exists and was not created for this claim")
	}
	return nil
}

// checkForm rejects a form of access that this kind of volume does not support.
func checkForm(info client.VolumeInfo, a access) error {
	switch {
	case info.FileSystem && (a.form == formBlock || a.form == formDataset):
		return invalid("%s is a shared file system, not a %s volume", info.Name, a.form).WithHint("use volumeMode Filesystem, without an fsType")
	case !info.FileSystem && a.form == formShared:
		return invalid("%s is a volume, which has one writer", info.Name).WithHint("use ReadWriteOnce, or a new claim with ReadWriteMany")
	}
	return nil
}

// remove frees a volume at once. A dead node may still count as a user of a file system.
func (c *controller) remove(ctx context.Context, v id) error {
	info, err := c.cell.Volume(ctx, v.volume())
	switch {
	case err != nil:
		return err
	case info.FileSystem:
		return c.cell.RemoveFileSystem(ctx, v.volume(), client.RemoveFileSystemOptions{Now: true, Force: true})
	}
	return c.cell.RemoveVolume(ctx, v.volume(), true)
}

func (n *node) stageShared(ctx context.Context, v id, dir string, p parameters) error {
	if v.Snapshot != "" {
		if err := n.dropReplaced(ctx, v, dir); err != nil {
			return err
		}
	}
	p.prefetch = false
	return n.mountDataset(ctx, v, dir, p)
}

// asStaged sets the form to formShared if the staged volume is a shared file system, regardless of the
// access mode that kubelet has passed.
func (n *node) asStaged(a access, staging string) access {
	var st unix.Statfs_t
	if mounted, _ := n.isMounted(staging); mounted && a.form != formBlock && a.form != formDataset {
		if err := unix.Statfs(staging, &st); err == unix.ENOTCONN || err == nil && st.Type == unix.FUSE_SUPER_MAGIC {
			a.form = formShared
		}
	}
	return a
}
