package slurm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/ctl/csi/launcher"
	"strake/internal/errs"
)

const (
	// volumeFile, in a job's directory, holds the name of its scratch volume. It is written before the
	// volume is attached.
	volumeFile = "volume"
	// EXT4_IOC_SHUTDOWN, and its argument for writing nothing more.
	ext4Shutdown, ext4NoFlush = 0x8004587d, 2
)

// mountScratch gives the job a new, empty file system. A volume has one writer, so each node
// creates its own.
func (n Node) mountScratch(ctx context.Context, job Job, p Plan) error {
	if _, err := n.Host.Driver(""); err != nil {
		return nodeFault{err}
	}
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		return nodeFault{errs.New(errs.Unavailable, "", "%v", err).WithHint("install e2fsprogs")}
	}
	owner, err := n.Slurm.Owner(ctx)
	if err != nil {
		return err
	}
	name, dir := p.scratchVolume(n.Name, owner), n.path(job.ID, scratchDir)
	if err := errors.Join(makeDirs(dir), writeLines(n.path(job.ID, volumeFile), "", []string{name})); err != nil {
		return err
	}
	err = n.withCell(ctx, p.Tenant, func(cell *client.Cell) error {
		if err := removeScratch(ctx, cell, name); err != nil { // left by an earlier run whose teardown failed
			return err
		}
		_, err := cell.CreateVolume(ctx, name, client.VolumeOptions{Size: p.Scratch, Class: p.Class, Tier: p.Tier})
		return err
	})
	if err != nil {
		return err
	}
	n.Launcher.Env = append([]string{"STRAKE_TENANT=" + p.Tenant}, n.Launcher.Env...)
	if err := n.Launcher.Launch(ctx, launcher.Request{Verb: launcher.Attach, Name: name, Job: p.Job, Class: p.Class}); err != nil {
		return err
	}
	device, err := n.Host.Find(name)
	if err != nil {
		return err
	}
	// Nothing is read after a crash, so there is no journal. A new volume reads as zeros, so
	// there is nothing to discard or initialize.
	if _, err := output(ctx, "mkfs.ext4", "-q", "-F", "-m", "0", "-b", "4096", "-O", "^has_journal", "-E", "nodiscard,lazy_itable_init=1", device.Device); err != nil {
		return err
	}
	// Until the mode is set, the root directory is empty and only root can write to it.
	if err := unix.Mount(device.Device, dir, "ext4", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOATIME, "noinit_itable"); err != nil {
		return fmt.Errorf("mount %s on %s: %w", device.Device, dir, err)
	}
	return errors.Join(os.Remove(dir+"/lost+found"), os.Chmod(dir, 0o700), os.Chown(dir, int(job.UID), int(job.GID)))
}

// discardScratch removes the device without writing back what is cached, so it does not wait for the cell.
func (n Node) discardScratch(ctx context.Context, id JobID) error {
	name, err := os.ReadFile(n.path(id, volumeFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	device, err := n.Host.Find(strings.TrimSpace(string(name)))
	if err == nil {
		shutDown(n.path(id, scratchDir), device.Device)
		_, err = n.Host.Detach(ctx, device.Name, true)
	}
	return ignoreMissing(err)
}

// shutDown stops the file system at dir if it is on the given device, so that removing the device does not
// flood the kernel log.
func shutDown(dir, device string) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	var root, node unix.Stat_t
	if unix.Fstat(fd, &root) == nil && unix.Stat(device, &node) == nil && root.Dev == node.Rdev {
		_ = unix.IoctlSetPointerInt(fd, ext4Shutdown, ext4NoFlush) // detaching works without it
	}
}
