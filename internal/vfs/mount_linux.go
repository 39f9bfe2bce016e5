package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"sync"

	"golang.org/x/sys/unix"
)

// Mount describes the file system that holds a directory.
type Mount struct {
	// ID is equal for directories that share their free space, also across containers
	// of one host. It changes with a reboot, and is empty if the host cannot be identified.
	ID string
	// Type is the usual name of the file system, or its magic number in hex.
	Type string
	Usage
}

// typeNames maps statfs magic numbers to names. ext2 and ext3 share ext4's.
var typeNames = map[uint32]string{
	unix.EXT4_SUPER_MAGIC: "ext4", unix.XFS_SUPER_MAGIC: "xfs", unix.TMPFS_MAGIC: "tmpfs", unix.RAMFS_MAGIC: "ramfs",
	unix.BTRFS_SUPER_MAGIC: "btrfs", 0x2fc12fc1: "zfs", unix.BCACHEFS_SUPER_MAGIC: "bcachefs", unix.F2FS_SUPER_MAGIC: "f2fs",
	unix.NILFS_SUPER_MAGIC: "nilfs2", unix.OVERLAYFS_SUPER_MAGIC: "overlay", unix.NFS_SUPER_MAGIC: "nfs",
	unix.CIFS_SUPER_MAGIC: "cifs", unix.SMB2_SUPER_MAGIC: "cifs", unix.CEPH_SUPER_MAGIC: "ceph", unix.V9FS_MAGIC: "9p",
	unix.FUSE_SUPER_MAGIC: "fuse", unix.MSDOS_SUPER_MAGIC: "vfat", unix.EXFAT_SUPER_MAGIC: "exfat",
}

// bootID identifies the running kernel, because device numbers are meaningful only within one boot of one host.
var bootID = sync.OnceValue(func() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // without /proc there is no ID
	return strings.TrimSpace(string(b))
})

// MountOf describes the file system that holds dir. It needs no file descriptor.
func MountOf(dir string) (Mount, error) {
	var st unix.Stat_t
	if err := ignoringEINTR(func() error { return unix.Stat(dir, &st) }); err != nil {
		return Mount{}, &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	var sfs unix.Statfs_t
	if err := ignoringEINTR(func() error { return unix.Statfs(dir, &sfs) }); err != nil {
		return Mount{}, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	unit := uint64(sfs.Frsize)
	m := Mount{Type: typeNames[uint32(sfs.Type)], Usage: Usage{Total: sfs.Blocks * unit, Free: sfs.Bavail * unit}}
	if m.Type == "" {
		m.Type = fmt.Sprintf("%#x", uint32(sfs.Type))
	}
	if boot := bootID(); boot != "" {
		m.ID = fmt.Sprintf("%s/%d:%d", boot, unix.Major(st.Dev), unix.Minor(st.Dev))
	}
	return m, nil
}

// TryCreate returns the error that creating a file in dir would give. The file that it
// creates never has a name. It returns nil if it cannot find out: dir does not exist,
// or its file system has no unnamed files.
func TryCreate(dir string) error {
	f, err := os.OpenFile(dir, os.O_WRONLY|unix.O_TMPFILE, fileMode)
	var failed *fs.PathError
	switch {
	case err == nil:
		return f.Close()
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EISDIR):
		return nil
	case errors.As(err, &failed):
		failed.Op = "create a file in"
	}
	return err
}
