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

// check: the log keeps within its bound and its marks in order.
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

// Found is a record that stands in the log.
type Found struct {
	Head format.LogHead
	File *File
	Pos  int64
	Err  error // what is wrong with its body
}

// Scan opens the log's files and gives all records above freed, by LSN. A file
// is read at every LogStep, because a damaged head does not tell its length, and
// an older record may stand between two batches; heads can't be forged.
func (l *Log) Scan(freed format.LSN) ([]Found, error) {
	names, err := l.fs.List(device.LogDir)
	if err != nil {
		return nil, err
	}
	var records []Found
	var b []byte // one file's bytes after another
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

// OtherBuild is what to do about a record of another version.
const OtherBuild = "start the build that wrote it"

// scanFile returns a file's records above freed, b being its bytes. One of another
// version is refused with Version: skipped, it would count as a write that never came.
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
		if errs.KindOf(err) == errs.Version { // its checksum holds: it is not torn, and not damaged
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

// read fills b from off on, a piece at a time. What can't be read is tried again in
// short pieces, so that an unreadable place hides no more than itself, and then stays
// zero: a missing record.
func (f *File) read(b []byte, off int64, piece int) {
	for at := 0; at < len(b); at += piece {
		p := b[at:min(at+piece, len(b))]
		if _, err := f.File.ReadAt(p, off+int64(at)); err != nil && piece > shortRead {
			clear(p)
			f.read(p, off+int64(at), shortRead)
		}
	}
}

// shortRead is how many bytes of the log one unreadable place may hide.
const shortRead = 64 << 10

// Resume sets where LSNs go on. durable was learned from what followed; all
// that was restored counts as durable from here on.
func (l *Log) Resume(freed, durable, last format.LSN) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.freedLSN, l.durable, l.next = freed, max(durable, freed), max(last, durable, freed)+1
}

// Prepare readies the log for batches, once nothing of an earlier incarnation is left in
// it: from then on an LSN that is missing below a later batch means damage, and
// the LSNs of torn records must not count. It makes the files that are missing
// or have another size; without space for them small appends go to data files.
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

// writeZeros fills a new file and syncs it, so that later writes find their
// blocks and length on the disk.
func writeZeros(f vfs.File, size int64) error {
	b := make([]byte, min(size, 1<<20))
	for at := int64(0); at < size; at += int64(len(b)) {
		if _, err := f.WriteAt(b[:min(int64(len(b)), size-at)], at); err != nil {
			return err
		}
	}
	return f.Sync()
}
