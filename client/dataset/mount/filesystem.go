package mount

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/client/dataset"
	"strake/internal/errs"
)

const (
	forever   = 10 * 365 * 24 * time.Hour
	blockSize = 4096
	// dots is the number of directory offsets that "." and ".." take.
	dots = 2
)

// fileSystem answers the kernel's requests. It ignores interrupts, as a disk does: a
// read ends by itself, with an error if the cell stays unreachable.
type fileSystem struct {
	fuse.RawFileSystem
	ctx   context.Context // ends with the mount
	data  *dataset.Dataset
	log   *slog.Logger
	owner fuse.Owner
	// noOpen is set before the first request if the kernel can open files by itself.
	noOpen bool
}

func newFileSystem(ctx context.Context, d *dataset.Dataset, log *slog.Logger) *fileSystem {
	return &fileSystem{RawFileSystem: fuse.NewDefaultRawFileSystem(), ctx: ctx, data: d, log: log,
		owner: fuse.Owner{Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid())}}
}

func (f *fileSystem) Init(s *fuse.Server) {
	f.noOpen = s.KernelSettings().Flags64()&fuse.CAP_NO_OPEN_SUPPORT != 0
}

func (f *fileSystem) status(err error) fuse.Status {
	if err == nil {
		return fuse.OK
	}
	f.log.Error("request failed", "err", err)
	return fuse.EIO
}

func (f *fileSystem) attributes(e dataset.Entry) fuse.Attr {
	mode, size := uint32(syscall.S_IFREG), uint64(e.Size)
	switch e.Mode.Type() {
	case fs.ModeDir:
		mode, size = syscall.S_IFDIR, blockSize
	case fs.ModeSymlink:
		mode, size = syscall.S_IFLNK, uint64(len(e.Target))
	}
	t := uint64(e.ModTime.Unix())
	// A link count of 1 tells find(1) that a directory's number of subdirectories is unknown.
	return fuse.Attr{Ino: e.ID, Mode: mode | uint32(e.Mode.Perm()), Nlink: 1, Owner: f.owner,
		Size: size, Blocks: (size + 511) / 512, Blksize: blockSize, Atime: t, Mtime: t, Ctime: t}
}

func (f *fileSystem) describe(e dataset.Entry, out *fuse.EntryOut) {
	out.NodeId, out.Attr = e.ID, f.attributes(e)
	out.SetEntryTimeout(forever)
	out.SetAttrTimeout(forever)
}

func (f *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	e, err := f.data.ByID(f.ctx, in.NodeId)
	if err == nil {
		e, err = f.data.Lookup(f.ctx, path.Join(e.Name, name))
	}
	switch {
	case errors.Is(err, dataset.ErrNoEntry):
		*out = fuse.EntryOut{} // node 0 makes the kernel cache the absence
		out.SetEntryTimeout(forever)
	case err != nil:
		return f.status(err)
	default:
		f.describe(e, out)
	}
	return fuse.OK
}

func (f *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	e, err := f.data.ByID(f.ctx, in.NodeId)
	out.Attr = f.attributes(e)
	out.SetTimeout(forever)
	return f.status(err)
}

func (f *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	e, err := f.data.ByID(f.ctx, in.NodeId)
	return []byte(e.Target), f.status(err)
}

func (f *fileSystem) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	info := f.data.Info()
	*out = fuse.StatfsOut{Bsize: blockSize, Frsize: blockSize, NameLen: dataset.MaxComponentBytes,
		Blocks: uint64(info.TarBytes / blockSize), Files: uint64(1 + info.Files + info.Directories + info.Symlinks)}
	return fuse.OK
}

// Open is called once if the kernel can do without it, which saves two requests for each file.
func (f *fileSystem) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if f.noOpen {
		return fuse.ENOSYS
	}
	out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	return fuse.OK
}

func (f *fileSystem) Flush(<-chan struct{}, *fuse.FlushIn) fuse.Status { return fuse.ENOSYS }

func (f *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	e, err := f.data.ByID(f.ctx, in.NodeId)
	if err != nil {
		return nil, f.status(err)
	}
	n, err := f.data.ReadAt(f.ctx, e, buf[:in.Size], int64(in.Offset))
	if err != nil {
		return nil, f.status(err) // go-fuse ignores the status if there is a result
	}
	return fuse.ReadResultData(buf[:n]), fuse.OK
}

func (f *fileSystem) OpenDir(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_CACHE_DIR | fuse.FOPEN_KEEP_CACHE
	return fuse.OK
}

func (f *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.status(f.list(in, func(name fuse.DirEntry, _ dataset.Entry) bool { return out.AddDirEntry(name) }))
}

func (f *fileSystem) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.status(f.list(in, func(name fuse.DirEntry, e dataset.Entry) bool {
		entry := out.AddDirLookupEntry(name)
		if entry != nil && name.Off > dots {
			f.describe(e, entry)
		}
		return entry != nil
	}))
}

// list passes a directory's entries after the request's offset to add, until it returns false.
func (f *fileSystem) list(in *fuse.ReadIn, add func(fuse.DirEntry, dataset.Entry) bool) error {
	emit := func(name string, offset uint64, e dataset.Entry) bool {
		return offset <= in.Offset || add(fuse.DirEntry{Name: name, Ino: e.ID, Mode: f.attributes(e).Mode, Off: offset}, e)
	}
	dir, err := f.data.ByID(f.ctx, in.NodeId)
	if err != nil {
		return err
	}
	if in.Offset < dots {
		parent, err := f.data.Lookup(f.ctx, path.Dir(dir.Name))
		if err != nil || !emit(".", 1, dir) || !emit("..", 2, parent) {
			return errs.Wrap(err, "list %s", dir.Name)
		}
	}
	for e, err := range f.data.List(f.ctx, dir, max(in.Offset, dots)-dots) {
		if err != nil || !emit(path.Base(e.Name), e.ID+dots, e) {
			return err
		}
	}
	return nil
}
