package hostio

import (
	"context"
	"errors"
	"io"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// writeBehind is how many bytes are written between two starts of writeback. With
	// at most twice that dirty, the final fsync is short, and a signal need not wait for it.
	writeBehind = 16 << 20
	// minPunch is the smallest hole that a block device is asked to zero by itself.
	minPunch = 1 << 20
)

// disk writes to a regular file or block device at the descriptor's offset.
type disk struct {
	f     *os.File
	at    int64 // the offset of the next byte
	dirty int   // bytes written since writeback was last started
}

// Write implements io.Writer.
func (d *disk) Write(p []byte) (int, error) {
	n, err := d.f.Write(p)
	d.at += int64(n)
	d.dirty += n
	if err != nil || d.dirty < writeBehind {
		return n, err
	}
	d.dirty = 0
	// A writeback error that this call reports is not reported again by the next fsync, so it must be returned.
	return n, ignoreUnsupported(control(d.f, func(fd int) error {
		return unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WAIT_BEFORE|unix.SYNC_FILE_RANGE_WRITE)
	}))
}

// Sync makes the data durable.
func (d *disk) Sync() error { return d.f.Sync() }

func (d *disk) skip(n int64) error {
	d.at += n
	_, err := d.f.Seek(d.at, io.SeekStart)
	return err
}

// sparseFile is a regular file with nothing after its offset. Zeros become holes.
type sparseFile struct{ disk }

// beginFile prepares a regular file. Holes need a file that ends at its offset.
func beginFile(f *os.File, truncate bool) (output, error) {
	at, old, err := remaining(f)
	if err == nil && truncate {
		old, err = 0, f.Truncate(at)
	}
	if old > 0 || openFlags(f)&unix.O_APPEND != 0 {
		return stream{&disk{f: f}}, err
	}
	return &sparseFile{disk{f: f, at: at}}, err
}

// Write implements io.Writer.
func (s *sparseFile) Write(p []byte) (n int, err error) {
	for run, zero := range Runs(p, s.at) {
		if zero {
			err = s.skip(int64(len(run)))
		} else {
			_, err = s.disk.Write(run)
		}
		if err != nil {
			return n, err
		}
		n += len(run)
	}
	return n, nil
}

func (s *sparseFile) hole(_ context.Context, n int64) error {
	if err := s.skip(n); !errors.Is(err, syscall.EINVAL) {
		return err
	}
	return syscall.EFBIG // lseek reports this as EINVAL
}

func (s *sparseFile) finish() error {
	if err := s.f.Truncate(s.at); err != nil {
		return err
	}
	return ignoreUnsupported(s.Sync())
}

// blockDevice writes to a block device. The device may hold old data, so holes must be zeroed.
type blockDevice struct{ disk }

// openBlockDevice opens a device exclusively, which fails if it or a partition is mounted.
func openBlockDevice(path string) (*os.File, error) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_EXCL, 0)
	if errors.Is(err, syscall.EBUSY) {
		return nil, errs.New(errs.Busy, "open "+path, "the block device is mounted or in use").
			WithHint("check its name with lsblk, and unmount it and its partitions first")
	}
	return f, err
}

func beginBlockDevice(f *os.File, name string, size int64) (output, error) {
	var readOnly uint32
	err := control(f, func(fd int) (err error) {
		readOnly, err = unix.IoctlGetUint32(fd, unix.BLKROGET)
		return err
	})
	if err == nil && readOnly != 0 {
		return nil, errs.New(errs.ReadOnly, "write "+name, "the block device is read-only").WithHint("choose another target, or make this one writable")
	}
	at, room, err := remaining(f)
	if err == nil && room < size {
		return nil, errs.New(errs.NoSpace, "write "+name, "the block device is too small: it has %s (%d bytes), and %d bytes are needed", layout.SizeText(uint64(room)), room, size).
			WithHint("choose a larger device, or copy a part with --bytes")
	}
	return &blockDevice{disk{f: f, at: at}}, err
}

// hole lets the device zero the aligned part of a large hole, so that a thin-provisioned device allocates
// no space for it.
func (b *blockDevice) hole(ctx context.Context, n int64) error {
	head := min(n, -b.at&(blockSize-1))
	if err := WriteZeros(ctx, b, head); err != nil {
		return err
	}
	n -= head
	aligned := n &^ (blockSize - 1)
	punch := func(fd int) error {
		return unix.Fallocate(fd, unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, b.at, aligned)
	}
	if aligned < minPunch || control(b.f, punch) != nil {
		return WriteZeros(ctx, b, n) // this either works or returns the real error
	}
	if err := b.skip(aligned); err != nil {
		return err
	}
	return WriteZeros(ctx, b, n-aligned)
}

func (b *blockDevice) finish() error { return b.Sync() }
