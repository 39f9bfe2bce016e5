package datasetmount

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/client/dataset"
	"strake/files/fusemount"
	"strake/internal/call"
	"strake/internal/errs"
)

const (
	forever   = 10 * 365 * 24 * time.Hour
	blockSize = 4096
	// dots is the number of directory offsets that "." and ".." take.
	dots = 2
)

// fileSystem answers the kernel's requests.
type fileSystem struct {
	fuse.RawFileSystem
	view
	requests *fusemount.Requests
	owner    fuse.Owner
	// noOpen is set before the first request if the kernel can open files by itself.
	noOpen bool
}

func newFileSystem(ctx context.Context, v view, o Options) *fileSystem {
	return &fileSystem{RawFileSystem: fuse.NewDefaultRawFileSystem(), view: v, requests: fusemount.NewRequests(ctx, o.Timeout, o.Stalls, o.Logger),
		owner: fuse.Owner{Uid: uint32(os.Getuid()), Gid: uint32(os.Getgid())}}
}

// Connect implements fusemount.Connected.
func (f *fileSystem) Connect(k *fusemount.Kernel) { f.noOpen = k.Offers(fuse.CAP_NO_OPEN_SUPPORT) }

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

// withNode serves a request with the entry of its node.
func (f *fileSystem) withNode(in *fuse.InHeader, serve func(context.Context, dataset.Entry) error) fuse.Status {
	return f.requests.Run(in, func(ctx context.Context) error {
		e, err := f.node(ctx, in.NodeId)
		if err != nil {
			return err
		}
		return serve(ctx, e)
	})
}

func (f *fileSystem) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return f.withNode(in, func(ctx context.Context, dir dataset.Entry) error {
		e, err := f.data.Lookup(ctx, path.Join(dir.Name, name))
		if errors.Is(err, dataset.ErrNoEntry) {
			*out = fuse.EntryOut{} // node 0 makes the kernel cache the absence
			out.SetEntryTimeout(forever)
			return nil
		}
		if err == nil {
			e, err = f.show(ctx, e)
		}
		f.describe(e, out)
		return err
	})
}

func (f *fileSystem) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return f.withNode(&in.InHeader, func(_ context.Context, e dataset.Entry) error {
		out.Attr = f.attributes(e)
		out.SetTimeout(forever)
		return nil
	})
}

func (f *fileSystem) Readlink(_ <-chan struct{}, in *fuse.InHeader) (target []byte, _ fuse.Status) {
	status := f.withNode(in, func(_ context.Context, e dataset.Entry) error {
		target = []byte(e.Target)
		return nil
	})
	return target, status
}

// GetXAttr and ListXAttr report that there are no extended attributes. Some programs fail on EOPNOTSUPP.
func (f *fileSystem) GetXAttr(<-chan struct{}, *fuse.InHeader, string, []byte) (uint32, fuse.Status) {
	return 0, fuse.ENOATTR
}

func (f *fileSystem) ListXAttr(<-chan struct{}, *fuse.InHeader, []byte) (uint32, fuse.Status) {
	return 0, fuse.OK
}

func (f *fileSystem) StatFs(_ <-chan struct{}, _ *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	info := f.data.Info()
	*out = fuse.StatfsOut{Bsize: blockSize, Frsize: blockSize, NameLen: dataset.MaxComponentBytes,
		Blocks: uint64(info.TarBytes / blockSize), Files: uint64(1 + info.Files + info.Directories + info.Symlinks)}
	return fuse.OK
}

// Open is called only once if the kernel supports skipping opens, which saves two requests for each file.
func (f *fileSystem) Open(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	if f.noOpen {
		return fuse.ENOSYS
	}
	out.OpenFlags = fuse.FOPEN_KEEP_CACHE
	return fuse.OK
}

func (f *fileSystem) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (fuse.ReadResult, fuse.Status) {
	var result fuse.ReadResult
	status := f.withNode(&in.InHeader, func(ctx context.Context, e dataset.Entry) (err error) {
		read := f.requests.Read
		if in.Flags&syscall.O_DIRECT != 0 { // the program chooses its own sizes
			read = f.requests.ReadThrough
		}
		result, err = read(ctx, fusemount.File{ID: e.ID, Size: e.Size, Source: &content{f.data, e}}, buf[:in.Size], int64(in.Offset))
		call.End(ctx, int(in.Size), err)
		return err
	})
	if status != fuse.OK {
		return nil, status // go-fuse ignores the status if there is a result
	}
	return result, fuse.OK
}

// content is the fusemount.Source of a file.
type content struct {
	data *dataset.Dataset
	file dataset.Entry
}

func (c *content) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	return c.data.ReadAt(ctx, c.file, p, offset)
}

// Prefetch reads a batch of two halves. For a single range the client would prefetch too, and copy all data once more.
func (c *content) Prefetch(ctx context.Context, p []byte, offset int64) error {
	first, second := c.file, c.file
	first.Offset, first.Size = c.file.Offset+offset, int64(len(p)/2)
	second.Offset, second.Size = first.Offset+first.Size, int64(len(p))-first.Size
	return c.data.ReadFiles(ctx, []dataset.Entry{first, second}, [][]byte{p[:first.Size], p[first.Size:]})
}

func (f *fileSystem) OpenDir(_ <-chan struct{}, _ *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_CACHE_DIR | fuse.FOPEN_KEEP_CACHE
	return fuse.OK
}

func (f *fileSystem) ReadDir(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.withNode(&in.InHeader, func(ctx context.Context, dir dataset.Entry) error {
		return f.list(ctx, dir, in.Offset, func(name fuse.DirEntry, _ dataset.Entry) bool { return out.AddDirEntry(name) })
	})
}

func (f *fileSystem) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return f.withNode(&in.InHeader, func(ctx context.Context, dir dataset.Entry) error {
		return f.list(ctx, dir, in.Offset, func(name fuse.DirEntry, e dataset.Entry) bool {
			entry := out.AddDirLookupEntry(name)
			if entry != nil && name.Off > dots {
				f.describe(e, entry)
			}
			return entry != nil
		})
	})
}

// list passes a directory's entries after an offset to add, until it returns false.
func (f *fileSystem) list(ctx context.Context, dir dataset.Entry, after uint64, add func(fuse.DirEntry, dataset.Entry) bool) error {
	emit := func(name string, offset uint64, e dataset.Entry) bool {
		return offset <= after || add(fuse.DirEntry{Name: name, Ino: e.ID, Mode: f.attributes(e).Mode, Off: offset}, e)
	}
	if after < dots {
		parent, err := f.data.Lookup(ctx, path.Dir(dir.Name))
		if dir.ID == dataset.RootID || parent.ID == f.top.ID {
			parent.ID = dataset.RootID
		}
		if err != nil || !emit(".", 1, dir) || !emit("..", 2, parent) {
			return errs.Wrap(err, "list %s", dir.Name)
		}
	}
	for e, err := range f.data.List(ctx, dir, max(after, dots)-dots) {
		name := path.Base(e.Name)
		if err == nil {
			e, err = f.show(ctx, e)
		}
		if err != nil || !emit(name, e.ID+dots, e) {
			return err
		}
	}
	return nil
}
