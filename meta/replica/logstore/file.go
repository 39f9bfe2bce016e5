package logstore

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/hashicorp/raft"

	"strake/internal/errs"
	"strake/internal/vfs"
)

const suffix = ".log"

// logFile is one file of the log. It is guarded by Store.mu, except that the goroutine that modifies the log reads
// end and offsets without that lock.
type logFile struct {
	f       vfs.File
	name    string
	first   uint64  // index of its first entry
	offsets []int64 // offsets of its records
	end     int64   // offset just past the last record
	size    int64   // file size in bytes
}

func nameOf(first uint64) string { return fmt.Sprintf("%016x%s", first, suffix) }

func firstOf(name string) (uint64, bool) {
	hex, ok := strings.CutSuffix(name, suffix)
	first, err := strconv.ParseUint(hex, 16, 64)
	return first, ok && err == nil && len(hex) == 16
}

// next returns the index that follows the file's last entry.
func (l *logFile) next() uint64 { return l.first + uint64(len(l.offsets)) }

// read reads one entry and checks it.
func (l *logFile) read(index uint64, to *raft.Log) error {
	i := index - l.first
	end := l.end
	if i+1 < uint64(len(l.offsets)) {
		end = l.offsets[i+1]
	}
	b := make([]byte, end-l.offsets[i])
	if _, err := l.f.ReadAt(b, l.offsets[i]); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	e, _, size, err := decodeRecord(b)
	switch {
	case err != nil:
		return errs.Wrap(err, "log entry %d", index)
	case size == 0:
		return errs.New(errs.Corrupt, "", "log entry %d is gone", index)
	case e.Index != index:
		return errs.New(errs.Corrupt, "", "log entry %d stands in the place of %d", e.Index, index)
	}
	*to = e
	return nil
}

// scan reads a whole file and records the offsets of its records. Only the newest file may end in a torn
// batch (invariant L3 in doc.go), which the result torn reports.
func (l *logFile) scan(newest bool) (torn bool, err error) {
	if l.size, err = l.f.Size(); err != nil {
		return false, err
	}
	b := make([]byte, l.size)
	if _, err := l.f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return false, err
	}
	l.end = fileHeader
	if err := checkHeader(b, l.first); err != nil {
		l.end = 0
		return l.checkTail(b, newest, err)
	}
	for {
		e, _, size, err := decodeRecord(b[l.end:])
		if err == nil && size > 0 && e.Index != l.next() {
			err = errs.New(errs.Corrupt, "", "entry %d stands in the place of %d", e.Index, l.next())
		}
		if err != nil || size == 0 {
			return l.checkTail(b, newest, err)
		}
		l.offsets = append(l.offsets, l.end)
		l.end += size
	}
}

// checkTail decides whether the bytes after the last valid record are unused space, a torn batch or an error. err is
// the error that stopped the scan, if any.
func (l *logFile) checkTail(b []byte, newest bool, err error) (torn bool, _ error) {
	rest := b[min(l.end, int64(len(b))):]
	if err == nil && isZero(rest) {
		return false, nil
	}
	if err == nil {
		err = errs.New(errs.Corrupt, "", "something follows its last record at %d", l.end)
	}
	if !newest || errs.KindOf(err) == errs.Version || hasLaterBatch(b, l.end) {
		return false, errs.Wrap(err, "read %s", l.name)
	}
	return true, nil
}

func isZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}

// cut durably discards everything from an offset onwards. The file keeps its length.
func (l *logFile) cut(end int64) error {
	if err := l.f.Truncate(end); err != nil {
		return err
	}
	if err := l.f.Truncate(l.size); err != nil {
		return err
	}
	return l.f.Sync()
}
