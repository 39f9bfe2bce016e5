package node

import (
	"context"
	"syscall"

	"strake/internal/files/filespb"
	"strake/internal/files/node/leasetime"
)

// change runs a change of the content, with busy and the file's write lock held.
// piece is the length of an append that may continue in another call, and otherwise 0.
func (h *Handle) change(ctx context.Context, piece int, change func() error) error {
	f := h.f
	if !h.write {
		return syscall.EBADF
	}
	arrived := f.fs.cfg.RT.Now()
	if err := f.busy.Acquire(ctx); err != nil {
		return err
	}
	defer f.busy.Release()
	if err := h.Err(); err != nil {
		return err
	}
	defer f.saveLog()
	f.yield(arrived)
	f.commitLines(ctx)
	if err := f.regain(ctx); err != nil {
		return err
	}
	if err := f.acquireLease(ctx); err != nil {
		return err
	}
	if err := h.Err(); err != nil { // The node may have learned meanwhile that its session has ended.
		return err
	}
	if err := f.fs.checkProgram(ctx); err != nil {
		return err
	}
	err := change()
	if err != nil && f.fs.cache { // The close must not publish a part of the file.
		f.lose(err)
	}
	f.noteChanged(arrived, piece)
	return err
}

// WriteAt writes p. The data is durable, and other nodes see it, after Sync, Flush or Close.
func (h *Handle) WriteAt(ctx context.Context, p []byte, off uint64) (n int, err error) {
	err = h.change(ctx, 0, func() (err error) {
		n, err = h.f.write(ctx, p, off)
		h.f.fs.mu.Lock()
		defer h.f.fs.mu.Unlock()
		h.f.pages.Wrote(p[:n], off)
		return err
	})
	return n, err
}

// Append is WriteAt at the end of the file, wherever the nodes' earlier appends have put that.
func (h *Handle) Append(ctx context.Context, p []byte) (n int, err error) {
	_, n, err = h.AppendPiece(ctx, Piece{Data: p})
	return n, err
}

// Piece is an append, or a part of one.
type Piece struct {
	Data []byte
	// More says that another part is likely to follow, before which no other node should append.
	More bool
	// AwaitEnd, if not nil, blocks until the whole append has ended. The node calls it before it hands
	// the file over, whatever More says.
	AwaitEnd func()
	// Copied says that the caller has put the data into its cached pages, at Offset.
	Copied bool
	Offset uint64
}

// AppendPiece is Append that also returns the offset at which it has written.
func (h *Handle) AppendPiece(ctx context.Context, p Piece) (off uint64, n int, err error) {
	f, piece := h.f, 0
	if p.More {
		piece = len(p.Data)
	}
	f.awaitCallBriefly(ctx)
	defer f.awaitCallBriefly(ctx)
	err = h.change(ctx, piece, func() (err error) {
		if r, found, err := f.receipt(ctx); found {
			off, n = r.Offset, int(r.Length)
			return err
		}
		off = f.size()
		n, err = f.write(ctx, p.Data, off)
		f.fs.mu.Lock()
		defer f.fs.mu.Unlock()
		f.noteCall(p)
		if p.Copied && p.Offset == off {
			f.pages.Wrote(p.Data[:n], off)
		} else {
			f.pages.MissedAppend(off)
			f.pages.bypassed = true
		}
		return err
	})
	return off, n, err
}

// Truncate sets the size. After emptying or shortening the file, the node keeps it as after creating it.
func (h *Handle) Truncate(ctx context.Context, size uint64) error {
	return h.change(ctx, 0, func() error { return h.resize(ctx, size) })
}

// Extend is Truncate for a file that is shorter, and otherwise does nothing.
func (h *Handle) Extend(ctx context.Context, size uint64) error {
	return h.change(ctx, 0, func() error {
		if h.f.size() >= size {
			return nil
		}
		return h.resize(ctx, size)
	})
}

// resize is the change of Truncate. The caller holds busy.
func (h *Handle) resize(ctx context.Context, size uint64) error {
	f := h.f
	before := f.size()
	if err := f.truncate(ctx, size); err != nil {
		return err
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.pages.Truncated(size)
	if size == 0 || size < before {
		h.keep(leasetime.Save)
	}
	return nil
}

// DropPrivileges clears the set-user-ID and set-group-ID bits, as a write by another user than root must.
func (h *Handle) DropPrivileges(ctx context.Context) error {
	a, _ := h.Attr()
	mode := Unprivileged(a.Mode)
	if mode == a.Mode {
		return nil
	}
	_, err := h.f.fs.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(a.Inode), Mode: &mode})
	return err
}

// Unprivileged returns a mode without the bits that give a program another's rights.
func Unprivileged(mode uint32) uint32 {
	if mode&syscall.S_IXGRP != 0 {
		mode &^= syscall.S_ISGID
	}
	return mode &^ syscall.S_ISUID
}
