package errnos

import (
	"errors"
	"syscall"

	"strake/internal/errs"
)

// Kind returns the kind of an errno with which a strake file system refuses a request.
func Kind(errno syscall.Errno) errs.Kind {
	switch errno {
	case syscall.ENOENT:
		return errs.NotFound
	case syscall.EEXIST:
		return errs.AlreadyExists
	case syscall.EACCES, syscall.EPERM:
		return errs.PermissionDenied
	case syscall.EROFS:
		return errs.ReadOnly
	case syscall.EFBIG:
		return errs.TooLarge
	case syscall.ENOSPC, syscall.EDQUOT:
		return errs.NoSpace
	case syscall.EBUSY:
		return errs.Busy
	case syscall.ENFILE:
		return errs.Overloaded
	case syscall.ESTALE, syscall.ENOTEMPTY:
		return errs.Conflict
	}
	return errs.InvalidArgument
}

// DeniedByOS reports whether the operating system has denied permission. A test for fs.ErrPermission
// would also match strake's own refusals, for which advice such as "run it as root" is wrong.
func DeniedByOS(err error) bool {
	return errors.Is(err, syscall.EACCES) || errors.Is(err, syscall.EPERM)
}
