package filesystems

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"

	"strake/client"
	"strake/files/node"
	"strake/files/paths"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// Open holds the parameters of fs.open.
type Open struct {
	Path
	NewMode
	Access   string `json:"access"` // as in Python's open, without the b
	ExpectID string `json:"expect_id"`
}

func flagsOf(access string) (flags int, ok bool) {
	const w, rw, create = os.O_WRONLY, os.O_RDWR, os.O_CREATE
	flags, ok = map[string]int{"r": os.O_RDONLY, "r+": rw, "w": w | create | os.O_TRUNC, "w+": rw | create | os.O_TRUNC,
		"x": w | create | os.O_EXCL, "x+": rw | create | os.O_EXCL, "a": w | create | os.O_APPEND, "a+": rw | create | os.O_APPEND}[access]
	return flags, ok
}

// File is an open file. It is safe for concurrent use.
type File struct {
	name, id string
	flags    int
	gone     <-chan struct{}
	reader   *paths.PrefetchReader
	release  func()

	mu sync.RWMutex // Close waits for the requests in progress
	h  *node.Handle // nil after Close
}

// Open opens a regular file.
func (p *Pool) Open(ctx context.Context, c Caller, r Open) (f *File, err error) {
	flags, ok := flagsOf(r.Access)
	if !ok || r.ExpectID != "" && flags != os.O_RDONLY {
		return nil, errs.New(errs.InvalidArgument, "open "+r.String(), "the access %.16q is not valid here", r.Access)
	}
	err = p.walk(ctx, c, "open", r.Path, func(s *shared, w paths.Walker) error {
		if err := s.fs.CheckUser(c.User.UID); err != nil {
			return err
		}
		mode := r.apply(&w)
		h, err := w.Open(ctx, string(r.Path.Path), flags, mode)
		if err != nil {
			return err
		}
		h.SetUser(c.User.UID)
		a, _ := h.Attr()
		id := fmt.Sprintf("%s-%d-%d", c.Cell.ID(), s.fs.ID(), a.Inode)
		if r.ExpectID != "" && r.ExpectID != id {
			_ = h.Close(ctx) // the handle is read-only, so nothing can be lost
			return errs.New(errs.Conflict, "", "the path now refers to another file").WithHint("open it anew")
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		s.users++
		f = &File{name: r.String(), id: id, flags: flags, gone: c.Gone, h: h, reader: s.reader, release: func() { p.release(s) }}
		return nil
	})
	return f, err
}

// do runs a request, unless the file is closed or its access mode is wrongMode.
func (f *File) do(verb string, wrongMode int, run func() error) error {
	f.mu.RLock()
	defer f.mu.RUnlock()
	if f.h == nil || f.flags&syscall.O_ACCMODE == wrongMode {
		return typed(syscall.EBADF, verb+" "+f.name)
	}
	return typed(run(), verb+" "+f.name)
}

// Describe returns the result of fs.open. With refresh, the size is that of the last commit on any node.
func (f *File) Describe(ctx context.Context, number uint32, refresh bool) (out wire.Handle, err error) {
	err = f.do("stat", -1, func() (err error) {
		if refresh {
			err = f.h.Refresh(ctx)
		}
		a, _ := f.h.Attr()
		out = wire.Handle{Handle: number, Name: f.name, ID: f.id, Size: int64(a.Size), Writable: f.flags != os.O_RDONLY}
		return err
	})
	return out, err
}

// Read fills all ranges, or fails.
func (f *File) Read(ctx context.Context, ranges []client.Range) error {
	return f.do("read", os.O_WRONLY, func() error {
		err := f.read(ctx, ranges)
		if err == io.ErrUnexpectedEOF {
			return errs.New(errs.OutOfRange, "", "a range passes the end of the file").WithHint("it may have been truncated; open it again")
		}
		return err
	})
}

// read prefetches only for single ranges. A program that sends a batch has already said what it needs.
func (f *File) read(ctx context.Context, ranges []client.Range) error {
	if len(ranges) != 1 {
		return f.h.ReadRanges(ctx, len(ranges), func(i int) ([]byte, uint64) { return ranges[i].Buf, uint64(ranges[i].Offset) })
	}
	n, err := f.reader.ReadAt(ctx, f.h, ranges[0].Buf, ranges[0].Offset)
	if err == nil && n < len(ranges[0].Buf) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// Write writes ranges in order.
func (f *File) Write(ctx context.Context, ranges []client.Range) error {
	return f.do("write", os.O_RDONLY, func() (err error) {
		for i := 0; i < len(ranges) && err == nil; i++ {
			if f.flags&os.O_APPEND != 0 {
				_, err = f.h.Append(ctx, ranges[i].Buf)
			} else {
				_, err = f.h.WriteAt(ctx, ranges[i].Buf, uint64(ranges[i].Offset))
			}
		}
		return err
	})
}

// Truncate sets the size.
func (f *File) Truncate(ctx context.Context, size uint64) error {
	return f.do("truncate", os.O_RDONLY, func() error { return f.h.Truncate(ctx, size) })
}

// Flush makes the file durable, and visible on all nodes.
func (f *File) Flush(ctx context.Context) error {
	return f.do("flush", -1, func() error { return f.h.Sync(ctx) })
}

// Close implements io.Closer.
func (f *File) Close() error { return f.CloseContext(context.Background()) }

// CloseContext commits the file and ends its use. It must be called once.
func (f *File) CloseContext(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.release()
	h := f.h
	f.h = nil
	if isClosed(f.gone) {
		return typed(h.Abandon(ctx), "close "+f.name)
	}
	return typed(h.Close(ctx), "close "+f.name)
}
