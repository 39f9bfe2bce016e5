package filesys

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"syscall"

	"strake/client/internal/iofs"
	"strake/files/paths"
)

// FS returns the file system or snapshot as an [fs.FS], for functions such as [fs.WalkDir],
// [fs.ReadFile] and [net/http.FileServerFS]. All of its I/O, including that of its open files, uses
// ctx.
//
// It also implements [fs.StatFS] and [fs.ReadLinkFS]. Its regular files implement [io.Seeker],
// [io.ReaderAt] and [io.WriterTo]. Following a symbolic link that is absolute, or that leads out of
// the file system, fails with EXDEV. Like any fs.FS, it takes names in UTF-8 and without a leading
// slash, and calls the top directory ".". After [FS.Close] it fails with [fs.ErrClosed].
func (f *FS) FS(ctx context.Context) fs.FS {
	walker := f.walker
	walker.StrictLinks = true
	return iofs.New(boundFS{ctx, f, walker})
}

// boundFS implements iofs.Tree.
type boundFS struct {
	ctx    context.Context
	fsys   *FS
	walker paths.Walker
}

func (b boundFS) Open(name string) (fs.File, error) {
	if b.fsys.closed.Load() {
		return nil, fs.ErrClosed
	}
	h, err := b.walker.Open(b.ctx, name, os.O_RDONLY, 0)
	if errors.Is(err, syscall.EISDIR) {
		return b.openDir(name)
	}
	if err != nil {
		return nil, err
	}
	return iofs.NewFile(name, boundFile{b.ctx, &File{h: h, fsys: b.fsys, name: name, flag: os.O_RDONLY}}), nil
}

func (b boundFS) openDir(name string) (fs.File, error) {
	info, err := b.Stat(name, true)
	if err != nil {
		return nil, err
	}
	var after string
	return iofs.NewDir(name, info, func() (page []fs.FileInfo, more bool, _ error) {
		if b.fsys.closed.Load() {
			return nil, false, fs.ErrClosed
		}
		entries, more, err := b.walker.List(b.ctx, name, after)
		if err != nil {
			return nil, false, err
		}
		for _, e := range entries {
			page = append(page, fileInfo(e.Name, e.Attr))
			after = e.Name
		}
		return page, more, nil
	}), nil
}

func (b boundFS) Stat(name string, follow bool) (fs.FileInfo, error) {
	if b.fsys.closed.Load() {
		return nil, fs.ErrClosed
	}
	a, err := b.walker.Stat(b.ctx, name, follow)
	if err != nil {
		return nil, err
	}
	return fileInfo(name, a), nil
}

func (b boundFS) ReadLink(name string) (string, error) {
	if b.fsys.closed.Load() {
		return "", fs.ErrClosed
	}
	a, err := b.walker.Stat(b.ctx, name, false)
	if err != nil {
		return "", err
	}
	if a.Mode&syscall.S_IFMT != syscall.S_IFLNK {
		return "", syscall.EINVAL
	}
	return b.walker.FS.Readlink(b.ctx, a.Inode)
}

// boundFile implements iofs.Content. It checks its context before each transfer, because a native
// call may succeed if it does not have to wait, and a canceled io.Copy would then go on.
type boundFile struct {
	ctx  context.Context
	file *File
}

func (b boundFile) closed() bool { return b.file.closed.Load() || b.file.fsys.closed.Load() }

// check returns the error of a transfer that must not start.
func (b boundFile) check(op string) error {
	if b.closed() {
		return iofs.PathError(op, b.file.name, fs.ErrClosed)
	}
	return iofs.PathError(op, b.file.name, b.ctx.Err())
}

func (b boundFile) Info() fs.FileInfo {
	a, _ := b.file.h.Attr()
	return fileInfo(b.file.name, a)
}

func (b boundFile) ReadAt(p []byte, off int64) (int, error) {
	if err := b.check("read"); err != nil {
		return 0, err
	}
	return b.file.ReadAt(b.ctx, p, off)
}

func (b boundFile) WriteAt(p []byte, off int64) (int, error) {
	if err := b.check("write"); err != nil {
		return 0, err
	}
	return b.file.WriteAt(b.ctx, p, off)
}

func (b boundFile) Close() error {
	if b.file.closed.Load() {
		return iofs.PathError("close", b.file.name, fs.ErrClosed)
	}
	return b.file.Close(b.ctx)
}
