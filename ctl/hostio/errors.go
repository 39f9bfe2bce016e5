package hostio

import (
	"errors"
	"io/fs"
	"os"
	"syscall"

	"strake/internal/errnos"
	"strake/internal/errs"
)

// readError adds an error kind and a hint to an error from a source. It returns nil if err is nil.
func readError(err error, path string) error {
	kind, hint := errs.Unavailable, ""
	switch {
	case errors.Is(err, fs.ErrNotExist):
		kind, hint = errs.NotFound, "name an existing file or directory, or - for standard input"
	case errnos.DeniedByOS(err):
		kind, hint = errs.PermissionDenied, "make it readable, or run the command as a user who can read it"
	case badPath(err):
		kind, hint = errs.InvalidArgument, "name a file, a directory, a device or a FIFO, or - for standard input"
	}
	return typed(err, "read "+path, kind, hint)
}

// writeError adds an error kind and a hint to an error from a target. It returns nil if err is nil.
func writeError(err error, verb, path string) error {
	kind, hint := errs.Unavailable, ""
	switch {
	case errors.Is(err, fs.ErrNotExist):
		kind, hint = errs.NotFound, "create the directory "+parent(path)
	case errors.Is(err, syscall.EEXIST):
		kind, hint = errs.AlreadyExists, "add --force to overwrite it"
	case errnos.DeniedByOS(err):
		kind, hint = errs.PermissionDenied, "choose another target, or run the command as a user who can write there"
	case errors.Is(err, syscall.EROFS):
		kind, hint = errs.ReadOnly, "choose another target, or make this one writable"
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		kind, hint = errs.NoSpace, "free some space there, or choose another target"
	case errors.Is(err, syscall.EFBIG):
		kind, hint = errs.TooLarge, "the file system or `ulimit -f` limits the size of a file: choose another target, or copy a part with --offset and --bytes"
	case errors.Is(err, syscall.EPIPE):
		hint = "the reader closed the pipe before the end"
	case badPath(err):
		kind, hint = errs.InvalidArgument, "name a file, a device or a FIFO, or - for standard output"
	}
	return typed(err, verb+" "+path, kind, hint)
}

// badPath reports whether the name itself is unusable. Opening a socket gives ENXIO.
func badPath(err error) bool {
	var errno syscall.Errno
	errors.As(err, &errno)
	return errno == syscall.ENOTDIR || errno == syscall.EISDIR || errno == syscall.ELOOP || errno == syscall.ENAMETOOLONG || errno == syscall.ENXIO
}

// typed wraps an error of the operating system. It drops the path in that error, which
// repeats the one in op or names a temporary file. Typed errors pass unchanged.
func typed(err error, op string, kind errs.Kind, hint string) error {
	if err == nil {
		return nil
	}
	switch e := err.(type) {
	case *errs.Error:
		return err
	case *fs.PathError:
		err = e.Err
	case *os.LinkError:
		err = e.Err
	}
	return &errs.Error{Op: op, Kind: kind, Cause: err, Hint: hint}
}
