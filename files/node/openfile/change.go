package openfile

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/attrs"
	"strake/files/node/blockio"
	"strake/files/node/leasetime"
	"strake/files/redo"
	"strake/proto/filespb"
)

// change runs a change of the content, with the semaphore file.busy and the file's write lock held.
// piece is the length of an append that may continue in another call, and otherwise 0.
func (h *Handle) change(ctx context.Context, piece int, change func() error) error {
	f := h.f
	if !h.write {
		return syscall.EBADF
	}
	arrived := f.table.RT.Now()
	if err := f.busy.Acquire(ctx); err != nil {
		return err
	}
	defer f.busy.Release()
	if err := h.Err(); err != nil {
		return err
	}
	defer f.saveLog()
	f.releaseIfDue(arrived)
	f.commitLines(ctx)
	if err := f.regain(ctx); err != nil {
		return err
	}
	if err := f.acquireLease(ctx); err != nil {
		return err
	}
	f.setChanging(true)
	defer f.setChanging(false)
	if err := h.Err(); err != nil { // The node may have learned meanwhile that its session has ended.
		return err
	}
	if err := f.table.CheckProgram(ctx); err != nil {
		return err
	}
	err := change()
	if err == syscall.ESTALE { // It needed a block that was freed while the node had no session.
		err = errConflict()
	}
	if err != nil && f.table.IsCache { // The close must not publish a part of the file.
		f.lose(err)
	}
	f.checkLostLockOwners() // Until it has run, a crash loses the file's changes.
	f.noteChanged(arrived, piece)
	return err
}

func (f *file) setChanging(changing bool) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.changing = changing
}

// WriteAt writes p. The data is durable, and other nodes see it, after Sync, Flush or Close.
func (h *Handle) WriteAt(ctx context.Context, p []byte, off uint64) (n int, err error) {
	err = h.change(ctx, 0, func() (err error) {
		n, err = h.f.write(ctx, p, off)
		h.f.table.mu.Lock()
		defer h.f.table.mu.Unlock()
		h.f.pages.Wrote(p[:n], off)
		return err
	})
	return n, err
}

// Append is WriteAt at the end of the file, including all earlier appends by any node.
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
		f.table.mu.Lock()
		defer f.table.mu.Unlock()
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

// Truncate sets the size. After emptying or shortening the file, the node holds on to the write lease as it
// does after creating a file.
func (h *Handle) Truncate(ctx context.Context, size uint64) error {
	return h.change(ctx, 0, func() error { return h.resize(ctx, size) })
}

// Extend grows the file to size. It does nothing if the file is already at least that long.
func (h *Handle) Extend(ctx context.Context, size uint64) error {
	return h.change(ctx, 0, func() error {
		if h.f.size() >= size {
			return nil
		}
		return h.resize(ctx, size)
	})
}

// resize implements Truncate. The caller holds busy.
func (h *Handle) resize(ctx context.Context, size uint64) error {
	f := h.f
	before := f.size()
	if err := f.truncate(ctx, size); err != nil {
		return err
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.pages.Truncated(size)
	if size == 0 || size < before {
		h.keep(leasetime.Save)
	}
	return nil
}

// DropPrivileges clears the set-user-ID and set-group-ID bits, as is required for a write by any user but root.
func (h *Handle) DropPrivileges(ctx context.Context) error {
	a, _ := h.Attr()
	mode := attrs.Unprivileged(a.Mode)
	if mode == a.Mode {
		return nil
	}
	_, err := h.f.table.SetAttr(ctx, &filespb.SetAttr{Inode: uint64(a.Inode), Mode: &mode})
	return err
}

// WriteStaged is WriteAt for the n staged bytes that begin at from. Each staged block can be written only
// once (invariant F1 of package files). Both offsets must be multiples of the block size. So must n, unless
// the write ends the file and the rest of its last block is zeros.
func (h *Handle) WriteStaged(ctx context.Context, s *blockio.Staged, from, n, off uint64) error {
	f, end := h.f, off+n
	return h.change(ctx, 0, func() error {
		isAligned := from%files.BlockSize == 0 && off%files.BlockSize == 0 && (n%files.BlockSize == 0 || end >= f.size())
		if !isAligned || n == 0 || from+n > uint64(len(s.Data)) {
			return syscall.EINVAL
		}
		defer f.endAdmission()
		if err := f.admit(ctx, off, end); err != nil {
			return err
		}
		if err := f.reserveLog(ctx, redo.MaxBytes+1); err != nil { // Staged data is not logged.
			return err
		}
		if err := f.spill(ctx); err != nil { // Older bytes in the buffer must not replace these later.
			return err
		}
		if err := f.mapStaged(s, from, off, end); err != nil {
			return err
		}
		f.table.mu.Lock()
		defer f.table.mu.Unlock()
		f.pages.Wrote(s.Data[from:][:n], off)
		return nil
	})
}
