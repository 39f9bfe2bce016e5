package hostio

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

const (
	// maxTempPrefix is how much of a file's name its temporary name repeats, so that the
	// latter stays within the limit of 255 bytes.
	maxTempPrefix = 100
	aclAttribute  = "system.posix_acl_access"
)

// replacement is a file that has a temporary name until it is complete.
type replacement struct {
	temp, path string
	overwrite  bool
}

// create begins a new file. The kernel applies the umask and the directory's default ACL.
func (t *Target) create(path string, overwrite bool) error {
	switch {
	case path == "":
		return errs.New(errs.InvalidArgument, "create a file", "its name is empty").WithHint("name a file, or - for standard output")
	case strings.HasSuffix(path, "/"):
		return isDirectory(t.name)
	case inDev(path):
		return errs.New(errs.NotFound, "open "+t.name, "no such device").WithHint("check its name with lsblk; strake creates no files in /dev")
	}
	mode := fs.FileMode(0o666)
	if t.private {
		mode = 0o600
	}
	return writeError(t.createTemp(path, mode, overwrite), "create", path)
}

// inDev reports whether a new file would lie among the device nodes. That is a mistyped
// device name, and the copy would go to memory.
func inDev(path string) bool {
	dir, err := filepath.EvalSymlinks(parent(path))
	if err != nil {
		return false
	}
	for _, nodes := range []string{"/dev/disk/", "/dev/mapper/", "/dev/md/"} {
		if strings.HasPrefix(dir+"/", nodes) {
			return true
		}
	}
	return dir == "/dev"
}

func (t *Target) createTemp(path string, mode fs.FileMode, overwrite bool) (err error) {
	dir, name := filepath.Split(path)
	temp := dir + "." + strings.ToValidUTF8(name[:min(len(name), maxTempPrefix)], "") + "." + rand.Text()[:10]
	if t.file, err = os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode); err != nil {
		return err
	}
	t.temp = &replacement{temp: temp, path: path, overwrite: overwrite}
	return nil
}

// overwrite begins the replacement of a regular file. If a rename cannot replace the file, it is
// overwritten in place.
func (t *Target) overwrite(path string) (err error) {
	if replaceable(path, t.info) {
		err = t.createTemp(path, 0o600, true)
		if err == nil && t.private {
			_ = t.file.Chown(int(sysStat(t.info).Uid), int(sysStat(t.info).Gid)) // if this fails, the calling user owns the file
			return nil
		} else if err == nil {
			return copyAccess(t.file, path, t.info)
		}
		if !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	t.truncate = true
	t.file, err = os.OpenFile(path, os.O_WRONLY, 0)
	if mode := t.info.Mode().Perm(); err == nil && t.private && mode&0o077 != 0 {
		return t.file.Chmod(mode &^ 0o077)
	}
	return err
}

// replaceable reports whether a rename can replace the file: not if it is a mount point,
// another process's open file in /proc, or another user's file in a sticky directory.
func replaceable(path string, info fs.FileInfo) bool {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, path, 0, 0, &s) == nil && s.Attributes&(unix.STATX_ATTR_MOUNT_ROOT|unix.STATX_ATTR_IMMUTABLE|unix.STATX_ATTR_APPEND) != 0 {
		return false
	}
	dir, err := os.Stat(parent(path))
	if err != nil || fileSystemType(parent(path)) == unix.PROC_SUPER_MAGIC {
		return false
	}
	user := uint32(os.Geteuid())
	return dir.Mode()&fs.ModeSticky == 0 || user == 0 || user == sysStat(dir).Uid || user == sysStat(info).Uid
}

// copyAccess gives f the owner, mode and ACL of the file that it replaces. Where the group
// or the ACL cannot be kept, the group gets no more access than others have.
func copyAccess(f *os.File, path string, old fs.FileInfo) error {
	mode, st := old.Mode().Perm(), sysStat(old)
	kept := f.Chown(int(st.Uid), int(st.Gid)) == nil || f.Chown(-1, int(st.Gid)) == nil
	acl := make([]byte, 64<<10)
	if n, err := unix.Getxattr(path, aclAttribute, acl); err == nil {
		kept = kept && control(f, func(fd int) error { return unix.Fsetxattr(fd, aclAttribute, acl[:n], 0) }) == nil
	} else if err == syscall.ENODATA { // f may have inherited one from the directory
		err = control(f, func(fd int) error { return unix.Fremovexattr(fd, aclAttribute) })
		kept = kept && (err == nil || err == syscall.ENODATA)
	}
	if !kept {
		mode &^= 0o070 &^ (mode << 3)
	}
	if err := f.Chmod(mode); !errors.Is(err, fs.ErrPermission) { // FAT and the like have no modes
		return ignoreUnsupported(err)
	}
	return nil
}

// commit gives the file its name, durably. Without overwrite it does not replace a file
// that has appeared in the meantime.
func (r *replacement) commit() error {
	var err error = syscall.EINVAL // file systems without RENAME_NOREPLACE also return this
	if !r.overwrite {
		err = unix.Renameat2(unix.AT_FDCWD, r.temp, unix.AT_FDCWD, r.path, unix.RENAME_NOREPLACE)
	}
	if err == syscall.EINVAL || err == syscall.ENOSYS {
		err = os.Rename(r.temp, r.path)
	}
	if err != nil {
		return err
	}
	dir, err := os.Open(parent(r.path))
	if errors.Is(err, fs.ErrPermission) { // a write-only directory cannot be synced alone
		unix.Sync()
		return nil
	}
	if err != nil {
		return err
	}
	defer dir.Close()
	return ignoreUnsupported(dir.Sync())
}

// RemoveTemporary removes the temporary file, if there is one, so that Commit fails.
// Unlike the other methods it may be called on any goroutine.
func (t *Target) RemoveTemporary() {
	if t.temp == nil {
		return
	}
	if err := os.Remove(t.temp.temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.note("a temporary file is left behind: " + err.Error())
	}
}
