package iofs

import (
	"io"
	"io/fs"
	"syscall"
)

// NextPage returns the next entries of a directory, and whether more may follow. After an error,
// the next call must try the same page again.
type NextPage func() (page []fs.FileInfo, more bool, err error)

// NewDir returns an open directory, which holds one page of entries at a time.
func NewDir(name string, info fs.FileInfo, next NextPage) fs.ReadDirFile {
	return &dir{name: name, info: info, next: next, more: true}
}

type dir struct {
	name string
	info fs.FileInfo
	next NextPage

	page   []fs.FileInfo // the entries that were fetched but not yet returned
	more   bool
	closed bool
}

func (d *dir) Stat() (fs.FileInfo, error) {
	if d.closed {
		return nil, PathError("stat", d.name, fs.ErrClosed)
	}
	return d.info, nil
}

func (d *dir) Read([]byte) (int, error) {
	if d.closed {
		return 0, PathError("read", d.name, fs.ErrClosed)
	}
	return 0, PathError("read", d.name, syscall.EISDIR)
}

func (d *dir) ReadDir(n int) ([]fs.DirEntry, error) {
	if d.closed {
		return nil, PathError("readdir", d.name, fs.ErrClosed)
	}
	var entries []fs.DirEntry
	for n <= 0 || len(entries) < n {
		switch {
		case len(d.page) > 0:
			entries = append(entries, fs.FileInfoToDirEntry(d.page[0]))
			d.page = d.page[1:]
		case d.more:
			page, more, err := d.next()
			if err != nil {
				return entries, PathError("readdir", d.name, err)
			}
			d.page, d.more = page, more
		case n > 0 && len(entries) == 0:
			return nil, io.EOF
		default:
			return entries, nil
		}
	}
	return entries, nil
}

func (d *dir) Close() error {
	if d.closed {
		return PathError("close", d.name, fs.ErrClosed)
	}
	d.closed = true
	return nil
}
