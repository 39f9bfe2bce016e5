package cache

import (
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/vfs"
)

const (
	// MinBytes and MaxBytes bound the size of a cache.
	MinBytes = 4 * SlotSize
	MaxBytes = 64 << 40

	// diskTimeout is how long a read waits for the disk before it goes to the cell.
	diskTimeout = 2 * time.Second
	// retryInterval is how long the cache stops using a disk after an error.
	retryInterval = 30 * time.Second
	// maxReadErrors is the number of failed reads in a row that suspends reads.
	maxReadErrors = 8
)

// Cache is an open cache directory.
type Cache struct {
	fs          vfs.FS
	log         *slog.Logger
	lock        vfs.Lock
	data, index vfs.File
	buffers     bufferPool
	limiter     limiter

	fills   chan *Fill
	writers sync.WaitGroup
	headers [64]sync.Mutex // by slot: orders the writes of its header
	pinning sync.Mutex     // orders changes to pins.json; held while it is written

	mu sync.Mutex // guards all below
	table
	policy
	pins        map[string]Pin
	claims      map[int32]claim // by slot, for those that a Stage uses
	fillBytes   int             // in fills that have not finished
	fillDone    *sync.Cond      // signals that fillBytes dropped
	stats       Stats
	readErrors  int       // consecutive failed reads
	readsResume time.Time // reads are suspended until then
	fillsResume time.Time
	problem     error // the cause of the suspension
}

// Stats describes a cache. The counters start at Open.
type Stats struct {
	CapacityBytes, UsedBytes, PinnedBytes int64
	HitBytes, MissBytes, EvictedBytes     int64
	PrefetchedBytes                       int64 // written by the fills of Prefetch
	CorruptReads, DiskErrors              int64
	Problem                               error // why reads or fills are suspended, or nil
}

// Open opens or creates a cache of size bytes, index excluded. If the cache was larger, the
// slots beyond the new size are dropped. Errors: Busy if another process has it open.
func Open(dir vfs.FS, size int64, log *slog.Logger) (_ *Cache, err error) {
	if size < MinBytes || size > MaxBytes {
		return nil, errs.New(errs.InvalidArgument, "", "a cache must have between 1 MiB and 64 TiB, not %d bytes", size).WithHint("set --cache-size")
	}
	c := &Cache{fs: dir, log: log, table: newTable(int32(size / SlotSize)), fills: make(chan *Fill, maxFillBytes/minFillCharge), pins: map[string]Pin{},
		claims: map[int32]claim{}}
	c.fillDone = sync.NewCond(&c.mu)
	c.policy.init(len(c.slots), time.Now())
	if c.lock, err = dir.Lock("lock"); err != nil {
		return nil, err
	}
	if c.data, err = openFile(dir, "data", int64(len(c.slots))*SlotSize); err == nil {
		c.index, err = openFile(dir, "index", int64(len(c.slots))*recordSize)
	}
	if err == nil {
		err = c.loadIndex()
	}
	if err != nil {
		return nil, errors.Join(err, c.closeFiles())
	}
	c.loadPins()
	for range fillWriters {
		c.writers.Go(c.writeFills)
	}
	return c, nil
}

// openFile opens or creates a file, and cuts it to limit if it is longer.
func openFile(dir vfs.FS, name string, limit int64) (vfs.File, error) {
	f, err := dir.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		if f, err = dir.Create(name); err == nil {
			_ = dir.SyncDir(".") // without it, a crash may merely empty the cache
		}
	}
	if err != nil {
		return nil, err
	}
	size, err := f.Size()
	if err == nil && size > limit {
		err = f.Truncate(limit)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// loadIndex rebuilds the slot table from the index file.
func (c *Cache) loadIndex() error {
	buf := make([]byte, 2048*recordSize)
	for slot, end := int32(0), false; !end; {
		n, err := c.index.ReadAt(buf, recordOffset(slot))
		end = errors.Is(err, io.EOF)
		if err != nil && !end {
			return err
		}
		for at := 0; at < n; at, slot = at+recordSize, slot+1 {
			if key, valid, ok := decodeHeader(buf[at:n]); ok {
				c.restore(slot, key, valid)
			}
		}
	}
	c.collectFree()
	return nil
}

// Close finishes the fills and closes the files. No other call may be running. If the disk
// does not respond, Close stops waiting and leaves the files open.
func (c *Cache) Close() error {
	close(c.fills)
	done := make(chan error, 1)
	go func() {
		c.writers.Wait()
		done <- c.closeFiles()
	}()
	watchdog := iotimeout.Watch(retryInterval, nil)
	defer watchdog.Stop()
	select {
	case err := <-done:
		return err
	case <-watchdog.Done():
		return errs.New(errs.Deadline, "close the cache", "its disk does not respond")
	}
}

func (c *Cache) closeFiles() (err error) {
	for _, f := range []io.Closer{c.data, c.index, c.lock} {
		if f != nil {
			err = errors.Join(err, f.Close())
		}
	}
	return err
}

// Stats returns the cache's size and counters.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.CapacityBytes, s.PinnedBytes = int64(len(c.slots))*SlotSize, int64(len(c.pinned))*SlotSize
	s.UsedBytes, s.EvictedBytes = c.usedBytes, c.evictedBytes
	if time.Now().Before(c.fillsResume) {
		s.Problem = c.problem
	}
	return s
}

// suspend stops fills, and optionally reads, for retryInterval. The caller holds c.mu.
func (c *Cache) suspend(err error, reads bool) {
	now := time.Now()
	if !now.Before(c.fillsResume) {
		c.log.Warn("cache disk failed; reading from the cell", "err", err, "retry_in", retryInterval)
	}
	c.problem, c.fillsResume = err, now.Add(retryInterval)
	if reads {
		c.readsResume = c.fillsResume
	}
	c.fillDone.Broadcast()
}
