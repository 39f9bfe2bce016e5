package csi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	mountutils "k8s.io/mount-utils"

	"strake/client"
	"strake/internal/errs"
	"strake/node/export/attach"
)

// mountFileSystem mounts a device, after formatting it if it is empty.
func (n *node) mountFileSystem(ctx context.Context, device attach.Attachment, dir string, a access) (err error) {
	formatted, writable := false, !device.ReadOnly && !slices.Contains(a.flags, "ro")
	if !isOn(dir, device) {
		if err := unmount(dir); err != nil { // a device that was detached by force leaves its mount
			return err
		}
		if formatted, err = n.formatIfEmpty(ctx, device, a.form); err != nil {
			return err
		}
		if writable && !formatted && a.form == formExt4 {
			n.preen(device)
		}
		if err := n.mount(device, dir, a.form, a.flags); err != nil {
			return err
		}
	}
	if writable && !formatted { // a clone can be larger than its source
		_ = n.growFileSystem(device, dir) // on failure the pod still works, and the volume's health reports the error
	}
	return nil
}

// mount does not use FormatAndMount, which formats whatever blkid does not recognize.
func (n *node) mount(device attach.Attachment, dir, form string, flags []string) error {
	flags = slices.Clone(flags)
	if device.ReadOnly {
		flags = append(flags, "ro")
	}
	if form == formXFS {
		flags = append(flags, "nouuid") // a clone has the UUID of its source
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	if err := n.mounter.Mount(device.Device, dir, form, flags); err != nil {
		return explainMount(device, form, err)
	}
	return nil
}

// replayJournal leaves a file system clean, by mounting and unmounting it.
func (n *node) replayJournal(device attach.Attachment, dir, form string) error {
	found, err := n.mounter.GetDiskFormat(device.Device)
	if err != nil || found != form {
		return cmp.Or(err, wrongFormat(found, form))
	}
	if err := n.mount(device, dir, form, nil); err != nil {
		return err
	}
	return unmount(dir)
}

func wrongFormat(found, form string) error {
	return errs.New(errs.Conflict, "", "it holds %s, not %s, and is left unchanged", cmp.Or(found, "no known file system"), form).
		WithHint("set the matching fsType, or use volumeMode Block to examine it")
}

// formatIfEmpty makes sure that the device has a file system of the type that form names. It formats only a
// volume without any data (I4 in doc.go).
func (n *node) formatIfEmpty(ctx context.Context, device attach.Attachment, form string) (formatted bool, err error) {
	if _, err := os.Stat(n.formatMarker(device)); err == nil {
		return true, n.format(ctx, device, form)
	}
	found, err := n.mounter.GetDiskFormat(device.Device)
	if err != nil || found == form {
		return false, err
	}
	if found != "" || device.ReadOnly {
		return false, wrongFormat(found, form)
	}
	if empty, err := n.isEmpty(ctx, device); !empty {
		return false, cmp.Or(err, wrongFormat(found, form))
	}
	return true, n.format(ctx, device, form)
}

// isEmpty asks the volume's map whether any block holds data. That is exact at any size,
// while blkid finds only the signatures that it knows.
func (n *node) isEmpty(ctx context.Context, device attach.Attachment) (bool, error) {
	f, err := os.Open(device.Device)
	if err != nil {
		return false, err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil { // a reader sees only what is durable
		return false, err
	}
	volume, err := n.cell.Open(ctx, device.Name, client.OpenOptions{})
	if err != nil {
		return false, err
	}
	defer volume.Close()
	for _, err := range volume.Extents(ctx, 0, volume.Size()) {
		return false, err
	}
	return true, nil
}

// formatMarker names a file that exists while a device holds nothing but the output of an
// unfinished mkfs, which may be overwritten. It is valid for one attachment only: as long as that
// attachment holds the lease, no other client can have written.
func (n *node) formatMarker(device attach.Attachment) string {
	return filepath.Join(filepath.Dir(n.host.RunDir), fmt.Sprintf("csi-format-%s-%d", hashOf(device.Name), device.Since.UnixNano()))
}

func (n *node) format(ctx context.Context, device attach.Attachment, form string) error {
	if err := os.WriteFile(n.formatMarker(device), nil, 0o600); err != nil {
		return err
	}
	args := []string{"-q", "-f", "-s", "size=4096", device.Device}
	if form == formExt4 {
		args = []string{"-q", "-F", "-m", "0", "-b", "4096", device.Device}
	}
	if out, err := n.mounter.Exec.CommandContext(ctx, "mkfs."+form, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mkfs.%s: %w: %s", form, err, strings.TrimSpace(string(out)))
	}
	return n.endFormat(device)
}

func (n *node) endFormat(device attach.Attachment) error {
	if err := os.Remove(n.formatMarker(device)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (n *node) growFileSystem(device attach.Attachment, dir string) error {
	_, err := mountutils.NewResizeFs(n.mounter.Exec).Resize(device.Device, dir)
	n.report(resizeNote, device, errs.Wrap(err, "grow the file system"))
	return err
}
