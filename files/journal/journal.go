package journal

import (
	"cmp"
	"context"
	"sync"

	"strake/files"
	"strake/files/kv"
	"strake/internal/errs"
)

// minPayload is the total size of log entries, in bytes, up to which replay is fast enough without a
// checkpoint.
const minPayload = 4 << 20

// maxLogBytes leaves a quarter of the ring unused, because the last checkpoint may still be discarding it.
const maxLogBytes = areaBytes / 4 * 3

// Journal writes an index volume. One Append and one Checkpoint may run at a time.
type Journal struct {
	volume files.Volume

	mu      sync.Mutex // guards all below
	version uint32     // the format version of new records
	super   superblock // as it is stored
	end     Point      // of the last batch
	covered uint64     // the payload of the Point at which the checkpoint was taken
}

// Point is the end of a batch.
type Point struct {
	Position uint64 // in the log
	Clock    files.Clock
	Seq      uint64 // the volume's seq; a snapshot at this seq or later includes the batch
	payload  uint64 // bytes in the batches up to here, since the Journal's first checkpoint
}

// Open loads an index volume that is open for writing, and discards any data that a crash left behind.
// Errors: those of Read.
func Open(ctx context.Context, v files.Volume) (*Journal, *kv.Tree, error) {
	j, tree, err := load(ctx, v)
	if err != nil {
		return nil, nil, err
	}
	j.volume = v
	j.version = files.FirstFormat
	j.end.Clock = max(j.end.Clock, j.super.clock)
	j.end.Seq = v.Position().Seq
	return j, tree, j.discardUnused(ctx, j.end.Position, j.super.logFrom+areaBytes)
}

// RequireVersion marks all later records with a format version, so that programs which cannot read their rows refuse them.
func (j *Journal) RequireVersion(version uint32) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.version = max(j.version, version)
}

// End returns the end of the last batch.
func (j *Journal) End() Point {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.end
}

// Append makes a batch of entries durable. After an error, only the same batch may follow.
func (j *Journal) Append(ctx context.Context, clock files.Clock, entries []byte) error {
	j.mu.Lock()
	end, from, version := j.end, j.super.logFrom, j.version
	j.mu.Unlock()
	b := record{version, end.Position, clock, entries}.encode()
	logBytes := end.Position + uint64(len(b)) - from
	if len(entries) > MaxBatch || logBytes > maxLogBytes {
		return errs.New(errs.NoSpace, "", "the index's log is full")
	}
	err := inRing(end.Position, uint64(len(b)), func(off int64, skip, n uint64) error { return j.volume.WriteDurable(ctx, b[skip:][:n], off) })
	if err != nil {
		return err
	}
	end.Position += uint64(len(b))
	end.Clock = clock
	end.Seq = j.volume.Position().Seq
	end.payload += uint64(len(entries))
	if err := j.volume.Flush(ctx); err != nil { // Seq may also cover writes of a checkpoint
		return err
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	j.end = end
	return nil
}

// Due reports whether a checkpoint of the tree is worth its cost: the log is larger than both the tree and
// minLogBytes, or replaying it would take several times as long as reading the tree.
func (j *Journal) Due(tree *kv.Tree, minLogBytes uint64) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	size := uint64(tree.Bytes())
	wastesSpace := j.end.Position-j.super.logFrom > max(minLogBytes, min(size, areaBytes/8))
	slowToReplay := j.end.payload-j.covered > max(minPayload, size/16)
	return wastesSpace || slowToReplay
}

// Checkpoint stores the tree as of a Point, and discards the log before it.
func (j *Journal) Checkpoint(ctx context.Context, tree *kv.Tree, at Point) error {
	j.mu.Lock()
	old, version := j.super, j.version
	j.mu.Unlock()
	next := superblock{logFrom: at.Position, clock: at.Clock, area: 1 - old.area, length: uint64(tree.Bytes())}
	if next.length > areaBytes {
		return errs.New(errs.NoSpace, "", "the index has grown to %d bytes", next.length)
	}
	if err := j.writeTree(ctx, tree, areaStart(next.area)); err != nil {
		// Free the space of the partial checkpoint, because the log needs it. If the discard fails, the next checkpoint
		// overwrites it.
		_ = j.volume.Discard(ctx, areaStart(next.area), areaBytes)
		return err
	}
	if err := j.volume.WriteAt(ctx, next.encode(version), 0); err != nil {
		return err
	}
	j.mu.Lock()
	j.super, j.covered = next, at.payload
	j.mu.Unlock()
	return cmp.Or(j.discardUnused(ctx, old.logFrom, next.logFrom), j.volume.Flush(ctx))
}

func (j *Journal) writeTree(ctx context.Context, tree *kv.Tree, off int64) error {
	var buf []byte
	for page := range tree.Pages() {
		buf = append(buf, page...)
		if len(buf) >= piece {
			if err := j.volume.WriteAt(ctx, buf[:piece], off); err != nil {
				return err
			}
			buf = append(buf[:0], buf[piece:]...)
			off += piece
		}
	}
	padding := make([]byte, int(files.Blocks(uint64(len(buf))))*files.BlockSize-len(buf))
	return j.volume.WriteAt(ctx, append(buf, padding...), off)
}

// discardUnused discards the other checkpoint area, and a range of the log.
func (j *Journal) discardUnused(ctx context.Context, from, to uint64) error {
	if err := j.volume.Discard(ctx, areaStart(1-j.super.area), areaBytes); err != nil { // only the caller changes j.super
		return err
	}
	return inRing(from, to-min(from, to), func(off int64, _, n uint64) error { return j.volume.Discard(ctx, off, int64(n)) })
}
