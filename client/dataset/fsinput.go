package dataset

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path"
	"syscall"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/packed"
	"strake/internal/errs"
)

// PathIn is like [Path] for a directory or a file in fsys, such as a strake file system or another
// dataset. Its regular files must implement [io.ReaderAt], and several are opened at once. The
// import fails with ErrConflict if a file's size or time changes while it is read. The label names
// the input in errors.
func PathIn(label string, fsys fs.FS, name string) Input {
	return Input{label: label, inFS: &fsPath{fsys, name}}
}

// fsPath is a file or a directory in an fs.FS.
type fsPath struct {
	fsys fs.FS
	name string
}

// each implements Input.each.
func (p fsPath) each(ctx context.Context, o *ImportOptions, skip func(name string, isDir bool) bool, add func(item) error) error {
	info, err := fs.Stat(p.fsys, p.name)
	if err != nil {
		return fsError(err)
	}
	if info.IsDir() {
		if err := add(topItem(info)); err != nil {
			return err
		}
		return fsWalker{o.Dereference, o.Index, skip, add}.walk(p, "", 0)
	}
	it, err := p.item(path.Base(p.name), info)
	if err != nil {
		return err
	}
	it.single = true
	if it.special || o.storesWhole(p.name) {
		return add(it)
	}
	switch isArchive, err := packed.IsArchive(p.name, it.reader(ctx)); {
	case err != nil:
		return err
	case isArchive:
		return readArchive(it.reader(ctx), o, add)
	}
	return add(it)
}

// item returns the member for the path, which info describes.
func (p fsPath) item(name string, info fs.FileInfo) (it item, err error) {
	it = item{name: name, Value: index.Value{Mode: int64(info.Mode().Perm()), Time: info.ModTime().Unix()}}
	switch info.Mode().Type() {
	case 0:
		it.Mode |= index.TypeFile
		it.Size, it.remote = info.Size(), true
		it.readAt = func(_ context.Context, buf []byte, offset int64) error { return p.readAt(info, buf, offset) }
	case fs.ModeDir:
		it.Mode |= index.TypeDir
	case fs.ModeSymlink:
		it.Mode |= index.TypeSymlink
		it.Target, err = fs.ReadLink(p.fsys, p.name)
	default:
		it.special = true
	}
	return it, fsError(err)
}

// readAt reads part of the file, and fails if the file differs from when it was listed.
func (p fsPath) readAt(listed fs.FileInfo, buf []byte, offset int64) error {
	f, err := p.fsys.Open(p.name)
	if errors.Is(err, fs.ErrNotExist) {
		return errChanged(p.name)
	} else if err != nil {
		return fsError(err)
	}
	defer f.Close()
	r, ok := f.(io.ReaderAt)
	if !ok {
		return errs.New(errs.InvalidArgument, "", "%s does not implement io.ReaderAt", p.name)
	}
	n, err := r.ReadAt(buf, offset)
	if err != nil && err != io.EOF {
		return fsError(err)
	}
	now, err := f.Stat()
	if err != nil {
		return fsError(err)
	}
	if n < len(buf) || now.Size() != listed.Size() || !now.ModTime().Equal(listed.ModTime()) {
		return errChanged(p.name)
	}
	return nil
}

// fsWalker lists a directory tree of an fs.FS, depth first and in order of names.
type fsWalker struct {
	dereference bool
	indexed     bool // the version gets an index of samples
	skip        func(name string, isDir bool) bool
	add         func(item) error
}

// walk adds the contents of a directory, with prefix before their names. links counts the symbolic
// links that led there.
func (w fsWalker) walk(dir fsPath, prefix string, links int) error {
	entries, err := fs.ReadDir(dir.fsys, dir.name)
	if err != nil {
		return fsError(err)
	}
	for _, e := range entries {
		if w.skip(prefix+e.Name(), false) {
			continue
		}
		if err := w.visit(fsPath{dir.fsys, path.Join(dir.name, e.Name())}, prefix+e.Name(), e, links); err != nil {
			return err
		}
	}
	return nil
}

func (w fsWalker) visit(p fsPath, name string, e fs.DirEntry, links int) error {
	info, err := e.Info()
	if w.dereference && e.Type() == fs.ModeSymlink {
		links++
		info, err = fs.Stat(p.fsys, p.name)
		if err == nil && w.indexed {
			target, err := fs.ReadLink(p.fsys, p.name)
			if err == nil && !path.IsAbs(target) && repeatsSamples(name, target, info.IsDir(), links > 1, w.skip) {
				return w.add(linkItem(name, target, info))
			}
		}
		if err == nil && info.IsDir() && (links > maxSymlinks || p.hasAncestor(info)) {
			return errLoop(p.name)
		}
	}
	if err != nil {
		return fsError(err)
	}
	if info.IsDir() && w.skip(name, true) {
		return nil
	}
	it, err := p.item(name, info)
	if err != nil {
		return err
	}
	if err := w.add(it); err != nil || !info.IsDir() {
		return err
	}
	return w.walk(p, name+"/", links)
}

// hasAncestor reports whether dir is an ancestor of the path. It can detect that only if the file system has
// inode numbers.
func (p fsPath) hasAncestor(dir fs.FileInfo) bool {
	want, ok := dir.Sys().(*syscall.Stat_t)
	for name := p.name; ok && name != "."; {
		name = path.Dir(name)
		parent, err := fs.Stat(p.fsys, name)
		if err != nil {
			return false
		}
		if got, ok := parent.Sys().(*syscall.Stat_t); ok && got.Dev == want.Dev && got.Ino == want.Ino {
			return true
		}
	}
	return false
}

// fsError gives an error of an fs.FS a kind, unless it has one.
func fsError(err error) error {
	switch {
	case errors.Is(err, syscall.EXDEV):
		return &errs.Error{Kind: errs.InvalidArgument, Message: "a symbolic link leads out of the file system", Cause: err,
			Hint: "import without --dereference, or from a mount"}
	case errs.KindOf(err) != errs.Internal:
		return err
	}
	return hostError(err)
}
