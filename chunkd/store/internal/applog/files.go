package applog

import (
	"slices"

	"strake/internal/layout"
	"strake/proto/frame"
)

// A log file cycles through three states: free -> active (receives batches) -> full. A full file waits for
// the mover, the store's goroutine that copies its records to the data files and then frees it.

// OldestFull returns the full file with the lowest LSNs, once Publish has been called for all its records.
func (l *Log) OldestFull() *File {
	l.mu.Lock()
	defer l.mu.Unlock()
	var oldest *File
	for _, f := range l.files {
		if f.state == logFull && (oldest == nil || f.last < oldest.last) {
			oldest = f
		}
	}
	if oldest != nil && oldest.unpublished > 0 {
		return nil
	}
	return oldest
}

// Retire marks the active file full, so that the mover empties it too. It waits for any batch in
// flight, because the mover could otherwise free the file during that write.
func (l *Log) Retire() {
	l.writeMu.Lock()
	defer l.writeMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if f := l.active; f != nil {
		f.state, l.active = logFull, nil
	}
}

func (l *Log) LiveIn(f *File) []LiveRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(f.live)
}

// SetFreed advances the freed mark past f's records. The move's index batch then persists the mark.
func (l *Log) SetFreed(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.freedLSN = max(l.freedLSN, f.last)
}

// Reuse frees a file whose records are all in the index.
func (l *Log) Reuse(f *File) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f.state, f.live, f.end = logFree, nil, 0
}

// Moved passes the result of a move to the commits that wait for space.
func (l *Log) Moved(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.moves++
	l.moveErr = err
	l.freed.Broadcast()
}

// Halt fails the commits that wait for space, because no more moves will come.
func (l *Log) Halt() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopped = true
	l.freed.Broadcast()
}

// Start opens the log for batches. From now on, a missing LSN below a later batch means corruption, so no record
// of an earlier incarnation may remain.
func (l *Log) Start() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ready = true
}

func (l *Log) Started() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ready
}

// Keep records that a replay found a needed record in the file. The log must not be in use yet.
func (f *File) Keep(ref frame.ShardRef, offset layout.ShardOffset, seq layout.Seq) {
	f.live = append(f.live, LiveRecord{ref, offset, seq})
}
