package filesys

import (
	"io/fs"
	"syscall"
	"time"

	"strake/client/internal/iofs"
	"strake/files/node"
)

func fileInfo(name string, a node.Attr) fs.FileInfo {
	mode := fs.FileMode(a.Mode).Perm()
	if a.Mode&syscall.S_ISUID != 0 {
		mode |= fs.ModeSetuid
	}
	if a.Mode&syscall.S_ISGID != 0 {
		mode |= fs.ModeSetgid
	}
	if a.Mode&syscall.S_ISVTX != 0 {
		mode |= fs.ModeSticky
	}
	switch a.Mode & syscall.S_IFMT {
	case syscall.S_IFDIR:
		mode |= fs.ModeDir
	case syscall.S_IFLNK:
		mode |= fs.ModeSymlink
	case syscall.S_IFIFO:
		mode |= fs.ModeNamedPipe
	case syscall.S_IFSOCK:
		mode |= fs.ModeSocket
	}
	return iofs.Info(name, int64(a.Size), mode, time.Unix(0, a.Mtime), statOf(a))
}

// statOf returns the attributes in the form that package os uses, and archive/tar expects.
func statOf(a node.Attr) *syscall.Stat_t {
	stat := &syscall.Stat_t{
		Ino:  uint64(a.Inode),
		Mode: a.Mode,
		Uid:  a.UID,
		Gid:  a.GID,
		Size: int64(a.Size),
		Atim: syscall.NsecToTimespec(a.Atime),
		Mtim: syscall.NsecToTimespec(a.Mtime),
		Ctim: syscall.NsecToTimespec(a.Ctime),
	}
	setLinks(&stat.Nlink, a.ExtraLinks+1)
	return stat
}

// setLinks sets a field whose width depends on the architecture.
func setLinks[T uint32 | uint64](field *T, links uint32) { *field = T(links) }

// modeBits returns the permissions and the setuid, setgid and sticky bits as Linux numbers them.
func modeBits(mode fs.FileMode) uint32 {
	bits := uint32(mode.Perm())
	if mode&fs.ModeSetuid != 0 {
		bits |= syscall.S_ISUID
	}
	if mode&fs.ModeSetgid != 0 {
		bits |= syscall.S_ISGID
	}
	if mode&fs.ModeSticky != 0 {
		bits |= syscall.S_ISVTX
	}
	return bits
}
