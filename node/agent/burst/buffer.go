package burst

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"golang.org/x/sync/semaphore"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/errs"
)

// Config configures a Buffer.
type Config struct {
	Dir   string
	Bytes int64
	// Cell returns the connection of a tenant; "" is the agent's own.
	Cell func(ctx context.Context, tenant string) (*client.Cell, error)
	Log  *slog.Logger
}

// Buffer holds parts, each one rank's data of a checkpoint, on a local drive until they are drained (copied
// to the cell). It is safe for concurrent use.
type Buffer struct {
	cfg   Config
	dir   *os.File // locked
	space *semaphore.Weighted

	drains sync.WaitGroup // Add under mu

	mu      sync.Mutex // guards all below
	last    uint64     // the highest number of a part
	tenants map[string]*tenant
	closed  bool
}

// Open opens a buffer and resumes draining it. Errors: Busy if another agent has it,
// InvalidArgument.
func Open(cfg Config) (_ *Buffer, err error) {
	op := "open the burst buffer in " + cfg.Dir
	if cfg.Bytes <= 0 {
		return nil, errs.New(errs.InvalidArgument, op, "its size is %d", cfg.Bytes)
	}
	b := &Buffer{cfg: cfg, space: semaphore.NewWeighted(cfg.Bytes), tenants: map[string]*tenant{}}
	if err = os.MkdirAll(cfg.Dir, 0o700); err == nil {
		b.dir, err = os.Open(cfg.Dir)
	}
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "%s", op)
	}
	if err := unix.Flock(int(b.dir.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, errors.Join(errs.New(errs.Busy, op, "another agent is using it"), b.dir.Close())
	}
	if err := b.load(); err != nil {
		return nil, errors.Join(errs.Wrap(err, "%s", op), b.Close())
	}
	return b, nil
}

// load queues the parts that an earlier agent closed, and deletes the others.
func (b *Buffer) load() error {
	entries, err := os.ReadDir(b.cfg.Dir) // by name, and so by number
	if err != nil {
		return err
	}
	for _, e := range entries {
		text, isData := strings.CutSuffix(e.Name(), ".data")
		number, err := strconv.ParseUint(text, 10, 64)
		if !isData || err != nil {
			continue
		}
		p := b.newPart(number)
		b.last = max(b.last, number)
		switch err := p.readRecord(); {
		case err == nil:
			p.tenant = b.tenantOf(p.Tenant)
			if p.tenant.space.TryAcquire(p.Size) {
				p.reserve() // A part that no longer fits, after the buffer was shrunk, is still drained.
			}
			p.tenant.enqueue(p)
		case errors.Is(err, fs.ErrNotExist):
			p.remove()
		case errors.Is(err, errs.Corrupt):
			b.cfg.Log.Error("a buffered checkpoint is lost", "file", p.path+".json", "err", err)
			p.remove()
		default:
			return err
		}
	}
	return nil
}

func (b *Buffer) newPart(number uint64) *Part {
	return &Part{buffer: b, path: filepath.Join(b.cfg.Dir, fmt.Sprintf("%020d", number))}
}

// Close stops draining. The next Open continues.
func (b *Buffer) Close() error {
	b.mu.Lock()
	b.closed = true
	for _, t := range b.tenants {
		t.stop()
	}
	b.mu.Unlock()
	b.drains.Wait()
	return b.dir.Close()
}

// Create begins a part, and waits until its tenant's earlier parts leave room for all of it. It returns
// TooLarge if they never will, and NoSpace if other tenants occupy that room or the drive is full.
func (b *Buffer) Create(ctx context.Context, id ID, size int64) (_ *Part, err error) {
	op := fmt.Sprintf("buffer rank %d of checkpoint %s", id.Rank, id.Save)
	if size > b.cfg.Bytes {
		return nil, errs.New(errs.TooLarge, op, "it has %d bytes, and the buffer %d", size, b.cfg.Bytes)
	}
	t := b.tenantOf(id.Tenant)
	if err := t.space.Acquire(ctx, size); err != nil {
		return nil, errs.Wrap(err, "%s: wait for earlier checkpoints to drain", op)
	}
	b.mu.Lock()
	b.last++
	p := b.newPart(b.last)
	b.mu.Unlock()
	p.record, p.tenant = record{Version: version, ID: id, Size: size}, t
	p.reserve()
	if !p.reserved {
		return nil, errs.New(errs.NoSpace, op, "the checkpoints of other tenants leave no room")
	}
	if p.file, err = os.OpenFile(p.path+".data", os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		if err = unix.Fallocate(int(p.file.Fd()), 0, 0, size); err == nil || errors.Is(err, unix.EOPNOTSUPP) {
			return p, nil
		}
		_ = p.file.Close() // nothing was written
	}
	p.remove()
	return nil, driveError(err, op)
}

func driveError(err error, op string) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return errs.As(err, errs.NoSpace, "%s", op)
	}
	return errs.As(err, errs.Unavailable, "%s", op)
}

// Pending returns the bytes of the parts that wait to be drained.
func (b *Buffer) Pending() (bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, t := range b.tenants {
		for _, p := range t.queued() {
			bytes += p.Size
		}
	}
	return bytes
}
