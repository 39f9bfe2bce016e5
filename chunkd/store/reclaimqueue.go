package store

import (
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"time"

	"strake/chunkd/store/internal/shardtable"
	"strake/internal/task"
	"strake/internal/vfs"
)

// This file frees the files of deleted shards in small steps. Freeing a whole file at once stalls a drive's
// reads for tens of milliseconds if the file system discards the blocks, and a checkpoint has thousands of files.
//
// Files are freed gradually only while a class with a latency target uses the server. The pacing never
// delays a writer, because creating a shard that does not fit immediately frees as many files as needed.
//
// The queue is in memory only. Its files keep their names and have no records, so after a restart the store removes
// them as orphans. It does the same with a file that could not be removed.

const (
	// A paced queue frees stepBytes and then pauses, which limits it to 250 MiB/s.
	stepBytes = 1 << 20
	pause     = 4 * time.Millisecond
	// maxFiles bounds the queue, and so the number of orphan files that a restart must remove.
	maxFiles = 4096
)

// reclaimQueue holds the files that wait to be freed. It is safe for concurrent use.
type reclaimQueue struct {
	fs     vfs.FS
	logger *slog.Logger
	paced  func() bool
	added  chan struct{} // wakes Run; capacity 1

	// freeing is held across the I/O on the oldest file. It is taken before mu.
	freeing shardtable.SyncLock

	mu    sync.Mutex
	files []reclaimedFile // guarded by mu; oldest first
	bytes int64           // guarded by mu; the sum over files
}

type reclaimedFile struct {
	path  string
	bytes int64 // the space that it still takes
}

// newReclaimQueue returns an empty queue. paced reports whether files should be freed slowly at the moment.
func newReclaimQueue(fsys vfs.FS, logger *slog.Logger, paced func() bool) *reclaimQueue {
	return &reclaimQueue{fs: fsys, logger: logger, paced: paced, added: make(chan struct{}, 1)}
}

// Add queues a file that occupies the given bytes. The file must have no readers, and its name must never be used
// again. Add returns false if the queue is full or not paced. The caller must then remove the file.
func (q *reclaimQueue) Add(path string, bytes int64) bool {
	if !q.paced() {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.files) == maxFiles {
		return false
	}
	q.files = append(q.files, reclaimedFile{path, bytes})
	q.bytes += bytes
	task.Notify(q.added)
	return true
}

// Bytes returns the space that the queued files take. It falls before the file system's free space rises.
func (q *reclaimQueue) Bytes() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// Paths returns the files that have not been removed yet.
func (q *reclaimQueue) Paths() (paths []string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, f := range q.files {
		paths = append(paths, f.path)
	}
	return paths
}

// Run frees files until stop is closed.
func (q *reclaimQueue) Run(stop <-chan struct{}) {
	for {
		select {
		case <-stop:
			return
		case <-q.added:
		}
		for !q.Empty() {
			var wait time.Duration
			if q.paced() {
				q.step()
				wait = pause
			} else {
				q.FreeOldest()
			}
			select {
			case <-stop:
				return
			case <-time.After(wait):
			}
		}
	}
}

// Empty reports whether all files have been removed.
func (q *reclaimQueue) Empty() bool {
	_, found := q.oldest()
	return !found
}

// FreeOldest removes the oldest file at once, if there is one.
func (q *reclaimQueue) FreeOldest() {
	q.freeing.Lock()
	defer q.freeing.Unlock()
	if f, found := q.oldest(); found {
		q.remove(f)
	}
}

// step shortens the oldest file. It removes a file that is short already, or cannot be shortened.
func (q *reclaimQueue) step() {
	q.freeing.Lock()
	defer q.freeing.Unlock()
	f, found := q.oldest()
	if !found {
		return
	}
	if f.bytes > stepBytes {
		if err := q.shorten(f); err == nil {
			return
		}
	}
	q.remove(f)
}

// shorten frees the last stepBytes of the oldest file. freeing is held.
func (q *reclaimQueue) shorten(f reclaimedFile) error {
	handle, err := q.fs.Open(f.path)
	if err != nil {
		return err
	}
	defer handle.Close()
	size, err := handle.Size()
	if err != nil {
		return err
	}
	size = max(0, size-stepBytes)
	q.setOldestBytes(min(f.bytes, size))
	if err := handle.Truncate(size); err != nil {
		return err
	}
	// A journaling file system discards blocks when it commits. Without a sync, it would batch several seconds of
	// steps.
	return handle.Sync()
}

// remove removes the oldest file. freeing is held.
func (q *reclaimQueue) remove(f reclaimedFile) {
	q.setOldestBytes(0)
	if err := q.fs.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		q.logger.Warn("cannot remove the file of a deleted shard", "path", f.path, "err", err)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.files = q.files[1:]
}

func (q *reclaimQueue) oldest() (f reclaimedFile, found bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.files) == 0 {
		return reclaimedFile{}, false
	}
	return q.files[0], true
}

func (q *reclaimQueue) setOldestBytes(bytes int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.bytes += bytes - q.files[0].bytes
	q.files[0].bytes = bytes
}
