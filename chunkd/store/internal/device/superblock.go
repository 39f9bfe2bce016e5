package device

import (
	"errors"
	"io/fs"
	"syscall"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

func CreateSuperblock(fsys vfs.FS, sb format.Superblock) error {
	if err := fsys.Remove(SuperblockTemp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(SuperblockTemp)
	if err != nil {
		return err
	}
	if err := errors.Join(writeSlots(f, sb), f.Close()); err != nil {
		return err
	}
	if err := fsys.Rename(SuperblockTemp, SuperblockFile); err != nil {
		return err
	}
	return fsys.SyncDir(".")
}

// writeSlots writes and syncs one slot, then the other, so that a crash always leaves one intact.
// Afterwards both are identical, so corruption of one loses nothing.
func writeSlots(f vfs.File, sb format.Superblock) error {
	sb.Write++
	b := sb.AppendTo(nil)
	for _, off := range [...]int64{0, format.SlotDistance} {
		if _, err := f.WriteAt(b, off); err != nil {
			return err
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

func WriteSuperblock(fsys vfs.FS, sb format.Superblock) error {
	f, err := fsys.Open(SuperblockFile)
	if err != nil {
		return err
	}
	return errors.Join(writeSlots(f, sb), f.Close())
}

// failsAllReads reports whether a drive can read neither slot of its superblock.
func failsAllReads(fsys vfs.FS) bool {
	f, err := fsys.OpenRead(SuperblockFile)
	if err != nil {
		return errors.Is(err, syscall.EIO)
	}
	defer f.Close()
	slot := vfs.AlignedBytes(format.SlotDistance)
	for _, off := range [...]int64{0, format.SlotDistance} {
		if _, err := f.ReadDirect(slot, off); !errors.Is(err, syscall.EIO) {
			return false
		}
	}
	return true
}

// MatchSuperblock checks what the caller expects; zero fields match all.
func MatchSuperblock(sb, want format.Superblock) error {
	const op = "open device"
	switch {
	case want.Cell != 0 && want.Cell != sb.Cell:
		return errs.New(errs.WrongCell, op, "it belongs to cell %x, not to %x", uint64(sb.Cell), uint64(want.Cell))
	case want.Server != (layout.UUID{}) && want.Server != sb.Server:
		return errs.New(errs.WrongCell, op, "it belongs to server %v, not to %v", sb.Server, want.Server)
	case want.UUID != (layout.UUID{}) && want.UUID != sb.UUID:
		return errs.New(errs.WrongCell, op, "it is device %v, not %v", sb.UUID, want.UUID)
	case want.Device != 0 && sb.Device != 0 && want.Device != sb.Device:
		return errs.New(errs.WrongCell, op, "it is registered as device %d, not %d", sb.Device, want.Device)
	}
	return nil
}
