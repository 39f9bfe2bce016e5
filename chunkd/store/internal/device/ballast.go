package device

import (
	"cmp"
	"errors"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

// Ballast is a file of incompressible bytes. It is removed when the index finds the disk full,
// so that deletes, fences and seals still have room for their records. While it is gone,
// appends and all writes to data files fail with NoSpace, so that only the index uses that room.
// It is recreated once the free space is twice its size.
type Ballast struct {
	data   *FS
	logger *slog.Logger
	uuid   layout.UUID

	size int64
	mu   sync.Mutex // held across the I/O, so that the file is released only once
	gone atomic.Bool
	// writing counts the writes to data files that are in flight. A write adds itself before it
	// reads gone, and release sets gone before it reads writing, so one of them sees the other.
	writing atomic.Int32
}

const (
	maxBallast     = 16 << 20
	ballastDivisor = 128 // of the device's size
	// writePoll is how often release looks whether the writes in flight have ended.
	writePoll = time.Millisecond
)

// NewBallast returns a device's ballast, and lets the device release it. limit bounds its
// size; 0 selects the default.
func NewBallast(data *FS, logger *slog.Logger, uuid layout.UUID, limit int64) *Ballast {
	b := &Ballast{data: data, logger: logger, uuid: uuid, size: cmp.Or(limit, maxBallast)}
	data.dev.releaseReserve = b.release
	return b
}

// Prepare creates the file if it is missing or short. Without room for it, the ballast counts as released.
func (b *Ballast) Prepare() error {
	u, err := b.data.Usage()
	if err != nil {
		return err
	}
	b.size = min(b.size, int64(u.Total/ballastDivisor)) &^ 4095
	if info, err := b.data.Below.Stat(ReserveFile); err == nil && info.Size() >= b.size {
		return nil
	}
	b.gone.Store(true)
	if err := b.restore(); err != nil && errs.KindOf(err) != errs.NoSpace {
		return err
	}
	return nil
}

// DataFiles returns the FS for data files, whose writes fail while the ballast is gone.
func (b *Ballast) DataFiles() *FS {
	files := *b.data
	files.ballast = b
	return &files
}

// release removes the file, once no write to a data file can take its place. It reports whether a call that
// found the disk full may succeed now. That is also so if a concurrent call has just removed the file. It
// bypasses the FS, because it runs inside one of its calls.
func (b *Ballast) release() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.gone.Swap(true) {
		return true
	}
	b.logger.Error("the disk is full: released the reserve for deletes, refusing appends")
	for b.writing.Load() > 0 {
		time.Sleep(writePoll)
	}
	return b.data.Below.Remove(ReserveFile) == nil
}

// beginWrite admits a write, or returns the error of Check. After nil, the caller calls endWrite. A nil
// Ballast admits every write.
func (b *Ballast) beginWrite() error {
	for b != nil {
		b.writing.Add(1)
		if !b.gone.Load() {
			break
		}
		b.endWrite()
		if err := b.restore(); err != nil {
			return err
		}
	}
	return nil
}

func (b *Ballast) endWrite() {
	if b != nil {
		b.writing.Add(-1)
	}
}

// Check refuses appends while the reserve is gone and can't be rebuilt.
func (b *Ballast) Check() error {
	if !b.gone.Load() {
		return nil
	}
	return b.restore()
}

func (b *Ballast) restore() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.gone.Load() {
		return nil
	}
	u, err := b.data.Usage()
	if err != nil {
		return err
	}
	if int64(u.Free) < 2*b.size {
		return errs.New(errs.NoSpace, "", "the disk is full, only %s are free", layout.SizeText(u.Free)).WithHint("delete something")
	}
	if err := b.write(); err != nil {
		_ = b.data.Remove(ReserveFile)
		return Wrap(err, "make reserve")
	}
	b.gone.Store(false)
	return nil
}

func (b *Ballast) write() error {
	if err := b.data.Remove(ReserveFile); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := b.data.Create(ReserveFile)
	if err != nil {
		return err
	}
	if err := errors.Join(writeRandom(f, b.size, b.uuid), f.Close()); err != nil {
		return err
	}
	return b.data.SyncDir(".")
}

// writeRandom fills a file durably. Seeding by the device's UUID keeps a deduplicating
// file system from sharing the blocks between devices.
func writeRandom(f vfs.File, size int64, device layout.UUID) error {
	var seed [32]byte
	copy(seed[:], device[:])
	source := rand.NewChaCha8(seed)
	b := make([]byte, min(size, 1<<20))
	for at := int64(0); at < size; at += int64(len(b)) {
		_, _ = source.Read(b) // never fails
		if _, err := f.WriteAt(b[:min(int64(len(b)), size-at)], at); err != nil {
			return err
		}
	}
	return f.Sync()
}
