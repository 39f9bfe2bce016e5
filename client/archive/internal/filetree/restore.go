package filetree

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"

	"strake/client/internal/pipeline"
	"strake/files"
	"strake/files/names"
	"strake/files/node"
	"strake/internal/errs"
	"strake/proto/filespb"
)

const (
	// pieceBytes is the most that one job reads. A file up to that size is one job.
	pieceBytes = 4 << 20
	workers    = 32
)

// Restorer creates the files of an index in a file system. A file that already has the right size and modification time
// is complete, so a second run resumes where the first stopped.
type Restorer struct {
	From *names.View
	To   *node.FS
	// Read reads from the image of a data volume. It is called concurrently.
	Read func(ctx context.Context, volume uint64, p []byte, off int64) error
	// Progress gets the number of additional bytes that are done, on the caller's goroutine.
	Progress func(bytes int64)
	// Salvage leaves out the files whose data is corrupt, instead of failing.
	Salvage bool

	// setsACLs says that either side has ACLs, so that each inode must be given its own, or lose those that it has inherited.
	setsACLs bool

	mu   sync.Mutex
	lost []string // guarded by mu
}

// item is a directory entry to restore.
type item struct {
	dir        files.Inode // in the new file system
	name, path string
	attr       *filespb.Attr
}

// Run restores all directory entries, and returns the paths that Salvage has left out. It calls filled once
// all entries exist, before it sets the attributes of the directories.
func (r *Restorer) Run(ctx context.Context, filled func() error) (lost []string, _ error) {
	root := r.From.Read(&filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: files.RootInode}}})
	top, err := r.To.Top(ctx)
	if err != nil {
		return nil, err
	}
	r.setsACLs = hasACLs(r.From) || top.AccessACL != "" || top.DefaultACL != ""
	dirs := []item{{dir: files.RootInode, attr: root.Attr}} // in this list, dir is the directory's own new inode
	links := hardLinks{first: map[uint64]item{}}
	err = pipeline.RunWide(ctx, workers, pieceBytes, func(p *pipeline.Pipeline) error {
		for i := 0; i < len(dirs); i++ {
			for _, e := range entries(r.From, dirs[i].attr.Inode) {
				it := item{dirs[i].dir, string(e.Name), dirs[i].path + "/" + string(e.Name), e.Attr}
				if err := r.create(ctx, p, &it, &links); err != nil {
					return err
				}
				if isDirectory(it.attr) {
					dirs = append(dirs, it)
				}
			}
		}
		return nil
	})
	if err == nil {
		err = r.createHardLinks(ctx, &links)
	}
	if err == nil {
		err = r.setDirectoryQuotas(ctx)
	}
	if err == nil {
		err = filled()
	}
	if err != nil {
		return nil, err
	}
	slices.Sort(r.lost)
	// Directories come last, because adding entries changes their times.
	return r.lost, pipeline.Run(ctx, workers, 0, func(p *pipeline.Pipeline) (err error) {
		for _, d := range dirs {
			if err = p.Go(func(ctx context.Context, _ []byte) error { return d.wrap(r.setAttributes(ctx, d.dir, d.attr)) }, nil); err != nil {
				break
			}
		}
		return err
	})
}

// create creates an item, or starts the jobs that create it. For a directory, it sets it.dir to the
// directory's own inode.
func (r *Restorer) create(ctx context.Context, p *pipeline.Pipeline, it *item, links *hardLinks) (err error) {
	switch special := *it; {
	case links.isExtraLink(*it): // createHardLinks creates it.
	case isDirectory(it.attr):
		it.dir, err = r.directory(ctx, *it)
	case kindOf(it.attr) == syscall.S_IFREG:
		err = r.file(ctx, p, *it)
	default:
		err = p.Go(func(ctx context.Context, _ []byte) error { return special.wrap(r.special(ctx, special)) }, nil)
	}
	return err
}

// wrap adds the item's path to an error.
func (it item) wrap(err error) error {
	if err == syscall.ENOSPC {
		err = errs.New(errs.NoSpace, "", "the file system is full").WithHint("raise its size with `strake fs set`, and restore again")
	}
	return errs.Wrap(err, "%q", it.path)
}

// setAttributes sets the time last, because that marks a file as complete.
func (r *Restorer) setAttributes(ctx context.Context, inode files.Inode, a *filespb.Attr) error {
	for _, xattr := range xattrs(r.From, a) {
		if _, err := r.To.SetXattr(ctx, &filespb.SetXattr{Inode: uint64(inode), Xattr: xattr}); err != nil {
			return err
		}
	}
	set := &filespb.SetAttr{Inode: uint64(inode), Mode: &a.Mode, Uid: &a.Uid, Gid: &a.Gid, Atime: &a.Atime, Mtime: &a.Mtime}
	if r.setsACLs { // An empty ACL must be present in the request.
		set.AccessAcl, set.DefaultAcl = append([]byte{}, a.AccessAcl...), append([]byte{}, a.DefaultAcl...)
	}
	_, err := r.To.SetAttr(ctx, set)
	return err
}

