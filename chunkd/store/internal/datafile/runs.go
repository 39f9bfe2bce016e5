package datafile

import (
	"math/bits"

	"strake/chunkd/store/internal/device"
	"strake/internal/spare"
	"strake/internal/vfs"
)

// directFrom is the size of a write, in bytes, from which it is cheaper to pass
// the page cache by (docs/decisions.md).
const directFrom = 64 << 10

// RunWriter writes units to a data file, those that lie one after another in one call.
// A parity shard of narrow stripes is one long run; in a data shard they leave
// holes.
type RunWriter struct {
	file  *File
	queue device.Queue
	bufs  *spare.List[[]byte] // in which long runs are put together
	at    int64               // where the run begins
	bytes int
	units [][]byte
	dirty int // bytes in the page cache that no sync covers
}

// NewRunWriter returns a writer for file that waits for queue and takes its buffers from bufs.
func NewRunWriter(file *File, queue device.Queue, bufs *spare.List[[]byte]) RunWriter {
	return RunWriter{file: file, queue: queue, bufs: bufs}
}

// Add takes the next unit, in ascending order; its bytes are looked at until the
// flush.
func (r *RunWriter) Add(off int64, unit []byte) error {
	if off != r.at+int64(r.bytes) || r.bytes+len(unit) > device.MaxRun {
		if err := r.Flush(); err != nil {
			return err
		}
		r.at = off
	}
	if len(unit) > 0 {
		r.bytes += len(unit)
		r.units = append(r.units, unit)
	}
	return nil
}

// Flush writes what was added.
func (r *RunWriter) Flush() (err error) {
	switch {
	case r.bytes == 0:
	case r.bytes >= directFrom || r.bytes > r.queue.Piece():
		buf, _ := r.bufs.Get()
		if len(buf) < r.bytes {
			buf = vfs.AlignedBytes(1 << bits.Len(uint(r.bytes-1)))
		}
		n := 0
		for _, u := range r.units {
			n += copy(buf[n:], u)
		}
		err = device.WriteInTurns(r.queue, r.file, buf[:n], r.at)
		r.bufs.Put(buf)
	default:
		err = r.cached()
	}
	clear(r.units)
	r.units, r.bytes = r.units[:0], 0
	return err
}

// cached writes a short run into the page cache, and syncs before that holds more
// than a piece: else the sync at the end would be one long burst.
func (r *RunWriter) cached() (err error) {
	if r.dirty+r.bytes > r.queue.Piece() {
		if err := r.Sync(); err != nil {
			return err
		}
	}
	r.dirty += r.bytes
	if len(r.units) == 1 {
		_, err = r.file.WriteAt(r.units[0], r.at)
	} else {
		_, err = r.file.WritevAt(r.units, r.at)
	}
	return err
}

// Sync makes all that was flushed durable.
func (r *RunWriter) Sync() (err error) {
	r.queue.Turn(r.dirty, func() { err = r.file.Sync() })
	r.dirty = 0
	return err
}
