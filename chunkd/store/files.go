package store

import (
	"errors"
	"syscall"
	"time"
)

const (
	// fixedFiles are the descriptors that a store always needs: its directory and lock,
	// the log files (two each, for direct I/O), the index's log and manifest, and trial files.
	fixedFiles = 2*logFiles + 16
	// mostIndexFiles bounds the open tables of the index.
	mostIndexFiles = 256

	// LeastFiles is the fewest file descriptors that a store works with.
	LeastFiles = fixedFiles + 16
	// MostFiles is the most that it has a use for.
	MostFiles = fixedFiles + mostIndexFiles + 2*maxHandles

	// dataFileWait and indexFileWait bound the wait for a free descriptor. A request that
	// gets none fails alone, but the index cannot recover from a failed call.
	dataFileWait  = time.Second
	indexFileWait = time.Minute
)

// divideFiles divides a store's descriptors between index tables and data files. A data
// file takes two.
func divideFiles(limit int) (index, data int) {
	if limit == 0 {
		limit = MostFiles
	}
	spare := min(max(limit, LeastFiles), MostFiles) - fixedFiles
	index = spare * mostIndexFiles / (MostFiles - fixedFiles)
	return index, (spare - index) / 2
}

// outOfFiles reports whether the process or the system has no free file descriptor. That
// is no fault of the device.
func outOfFiles(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}

// withFiles runs a call that may open a file. While there is no descriptor for it, it
// closes idle files and retries.
func (g *gate) withFiles(call func() error) error {
	left := dataFileWait
	if g.kind == indexTraffic {
		left = indexFileWait
	}
	for pause := time.Duration(0); ; pause = min(2*pause+time.Millisecond, 100*time.Millisecond) {
		err := call()
		if err == nil || !outOfFiles(err) || left <= 0 || g.dev.err() != nil {
			return err
		}
		g.dev.shed()
		time.Sleep(pause)
		left -= pause
	}
}