func (r *Restorer) directory(ctx context.Context, it item) (files.Inode, error) {
	a, err := r.To.Lookup(ctx, it.dir, it.name)
	if err == syscall.ENOENT {
		a, err = r.To.Mkdir(ctx, it.dir, it.name, it.attr.Mode, node.Creator{UID: it.attr.Uid, GID: it.attr.Gid})
	}
	return a.Inode, it.wrap(err)
}

// special restores a symbolic link, a pipe or a socket.
func (r *Restorer) special(ctx context.Context, it item) error {
	a, err := r.To.Lookup(ctx, it.dir, it.name)
	switch {
	case err != syscall.ENOENT:
	case it.attr.Mode&syscall.S_IFMT == syscall.S_IFLNK:
		a, err = r.To.Symlink(ctx, it.dir, it.name, string(target(r.From, it.attr.Inode)), node.Creator{UID: it.attr.Uid, GID: it.attr.Gid})
	default:
		a, err = r.To.Mknod(ctx, it.dir, it.name, it.attr.Mode, node.Creator{UID: it.attr.Uid, GID: it.attr.Gid})
	}
	if err != nil {
		return err
	}
	return r.setAttributes(ctx, a.Inode, it.attr)
}

// piece is a part of a file that lies in one extent.
type piece struct {
	volume          uint64
	off, address, n uint64 // bytes
}

func (r *Restorer) pieces(a *filespb.Attr) []piece { return piecesOf(extents(r.From, a), a.Size) }

// piecesOf splits the extents of a file of the given size into pieces.
func piecesOf(extents []*filespb.Extent, size uint64) (list []piece) {
	for _, e := range extents {
		start, end := e.Block*files.BlockSize, min((e.Block+e.Count)*files.BlockSize, size)
		for at := start; at < end; at += pieceBytes {
			list = append(list, piece{e.Volume, at, e.Address*files.BlockSize + at - start, min(pieceBytes, end-at)})
		}
	}
	return list
}

// file starts the jobs that restore a regular file. The jobs of a large file read in parallel and write in order.
func (r *Restorer) file(ctx context.Context, p *pipeline.Pipeline, it item) error {
	w, pieces := &writer{Restorer: r, item: it}, r.pieces(it.attr)
	if it.attr.Size <= pieceBytes {
		return p.Go(func(ctx context.Context, buf []byte) error {
			err := w.open(ctx)
			for i := 0; i < len(pieces) && err == nil && w.h != nil; i++ {
				err = w.write(ctx, pieces[i], buf, r.read(ctx, pieces[i], buf))
			}
			return cmp.Or(err, w.finish(ctx, err))
		}, func([]byte) error {
			r.Progress(int64(it.attr.Blocks * files.BlockSize))
			return nil
		})
	}
	if err := w.open(ctx); err != nil || w.h == nil {
		r.Progress(int64(it.attr.Blocks * files.BlockSize))
		return err
	}
	for _, part := range pieces {
		var failure error
		err := p.Go(func(ctx context.Context, buf []byte) error {
			failure = r.read(ctx, part, buf)
			return nil
		}, func(buf []byte) error {
			r.Progress(int64(part.n))
			return w.write(ctx, part, buf, failure)
		})
		if err != nil {
			return err // closing the node ends the handle
		}
	}
	return p.Then(func() error { return w.finish(ctx, nil) })
}

func (r *Restorer) read(ctx context.Context, part piece, buf []byte) error {
	return r.Read(ctx, part.volume, buf[:part.n], int64(part.address))
}

// writer writes one file.
type writer struct {
	*Restorer
	item
	h       *node.Handle // nil if the file is complete
	corrupt bool
}

func (w *writer) open(ctx context.Context) error {
	a, err := w.To.Lookup(ctx, w.dir, w.name)
	if err == nil && a.Size == w.attr.Size && a.Mtime == w.attr.Mtime {
		return nil
	}
	if err == nil { // a new inode avoids any lock that the interrupted process holds
		err = w.To.Remove(ctx, w.dir, w.name, false)
	}
	if err == nil || err == syscall.ENOENT {
		w.h, err = w.To.CreateFile(ctx, w.dir, w.name, 0, node.Creator{UID: w.attr.Uid, GID: w.attr.Gid})
	}
	return w.wrap(err)
}

// write writes a piece, unless reading it has failed.
func (w *writer) write(ctx context.Context, part piece, buf []byte, err error) error {
	w.corrupt = w.corrupt || w.Salvage && errors.Is(err, errs.Corrupt)
	if w.corrupt {
		return nil
	}
	if err == nil {
		_, err = w.h.WriteAt(ctx, buf[:part.n], part.off)
	}
	return w.wrap(err)
}

// finish closes the file. Unless something has failed, it then gives it the attributes that mark it as complete.
func (w *writer) finish(ctx context.Context, failure error) error {
	if w.h == nil {
		return nil
	}
	a, _ := w.h.Attr()
	switch err := cmp.Or(w.h.Truncate(ctx, w.attr.Size), w.h.Close(ctx)); { // the file may end in a hole
	case err != nil || failure != nil:
		return w.wrap(err)
	case !w.corrupt:
		return w.wrap(w.setAttributes(ctx, a.Inode, w.attr))
	}
	w.noteLost(w.path)
	return w.wrap(w.To.Remove(ctx, w.dir, w.name, false))
}

func (r *Restorer) noteLost(path string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost = append(r.lost, path)
}
