package burst

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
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

// Buffer holds parts until they are drained. It is safe for concurrent use.
type Buffer struct {
	cfg   Config
	dir   *os.File // locked
	space *semaphore.Weighted
	wake  chan struct{}
	stop  context.CancelFunc
	done  sync.WaitGroup

	mu    sync.Mutex
	last  uint64  // guarded by mu: the highest number of a part
	queue []*Part // guarded by mu: closed parts, oldest first
}

// Open opens a buffer and resumes draining it. Errors: Busy if another agent has it,
// InvalidArgument.
func Open(cfg Config) (_ *Buffer, err error) {
	op := "open the burst buffer in " + cfg.Dir
	if cfg.Bytes <= 0 {
		return nil, errs.New(errs.InvalidArgument, op, "its size is %d", cfg.Bytes)
	}
	b := &Buffer{cfg: cfg, space: semaphore.NewWeighted(cfg.Bytes), wake: make(chan struct{}, 1)}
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
		return nil, errors.Join(errs.Wrap(err, "%s", op), b.dir.Close())
	}
	ctx, stop := context.WithCancel(context.Background())
	b.stop = stop
	b.done.Go(func() { b.drainAll(ctx) })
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
			if b.space.TryAcquire(p.Size) { // a buffer that was made smaller still drains all it has
				p.reserved = p.Size
			}
			b.queue = append(b.queue, p)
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
	b.stop()
	b.done.Wait()
	return b.dir.Close()
}

// Create begins a part, and waits until the buffer has room for all of it. It returns
// TooLarge if it never will, and NoSpace if the drive is full.
func (b *Buffer) Create(ctx context.Context, id ID, size int64) (_ *Part, err error) {
	op := fmt.Sprintf("buffer rank %d of checkpoint %s", id.Rank, id.Save)
	if size > b.cfg.Bytes {
		return nil, errs.New(errs.TooLarge, op, "it has %d bytes, and the buffer %d", size, b.cfg.Bytes)
	}
	if err := b.space.Acquire(ctx, size); err != nil {
		return nil, errs.Wrap(err, "%s: wait for earlier checkpoints to drain", op)
	}
	b.mu.Lock()
	b.last++
	p := b.newPart(b.last)
	b.mu.Unlock()
	p.record, p.reserved = record{Version: version, ID: id, Size: size}, size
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

// enqueue hands a closed part to drainAll.
func (b *Buffer) enqueue(p *Part) {
	b.mu.Lock()
	b.queue = append(b.queue, p)
	b.mu.Unlock()
	select {
	case b.wake <- struct{}{}:
	default:
	}
}

func (b *Buffer) queued() []*Part {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.queue)
}

func (b *Buffer) dequeue(p *Part) {
	p.remove()
	b.mu.Lock()
	defer b.mu.Unlock()
	b.queue = slices.DeleteFunc(b.queue, func(other *Part) bool { return other == p })
}

// Pending returns the bytes of the parts that wait to be drained.
func (b *Buffer) Pending() (bytes int64) {
	for _, p := range b.queued() {
		bytes += p.Size
	}
	return bytes
}
