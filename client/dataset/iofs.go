package dataset

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"syscall"

	"strake/client/internal/iofs"
)

// dirPageEntries is the number of entries that an open directory holds at a time.
const dirPageEntries = 1024

// FS returns the dataset as an [fs.FS], for functions such as [fs.WalkDir], [fs.ReadFile] and
// [net/http.FileServerFS]. All of its I/O, including that of its open files, uses ctx.
//
// It also implements [fs.StatFS] and [fs.ReadLinkFS], and follows the symbolic links that stay
// within the dataset. Its regular files implement [io.Seeker], [io.ReaderAt] and [io.WriterTo].
// Like any fs.FS, it cannot open a name that is not UTF-8. A dataset stores no owners, so the Sys
// method of an [fs.FileInfo] returns nil.
//
// Each file takes at least one request. [Dataset.ReadFiles] is faster for many small files.
func (d *Dataset) FS(ctx context.Context) fs.FS { return iofs.New(boundDataset{ctx, d}) }

// boundDataset implements iofs.Tree.
type boundDataset struct {
	ctx     context.Context
	dataset *Dataset
}

func (b boundDataset) Open(name string) (fs.File, error) {
	e, err := b.find(name, true)
	if err != nil {
		return nil, err
	}
	if e.Mode.IsDir() {
		return iofs.NewDir(name, fileInfo(name, e), b.pages(e)), nil
	}
	return iofs.NewImmutableFile(name, boundFile{b, name, e}), nil
}

func (b boundDataset) Stat(name string, follow bool) (fs.FileInfo, error) {
	e, err := b.find(name, follow)
	if err != nil {
		return nil, err
	}
	return fileInfo(name, e), nil
}

func (b boundDataset) ReadLink(name string) (string, error) {
	e, err := b.find(name, false)
	if err == nil && e.Mode.Type() != fs.ModeSymlink {
		return "", syscall.EINVAL
	}
	return e.Target, err
}

// find follows the symbolic links in a path's directories. With follow, it also follows one at the
// end of the path.
func (b boundDataset) find(name string, follow bool) (e Entry, err error) {
	if follow {
		e, err = b.dataset.resolve(b.ctx, name, true)
	} else {
		e, err = b.dataset.resolve(b.ctx, path.Dir(name), true)
		if err == nil {
			e, err = b.dataset.Lookup(b.ctx, path.Join(e.Name, path.Base(name)))
		}
	}
	if errors.Is(err, ErrNoEntry) {
		return Entry{}, syscall.ENOENT // os.IsNotExist would not look inside a client.Error.
	}
	return e, err
}

func (b boundDataset) pages(dir Entry) iofs.NextPage {
	var after uint64
	return func() (page []fs.FileInfo, more bool, _ error) {
		for e, err := range b.dataset.List(b.ctx, dir, after) {
			if err != nil {
				return nil, false, err
			}
			page = append(page, fileInfo(e.Name, e))
			if len(page) == dirPageEntries {
				after = e.ID
				return page, true, nil
			}
		}
		return page, false, nil
	}
}

// fileInfo describes an entry under the name by which it was reached, which may be a link's name.
func fileInfo(name string, e Entry) fs.FileInfo {
	size := e.Size
	if e.Mode.Type() == fs.ModeSymlink {
		size = int64(len(e.Target))
	}
	return iofs.Info(name, size, e.Mode, e.ModTime, nil)
}

// boundFile implements iofs.Content.
type boundFile struct {
	boundDataset
	name  string
	entry Entry
}

func (f boundFile) Info() fs.FileInfo { return fileInfo(f.name, f.entry) }

func (f boundFile) ReadAt(p []byte, offset int64) (int, error) {
	if err := f.ctx.Err(); err != nil { // A native read may succeed if it does not have to wait.
		return 0, iofs.PathError("read", f.name, err)
	}
	n, err := f.dataset.ReadAt(f.ctx, f.entry, p, offset)
	if err == nil && n < len(p) {
		return n, io.EOF
	}
	return n, iofs.PathError("read", f.name, err)
}

func (boundFile) Close() error { return nil }
