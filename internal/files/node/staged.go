package node

import (
	"context"
	"syscall"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/node/blockmap"
	"strake/internal/files/node/volumes"
	"strake/internal/files/redo"
)

// Staged is data that is on a data volume, and belongs to no file yet. It lets small changes of many files share one large
// write and one flush. Blocks that no file takes are freed when the session ends.
type Staged struct {
	fs      *FS
	volume  *volumes.Volume
	address files.Address
	data    []byte
}

// Stage writes whole blocks to fresh addresses. The caller must call Release, and leave data unchanged until then.
func (fs *FS) Stage(ctx context.Context, data []byte) (*Staged, error) {
	if len(data)%files.BlockSize != 0 {
		return nil, syscall.EINVAL
	}
	s := &Staged{fs: fs, data: data}
	if len(data) == 0 {
		return s, nil
	}
	var err error
	s.volume, s.address, err = fs.volumes.Allocate(ctx, files.Blocks(uint64(len(data))))
	if err != nil {
		return nil, err
	}
	if err := s.volume.Handle().WriteAt(ctx, data, s.address.Offset()); err != nil {
		s.Release()
		return nil, err
	}
	return s, nil
}

// Release ends the use of the data. Files keep the blocks that they have taken.
func (s *Staged) Release() {
	if s.volume != nil {
		s.fs.volumes.Release(s.volume)
	}
}

// WriteStaged is WriteAt for the n staged bytes that begin at from. Each staged block can be written only once (F1).
// Both offsets must be multiples of the block size. So must n, unless the write ends the file and the rest of its last block is zeros.
func (h *Handle) WriteStaged(ctx context.Context, s *Staged, from, n, off uint64) error {
	f, end := h.f, off+n
	return h.change(ctx, 0, func() error {
		isAligned := from%files.BlockSize == 0 && off%files.BlockSize == 0 && (n%files.BlockSize == 0 || end >= f.size())
		if !isAligned || n == 0 || from+n > uint64(len(s.data)) {
			return syscall.EINVAL
		}
		if end > files.MaxFileBytes {
			return syscall.EFBIG
		}
		if err := f.admit(ctx, blocksAdded(f.size(), off, end)); err != nil {
			return err
		}
		if err := f.reserveLog(ctx, redo.MaxBytes+1); err != nil { // Staged data is not logged.
			return err
		}
		if err := f.spill(ctx); err != nil { // Older bytes in the buffer must not replace these later.
			return err
		}
		if err := s.use(); err != nil {
			return err
		}
		f.noteWrite(off/files.BlockSize, end)
		address := s.address.Plus(from / files.BlockSize)
		f.beginWrite(s.volume, blockmap.Extent{Block: off / files.BlockSize, Count: files.Blocks(n), Volume: s.volume.Number(), Address: address, Dirty: true})
		f.endWrite(nil)
		f.fs.mu.Lock()
		defer f.fs.mu.Unlock()
		f.pages.Wrote(s.data[from:][:n], off)
		return nil
	})
}

// use counts one more user of the volume. It fails if the data may be gone, because the session or the volume's writer has ended.
func (s *Staged) use() error {
	usable := s.fs.volumes.Use(s.volume)
	if !usable {
		return errs.New(errs.LeaseLost, "", "the node has lost data volume %d", s.volume.Number())
	}
	return nil
}
