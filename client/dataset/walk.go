package dataset

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"golang.org/x/sync/errgroup"

	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

const (
	// sortedNames is how many names of one directory are held in memory and sorted together.
	sortedNames = 1 << 19
	// statBatch is how many files are examined in parallel before they are passed on.
	statBatch = 1024
)

// walker lists a directory tree, depth first and in order of names.
type walker struct {
	workers     int
	dereference bool
	indexed     bool // the version gets an index of samples
	skip        func(name string, isDir bool) bool
	add         func(item) error
	parents     []fs.FileInfo
	links       int // how many dereferenced links lead to the current directory; counted only if indexed
}

// walk adds the contents of the directory at dir, with prefix before their names.
func (w *walker) walk(ctx context.Context, dir, prefix string, info fs.FileInfo) error {
	if slices.ContainsFunc(w.parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }) {
		return errLoop(dir)
	}
	w.parents = append(w.parents, info)
	defer func() { w.parents = w.parents[:len(w.parents)-1] }()
	f, err := os.OpenFile(dir, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return hostError(err)
	}
	defer f.Close()
	for {
		names, err := f.Readdirnames(sortedNames)
		if err == io.EOF {
			return nil
		} else if err != nil {
			return hostError(err)
		}
		names = slices.DeleteFunc(names, func(name string) bool { return w.skip(prefix+name, false) }) // even a dangling link
		slices.Sort(names)
		for batch := range slices.Chunk(names, statBatch) {
			infos, err := w.stat(ctx, dir, batch)
			for i := 0; err == nil && i < len(batch); i++ {
				err = w.visit(ctx, dir+"/"+batch[i], prefix+batch[i], infos[i])
			}
			if err != nil {
				return err
			}
		}
	}
}

// stat examines files in parallel, which hides the latency of a network file system.
func (w *walker) stat(ctx context.Context, dir string, names []string) ([]fs.FileInfo, error) {
	stat := os.Lstat
	if w.dereference {
		stat = os.Stat
	}
	infos := make([]fs.FileInfo, len(names))
	var group errgroup.Group
	for first := range min(w.workers, len(names)) {
		group.Go(func() (err error) {
			for i := first; i < len(names) && err == nil; i += w.workers {
				infos[i], err = stat(dir + "/" + names[i])
			}
			return hostError(err)
		})
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	return infos, ctx.Err()
}

func (w *walker) visit(ctx context.Context, path, name string, info fs.FileInfo) (err error) {
	if target, isLink := w.dereferencedLink(path); isLink {
		if !filepath.IsAbs(target) && repeatsSamples(name, target, info.IsDir(), w.links > 0, w.skip) {
			return w.add(linkItem(name, target, info))
		}
		w.links++
		defer func() { w.links-- }()
	}
	it := item{name: name, Value: index.Value{Mode: int64(info.Mode().Perm()), Time: info.ModTime().Unix()}}
	switch info.Mode().Type() {
	case 0:
		it = fileItem(path, name, info)
	case fs.ModeDir:
		if w.skip(name, true) {
			return nil
		}
		it.Mode |= index.TypeDir
	case fs.ModeSymlink:
		it.Mode |= index.TypeSymlink
		if it.Target, err = os.Readlink(path); err != nil {
			return hostError(err)
		}
	default:
		it.special = true
	}
	if err := w.add(it); err != nil || !info.IsDir() {
		return err
	}
	return w.walk(ctx, path, name+"/", info)
}

// dereferencedLink returns the target of a link that an indexed import follows. It makes an absolute target
// relative if it can.
func (w *walker) dereferencedLink(path string) (target string, isLink bool) {
	if !w.dereference || !w.indexed {
		return "", false
	}
	target, err := os.Readlink(path)
	if err != nil { // It is no link.
		return "", false
	}
	dir, _ := filepath.Abs(filepath.Dir(path)) // After an error, Rel fails too.
	if relative, err := filepath.Rel(dir, target); err == nil {
		return relative, true
	}
	return target, true
}

func fileItem(path, name string, info fs.FileInfo) item {
	return item{name: name, Value: index.Value{Mode: index.TypeFile | int64(info.Mode().Perm()), Time: info.ModTime().Unix(), Size: info.Size()},
		readAt: func(_ context.Context, p []byte, offset int64) error { return readFile(path, info, p, offset) }}
}

// readFile reads part of a file, and fails if the file differs from when it was listed.
func readFile(path string, listed fs.FileInfo, p []byte, offset int64) error {
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0) // it may be a FIFO by now
	if errors.Is(err, fs.ErrNotExist) {
		return errChanged(path)
	} else if err != nil {
		return hostError(err)
	}
	defer f.Close()
	_, err = f.ReadAt(p, offset)
	if changed := checkUnchanged(f, listed); changed != nil {
		return changed
	}
	if err == io.EOF {
		return errChanged(path)
	}
	return hostError(err)
}

func checkUnchanged(f *os.File, before fs.FileInfo) error {
	now, err := f.Stat()
	if err != nil {
		return hostError(err)
	}
	if !os.SameFile(now, before) || now.Size() != before.Size() || !now.ModTime().Equal(before.ModTime()) || changeTime(now) != changeTime(before) {
		return errChanged(f.Name())
	}
	return nil
}

// changeTime returns the ctime, which reveals even a writer that restores the modification time.
func changeTime(info fs.FileInfo) syscall.Timespec { return info.Sys().(*syscall.Stat_t).Ctim }

func errChanged(path string) error {
	return errs.New(errs.Conflict, "", "%s changed during the import", path).
		WithHint("stop the program that writes it, then run the same import again")
}

func errLoop(path string) error {
	return errs.New(errs.InvalidArgument, "", "%s leads back to a directory that contains it", path).
		WithHint("remove the link, or import without --dereference")
}
