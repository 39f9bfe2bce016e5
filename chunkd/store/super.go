package store

import (
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Format initializes a device by durably writing a superblock with the cell, server and device
// UUID. The first Open creates the rest. Format returns AlreadyExists if the directory holds
// anything other than lost+found and the files of an interrupted Format.
func Format(fsys vfs.FS, id format.Superblock) error {
	if id.Cell == 0 || id.UUID == (layout.UUID{}) {
		return errs.New(errs.InvalidArgument, "format device", "cell and device UUID must be set")
	}
	if err := CheckEmpty(fsys); err != nil {
		return err
	}
	id.Incarnation, id.Write = 0, 0
	if id.LogKey == ([16]byte{}) {
		if _, err := rand.Read(id.LogKey[:]); err != nil {
			return errs.As(err, errs.Unavailable, "format device")
		}
	}
	return errs.As(device.CreateSuperblock(fsys, id), errs.Unavailable, "format device")
}

// CheckEmpty returns AlreadyExists for a directory that Format would refuse.
func CheckEmpty(fsys vfs.FS) error {
	names, err := fsys.List(".")
	if err != nil {
		return errs.As(err, errs.Unavailable, "format device")
	}
	for _, name := range names {
		if !slices.Contains([]string{"lost+found", device.SuperblockTemp, device.LockFile}, name) {
			return errs.New(errs.AlreadyExists, "format device", "the directory is not empty: it holds %s, but no %s", name, device.SuperblockFile).
				WithHint("check the path and what is mounted there; a new device needs a directory of its own")
		}
	}
	return nil
}

// Withdraw sets the superblock of a closed device back to the incarnation that it had
// before an Open whose registration was refused, so that it cannot be mistaken for the device
// that was registered instead. The index stays ahead, as after a crash during Open: no
// incarnation is used twice.
func Withdraw(fsys vfs.FS, to layout.Incarnation) error {
	lock, err := fsys.Lock(device.LockFile)
	if err != nil {
		return device.Wrap(err, "withdraw incarnation")
	}
	sb, err := Inspect(fsys)
	if err == nil {
		sb.Incarnation = to
		err = device.WriteSuperblock(fsys, sb)
	}
	return device.Wrap(errors.Join(err, lock.Close()), "withdraw incarnation")
}

// Inspect reads a device's superblock without opening the store. The error is
// fs.ErrNotExist when the device was not formatted.
func Inspect(fsys vfs.FS) (format.Superblock, error) {
	f, err := fsys.OpenRead(device.SuperblockFile)
	if errors.Is(err, fs.ErrNotExist) {
		return format.Superblock{}, errs.As(err, errs.NotFound, "read superblock")
	}
	if err != nil {
		return format.Superblock{}, errs.As(err, errs.Unavailable, "read superblock")
	}
	b := make([]byte, format.SuperblockFileLen)
	n, err := f.ReadAt(b, 0)
	if err == io.EOF {
		err = nil
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return format.Superblock{}, errs.As(err, errs.Unavailable, "read superblock")
	}
	return format.PickSuperblock(b[:n])
}
