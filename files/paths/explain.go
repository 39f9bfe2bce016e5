package paths

import (
	"syscall"

	"strake/internal/errs"
)

// Explain turns the errno for a path that a user has given to a command into a typed error. It
// returns any other error unchanged.
func Explain(err error, path string) error {
	switch err {
	case syscall.ENOENT:
		return errs.New(errs.NotFound, "", "%q does not exist", path).
			WithHint("give the path from the top of the file system, without its mount point")
	case syscall.EACCES:
		return errs.New(errs.PermissionDenied, "", "the user may not enter a directory above %q", path)
	case syscall.EXDEV:
		return errs.New(errs.InvalidArgument, "", "%q leads out of the file system, by .. or by a symbolic link with an absolute target", path)
	case syscall.ENOTDIR, syscall.ELOOP, syscall.ENAMETOOLONG, syscall.EINVAL:
		return errs.New(errs.InvalidArgument, "", "%q: %v", path, err)
	}
	return err
}
