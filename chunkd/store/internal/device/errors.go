package device

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"strake/internal/errs"
)

// Wrap adds an operation and a kind to a disk error. A full disk is NoSpace, a missing file is Corrupt (the
// index says that it exists), and any other untyped error is Unavailable. Typed errors keep their kind.
func Wrap(err error, op string, args ...any) error {
	var e *errs.Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &e):
		return errs.Wrap(err, op, args...)
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return errs.As(err, errs.NoSpace, op, args...)
	case errors.Is(err, fs.ErrNotExist):
		return errs.As(err, errs.Corrupt, op, args...)
	}
	return errs.As(err, errs.Unavailable, op, args...)
}

// WrapRead is Wrap for reads. An untyped disk error becomes Corrupt, so that the caller uses other shards.
// But if the drive fails every read, the error is Unavailable, because the drive may recover with its data
// intact. To distinguish that case from a bad sector, WrapRead reads from the drive after an EIO.
func (d *Device) WrapRead(err error, op string, args ...any) error {
	if errors.Is(err, syscall.EIO) && errs.KindOf(err) != errs.Unavailable && (d.Err() != nil || failsAllReads(d.Disk)) {
		return errs.As(fmt.Errorf("the drive fails every read: %w", err), errs.Unavailable, op, args...)
	}
	var e *errs.Error
	if err == nil || errors.As(err, &e) {
		return errs.Wrap(err, op, args...)
	}
	if outOfFiles(err) { // says nothing about the shard
		return errs.As(err, errs.Unavailable, op, args...)
	}
	return errs.As(err, errs.Corrupt, op, args...)
}
