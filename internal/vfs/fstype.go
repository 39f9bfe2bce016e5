package vfs

// UnfitType says why a file system cannot hold a device; it returns "" if there is no known problem.
func UnfitType(name string) string {
	switch name {
	case "btrfs", "zfs", "bcachefs", "nilfs2", "f2fs":
		return "it needs free space to overwrite a file, so the device fails when it fills up"
	case "nfs", "nfs4", "cifs", "smb3", "ceph":
		return "its server is a point of failure that placement does not know about"
	case "vfat", "exfat":
		return "it has neither sparse files nor a journal"
	}
	return ""
}
