package mount

import (
	"context"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/fusemount"
	"strake/files/node"
	"strake/internal/call"
)

const (
	forever = 10 * 365 * 24 * time.Hour
	// maxKept bounds the files that a snapshot's mount keeps open, so that their reads need not
	// load the extents.
	maxKept = 256
)

// snapshot answers the kernel's requests for a file system that cannot change. The kernel caches
// all names, their absence, attributes, listings and pages indefinitely, and opens files by itself. So
// none of the package's rules is needed, and a node ID is the inode number, except for the top
// directory.
type snapshot struct {
	fuse.RawFileSystem
	live *fileSystem // answers the requests that cache nothing

	mu   sync.Mutex
	kept map[files.Inode]*node.Handle // guarded by mu
}

func newSnapshot(live *fileSystem) *snapshot {
	return &snapshot{RawFileSystem: fuse.NewDefaultRawFileSystem(), live: live, kept: map[files.Inode]*node.Handle{}}
}

func (s *snapshot) describe(a node.Attr, out *fuse.EntryOut) {
	out.NodeId, out.Attr = uint64(a.Inode), s.live.attributes(a)
	out.SetEntryTimeout(forever)
	out.SetAttrTimeout(forever)
}

func (s *snapshot) Lookup(_ <-chan struct{}, in *fuse.InHeader, name string, out *fuse.EntryOut) fuse.Status {
	return s.live.requests.Run(in, func(ctx context.Context) error {
		a, err := s.live.fs.Lookup(ctx, s.live.ids.Inode(in.NodeId), name)
		if err == syscall.ENOENT {
			*out = fuse.EntryOut{} // The node ID 0 makes the kernel cache the absence.
			out.SetEntryTimeout(forever)
			return nil
		}
		s.describe(a, out)
		return err
	})
}

func (s *snapshot) GetAttr(_ <-chan struct{}, in *fuse.GetAttrIn, out *fuse.AttrOut) fuse.Status {
	return s.live.requests.Run(&in.InHeader, func(ctx context.Context) error {
		a, _, err := s.live.fs.GetAttr(ctx, s.live.ids.Inode(in.NodeId))
		out.Attr = s.live.attributes(a)
		out.SetTimeout(forever)
		return err
	})
}

func (s *snapshot) OpenDir(cancel <-chan struct{}, in *fuse.OpenIn, out *fuse.OpenOut) fuse.Status {
	out.OpenFlags = fuse.FOPEN_CACHE_DIR | fuse.FOPEN_KEEP_CACHE
	return s.live.OpenDir(cancel, in, out)
}

func (s *snapshot) ReadDirPlus(_ <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return s.live.listWithAttributes(in, out, forever, func(e node.Entry, _ time.Duration, out *fuse.EntryOut) { s.describe(e.Attr, out) })
}

// Open returns ENOSYS, which makes the kernel open files without asking. That saves two requests for each file.
func (s *snapshot) Open(<-chan struct{}, *fuse.OpenIn, *fuse.OpenOut) fuse.Status { return fuse.ENOSYS }

func (s *snapshot) Read(_ <-chan struct{}, in *fuse.ReadIn, buf []byte) (result fuse.ReadResult, _ fuse.Status) {
	status := s.live.requests.Run(&in.InHeader, func(ctx context.Context) error {
		file := storedFile{s.live.fs, files.Inode(in.NodeId)}
		h, err := file.fs.Open(ctx, file.inode, false)
		if err != nil {
			return err
		}
		defer s.keep(ctx, h)
		read := s.live.requests.Read
		if in.Flags&syscall.O_DIRECT != 0 { // The program chooses its own sizes.
			read = s.live.requests.ReadThrough
		}
		a, _ := h.Attr()
		result, err = read(ctx, fusemount.File{ID: in.NodeId, Size: int64(a.Size), Source: file}, buf[:in.Size], int64(in.Offset))
		call.End(ctx, int(in.Size), err)
		return err
	})
	if status != fuse.OK {
		return nil, status // go-fuse ignores the status if there is a result
	}
	return result, fuse.OK
}

// keep takes ownership of a handle. It keeps one handle for each file that needs several reads, and evicts
// an arbitrary handle if there are too many.
func (s *snapshot) keep(ctx context.Context, h *node.Handle) {
	a, _ := h.Attr()
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.Size <= ioSize || s.kept[a.Inode] != nil {
		_ = h.Close(ctx) // It was only read.
		return
	}
	for inode, other := range s.kept {
		if len(s.kept) < maxKept {
			break
		}
		_ = other.Close(ctx)
		delete(s.kept, inode)
	}
	s.kept[a.Inode] = h
}

// storedFile is the fusemount.Source of a snapshot's file. A prefetch outlives its request, so each
// read opens the file.
type storedFile struct {
	fs    *node.FS
	inode files.Inode
}

func (f storedFile) ReadAt(ctx context.Context, p []byte, offset int64) (int, error) {
	h, err := f.fs.Open(ctx, f.inode, false)
	if err != nil {
		return 0, err
	}
	defer h.Close(ctx)
	return h.ReadAt(ctx, p, uint64(offset))
}

func (f storedFile) Prefetch(ctx context.Context, p []byte, offset int64) error {
	n, err := f.ReadAt(ctx, p, offset)
	if err == nil && n < len(p) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// The other requests are answered as for a live file system.

func (s *snapshot) ReadDir(cancel <-chan struct{}, in *fuse.ReadIn, out *fuse.DirEntryList) fuse.Status {
	return s.live.ReadDir(cancel, in, out)
}

func (s *snapshot) ReleaseDir(in *fuse.ReleaseIn) { s.live.ReleaseDir(in) }

func (s *snapshot) Readlink(cancel <-chan struct{}, in *fuse.InHeader) ([]byte, fuse.Status) {
	return s.live.Readlink(cancel, in)
}

func (s *snapshot) GetXAttr(cancel <-chan struct{}, in *fuse.InHeader, name string, dest []byte) (uint32, fuse.Status) {
	return s.live.GetXAttr(cancel, in, name, dest)
}

func (s *snapshot) ListXAttr(cancel <-chan struct{}, in *fuse.InHeader, dest []byte) (uint32, fuse.Status) {
	return s.live.ListXAttr(cancel, in, dest)
}

func (s *snapshot) StatFs(cancel <-chan struct{}, in *fuse.InHeader, out *fuse.StatfsOut) fuse.Status {
	return s.live.StatFs(cancel, in, out)
}
