package device

import (
	"errors"

	"strake/internal/vfs"
)

// Trial is an unlinked file for measuring the device. It holds no data, and Close or a crash frees it.
type Trial struct {
	file vfs.File
	size int64
}

// NewTrial fills a new file until it has size bytes, or until the enough callback returns true. After an
// error it closes the file.
func NewTrial(f vfs.File, size int64, enough func() bool) (*Trial, error) {
	t := &Trial{file: f}
	if err := errors.Join(t.extend(size, enough), f.Sync()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return t, nil
}

// extend writes the file for the first time.
func (t *Trial) extend(size int64, enough func() bool) error {
	b := vfs.AlignedBytes(int(min(size, 1<<20)))
	for t.size < size && (t.size == 0 || !enough()) {
		n := min(int64(len(b)), size-t.size)
		if err := t.Write(b[:n], t.size, false); err != nil {
			return err
		}
		t.size += n
	}
	return nil
}

// Size is the file's length in bytes.
func (t *Trial) Size() int64 { return t.size }

// Write writes p, which must come from vfs.AlignedBytes, at off. It uses direct I/O where possible.
// An error in a durable write fails the device.
func (t *Trial) Write(p []byte, off int64, durable bool) error {
	_, err := t.file.WriteDirect(p, off, durable)
	return err
}

// Read reads p at off, with direct I/O where possible.
func (t *Trial) Read(p []byte, off int64) error {
	_, err := t.file.ReadDirect(p, off)
	return err
}

// Sync makes the written data durable.
func (t *Trial) Sync() error { return t.file.Sync() }

// Close frees the file's space.
func (t *Trial) Close() error { return t.file.Close() }
