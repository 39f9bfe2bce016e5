package filesys

import (
	"errors"
	"io/fs"
	"syscall"

	"strake/client"
	"strake/internal/errnos"
)

// KindOf is like [client.KindOf], but also classifies the errnos that this package returns. For
// example, it returns client.ErrNoSpace both for ENOSPC from a full file system and for the error
// of a full cell. EBADF, from a file that is closed or not open for that access, is client.ErrClosed.
func KindOf(err error) client.Kind {
	kind := client.KindOf(err)
	errno, isErrno := errors.AsType[syscall.Errno](err)
	switch {
	case kind != client.ErrInternal:
		return kind
	case errno == syscall.EBADF || errors.Is(err, fs.ErrClosed):
		return client.ErrClosed
	case errors.Is(err, fs.ErrInvalid):
		return client.ErrInvalidArgument
	case isErrno && errno != syscall.EIO:
		return errnos.Kind(errno)
	}
	return kind
}
