package ledger

import (
	"encoding/binary"
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// endMark marks the end of a log. It is stored as the highest byte of the next record's key length. To
	// every release, it looks like a record that a crash has truncated, so whatever follows it is ignored.
	endMark, endMarkAt = 0xff, lengthBytes - 1
	// usualBytes is the normal size of a file. A file keeps this much memory while it is the spare.
	usualBytes = 4 * slack
)

// area is one of a ledger's files. It is mapped and overwritten, so that a record usually needs neither a
// system call nor a fresh page.
type area struct {
	*os.File
	memory []byte // nil until it is written
	end    int    // the offset at which its log ends
}

// restart empties the log, and leaves the generation as it is.
func (a *area) restart() error {
	a.end = generationBytes
	return a.markEnd(a.end)
}

// add appends a record. The record takes effect with the last store, which writes a single byte.
func (a *area) add(key string, value []byte) error {
	next := a.end + 2*lengthBytes + len(key) + len(value)
	if err := a.markEnd(next); err != nil {
		return err
	}
	record := a.memory[a.end:next]
	binary.LittleEndian.PutUint32(record, uint32(len(key))|endMark<<(8*endMarkAt))
	binary.LittleEndian.PutUint32(record[lengthBytes:], uint32(len(value)))
	copy(record[2*lengthBytes:], key)
	copy(record[2*lengthBytes+len(key):], value)
	record[endMarkAt] = 0
	a.end = next
	return nil
}

// markEnd puts the mark at an offset, and enlarges the file if that is needed.
func (a *area) markEnd(at int) error {
	if at+endMarkAt >= len(a.memory) {
		if err := a.resize(max(2*at, usualBytes)); err != nil {
			return err
		}
	}
	a.memory[at+endMarkAt] = endMark
	return nil
}

// trim frees the memory of a spare that has been unusually long.
func (a *area) trim() error {
	if len(a.memory) == usualBytes {
		return nil
	}
	return a.resize(usualBytes)
}

func (a *area) resize(size int) error {
	memory, err := unix.Mmap(int(a.Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return os.NewSyscallError("mmap", err)
	}
	if err := a.Truncate(int64(size)); err != nil {
		return errors.Join(err, unix.Munmap(memory))
	}
	former := a.memory
	a.memory = memory
	if former == nil {
		return nil
	}
	return os.NewSyscallError("munmap", unix.Munmap(former))
}
