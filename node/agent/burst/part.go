package burst

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
)

// Part is one rank's data. Its methods are safe for concurrent use.
type Part struct {
	// Job is the job whose reservation the drain uses. Set it before Close. It is not stored.
	Job string

	buffer   *Buffer
	path     string // without the extension
	tenant   *tenant
	reserved bool // it holds Size bytes of the buffer's space, and of the tenant's

	writing sync.RWMutex // writes take the read lock, and Close the write lock
	file    *os.File     // nil once it is closed

	mu     sync.Mutex
	record       // Extents is guarded by mu until Close
	failed error // guarded by mu: the error of the first write that the drive refused
}

func (p *Part) op() string { return fmt.Sprintf("buffer rank %d of checkpoint %s", p.Rank, p.Save) }

// reserve acquires buffer space for a part that already holds its tenant's space. If the buffer has no
// room, it releases the tenant's space.
func (p *Part) reserve() {
	p.reserved = p.buffer.space.TryAcquire(p.Size)
	if !p.reserved {
		p.tenant.space.Release(p.Size)
	}
}

// WriteAt writes a range, which must lie within the part and not overlap an earlier one.
func (p *Part) WriteAt(data []byte, offset int64) error {
	p.writing.RLock()
	defer p.writing.RUnlock()
	if p.file == nil {
		return errs.New(errs.Closed, p.op(), "it is closed")
	}
	for piece := range slices.Chunk(data, maxExtentBytes) {
		x := extentOf(piece, offset)
		if err := p.add(x); err != nil {
			return err
		}
		if _, err := p.file.WriteAt(piece, offset); err != nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.failed = cmp.Or(p.failed, driveError(err, p.op()))
			return p.failed
		}
		// Start write-back now, so that it overlaps with copying the next piece. Close reports any
		// write-back error.
		_ = unix.SyncFileRange(int(p.file.Fd()), offset, x.Length, unix.SYNC_FILE_RANGE_WRITE)
		offset += x.Length
	}
	return nil
}

func (p *Part) add(x extent) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	list := p.Extents
	i, _ := slices.BinarySearchFunc(list, x.Offset, func(e extent, offset int64) int { return cmp.Compare(e.Offset, offset) })
	switch {
	case i > 0 && list[i-1].Offset+list[i-1].Length > x.Offset, i < len(list) && x.Offset+x.Length > list[i].Offset:
		return errs.New(errs.InvalidArgument, p.op(), "%d bytes at %d overlap an earlier write", x.Length, x.Offset).WithHint("write each byte once")
	case len(list) == maxExtents:
		return errs.New(errs.TooLarge, p.op(), "it has %d ranges, the maximum", maxExtents).WithHint("use larger writes")
	}
	p.Extents = slices.Insert(list, i, x)
	return nil
}

// Close makes the part durable on the local drive and starts its drain. After an error the
// part is deleted.
func (p *Part) Close() error {
	p.writing.Lock()
	defer p.writing.Unlock()
	if p.file == nil {
		return nil
	}
	err := errors.Join(p.file.Sync(), p.file.Close())
	p.file = nil
	if err == nil && p.failed == nil {
		err = p.writeRecord()
	}
	if err := cmp.Or(p.failed, driveError(err, p.op())); err != nil {
		p.remove()
		return err
	}
	p.tenant.enqueue(p)
	return nil
}

func (p *Part) writeRecord() error {
	text, err := p.encode()
	if err != nil {
		return err
	}
	f, err := os.OpenFile(p.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(text)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), p.path+".json"); err != nil {
		return err
	}
	return p.buffer.dir.Sync()
}

func (p *Part) readRecord() error {
	text, err := os.ReadFile(p.path + ".json")
	if err == nil {
		p.record, err = decodeRecord(text)
	}
	return err
}

// remove deletes the part's files, the data last, and frees its space.
func (p *Part) remove() {
	for _, extension := range []string{".json", ".new", ".data"} {
		if err := os.Remove(p.path + extension); err != nil && !errors.Is(err, os.ErrNotExist) {
			p.buffer.cfg.Log.Warn("cannot delete a file of the burst buffer", "err", err)
		}
	}
	if p.reserved {
		p.buffer.space.Release(p.Size) // This comes first, so that the tenant's next part finds it free.
		p.tenant.space.Release(p.Size)
	}
}
