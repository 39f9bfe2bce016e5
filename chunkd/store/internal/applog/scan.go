package applog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"strake/chunkd/format"
	"strake/chunkd/store/internal/device"
	"strake/internal/errs"
	"strake/internal/vfs"
)

// Check verifies that the log is within its size limit and that its freed, durable and next LSNs are in
// order (I5 in package store).
func (l *Log) Check() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.freedLSN > l.durable || l.durable >= l.next {
		return errs.New(errs.Internal, "check log", "I5: freed %d, durable %d, next %d", l.freedLSN, l.durable, l.next)
	}
	for _, f := range l.files {
		if f.end > f.size {
			return errs.New(errs.Internal, "check log", "I5: %s is %d bytes long and used up to %d", f.Name, f.size, f.end)
		}
	}
	return nil
}

// Found is a record that Scan found in the log.
type Found struct {
	Head format.LogHead
	File *File
	Pos  int64
	Err  error // the error from verifying its body, if any
}

// Scan opens the log's files and returns all records above freed, in LSN order. It probes for a
// head at every LogStep, because a damaged head has no reliable length and a stale record may lie
// between two batches. This is safe because a payload cannot forge a head.
func (l *Log) Scan(freed format.LSN) ([]Found, error) {
	names, err := l.fs.List(device.LogDir)
	if err != nil {
		return nil, err
	}
	var records []Found
	var b []byte // reused for each file
	for _, name := range names {
		f := &File{Name: device.LogDir + "/" + name}
		if f.File, err = l.fs.Open(f.Name); err != nil {
			return nil, err
		}
		l.files = append(l.files, f)
		if f.size, err = f.File.Size(); err != nil {
			return nil, err
		}
		f.step = f.File.Sector()
		b = slices.Grow(b[:0], int(f.size))[:f.size]
		f.read(b, 0, device.MaxRun)
		more, err := l.scanFile(f, b, freed)
		if err != nil {
			return nil, err
		}
		records = append(records, more...)
	}
	slices.SortFunc(records, func(a, b Found) int { return cmp.Compare(a.Head.LSN, b.Head.LSN) })
	return slices.CompactFunc(records, func(a, b Found) bool { return a.Head.LSN == b.Head.LSN }), nil
}

// OtherBuild is the error hint for a record of another format version.
const OtherBuild = "start the build that wrote it"

// scanFile returns the records above freed in b, the contents of f. A record of another format version
// is a Version error, because skipping it would make a durable write look as if it had never arrived.
func (l *Log) scanFile(f *File, b []byte, freed format.LSN) (records []Found, err error) {
	for pos := int64(0); pos+format.LogHeadLen <= f.size; {
		head, ok := format.DecodeLogHead(b[pos:], &l.key)
		if version, lsn, alien := format.AlienLogHead(b[pos:], &l.key); alien && lsn > freed {
			return nil, errs.New(errs.Version, "read log "+f.Name, "record %d is of version %d, this program reads %d", lsn, version, format.LogVersion).
				WithHint(OtherBuild)
		}
		if !ok || head.LSN <= freed || pos+head.Len() > f.size {
			pos += format.LogStep
			continue
		}
		_, _, err := head.Body(b[pos:])
		if errs.KindOf(err) == errs.Version { // the checksum matches, so it is neither torn nor damaged
			return nil, errs.As(err, errs.Version, "read log %s", f.Name).(*errs.Error).WithHint(OtherBuild)
		}
		records = append(records, Found{head, f, pos, err})
		f.state, f.end, f.last = logFull, f.size, max(f.last, head.LSN)
		if err != nil {
			pos += format.LogStep
		} else {
			pos += head.Len()
		}
	}
	return records, nil
}

// read fills b from offset off, piece bytes at a time. It retries a failed piece in shorter reads, so that
// little data is lost along with a bad sector. Bytes that still fail are left zero, and appear as missing
// records.
func (f *File) read(b []byte, off int64, piece int) {
	for at := 0; at < len(b); at += piece {
		p := b[at:min(at+piece, len(b))]
		if _, err := f.File.ReadAt(p, off+int64(at)); err != nil && piece > shortRead {
			clear(p)
			f.read(p, off+int64(at), shortRead)
		}
	}
}

// shortRead is the size of a retried read, and so the most that one bad sector makes unreadable.
const shortRead = 64 << 10

// Resume restores the marks after a replay. durable is the highest LSN that the index or a later
// batch shows to have been synced. New records get LSNs above all three arguments.
func (l *Log) Resume(freed, durable, last format.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.freedLSN, l.durable, l.next = freed, max(durable, freed), max(last, durable, freed)+1
}

// Prepare readies the log for writes once all records of earlier incarnations have been moved. It
// marks all earlier LSNs freed, or a later replay would mistake torn records for lost durable ones.
// It also creates the files that are missing or have the wrong size. If there is no space for them,
// the log stays closed and small appends go to the data files.
func (l *Log) Prepare(size int64) error {
	l.mu.Lock()
	l.freedLSN, l.durable = l.next-1, l.next-1
	files := l.files
	l.mu.Unlock()
	kept := make([]*File, 0, FileCount)
	for i := range FileCount {
		name := fmt.Sprintf("%s/%d", device.LogDir, i)
		at := slices.IndexFunc(files, func(f *File) bool { return f.Name == name && f.size == size })
		if at >= 0 {
			kept = append(kept, files[at])
			continue
		}
		f, err := l.makeFile(name, size)
		if err != nil {
			return err
		}
		kept = append(kept, f)
	}
	if err := l.fs.SyncDir(device.LogDir); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files = kept
	return nil
}

func (l *Log) makeFile(name string, size int64) (*File, error) {
	if err := l.fs.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	f, err := l.fs.Create(name)
	if err != nil {
		return nil, err
	}
	if err := writeZeros(f, size); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return &File{Name: name, File: f, size: size, step: f.Sector()}, nil
}

// writeZeros fills and syncs a new file, so that later writes neither allocate blocks nor extend it.
func writeZeros(f vfs.File, size int64) error {
	b := make([]byte, min(size, 1<<20))
	for at := int64(0); at < size; at += int64(len(b)) {
		if _, err := f.WriteAt(b[:min(int64(len(b)), size-at)], at); err != nil {
			return err
		}
	}
	return f.Sync()
}
