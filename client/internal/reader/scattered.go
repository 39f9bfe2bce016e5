package reader

import (
	"context"

	"strake/client/internal/buffer"
	"strake/internal/layout"
)

const (
	// fewPieces is the number of pieces below which a range does not count as scattered.
	fewPieces = 4
	// shortRun is the mean length of the runs in a scattered range, at most. It is 64 KiB.
	shortRun = 16
	// maxKept is the longest read whose bytes are kept for the Reorderer, in blocks.
	maxKept = layout.MaxStripePayload / layout.BlockSize
)

// Reorderer stores the scattered ranges that a volume's writer reads again in order.
type Reorderer interface {
	// Found reports that a read gets a range from these pieces. If the result is true, the caller must call Store.
	// That happens only with canKeep, and Found may then wait briefly for room.
	Found(ctx context.Context, r layout.Range, pieces []Piece, canKeep bool) bool
	// Store takes over a reference to the range's verified bytes. data is nil if they could not be read.
	Store(r layout.Range, pieces []Piece, data *buffer.Buffer)
}

// isScattered reports whether the pieces form short runs, which end where the next piece lies earlier or in another segment.
func isScattered(pieces []Piece) bool {
	var blocks, jumps layout.BlockCount
	for i := range pieces {
		blocks += pieces[i].Count
		if i > 0 && (pieces[i].Place.Segment != pieces[i-1].Place.Segment || pieces[i].Place.Offset < pieces[i-1].Place.Offset) {
			jumps++
		}
	}
	return jumps >= fewPieces && jumps*shortRun >= blocks
}

// reportScattered tells the Reorderer of a range, and reports whether it wants the bytes. A read for inference never
// waits for it.
func (rd *Reader) reportScattered(ctx context.Context, r *request, blocks layout.Range, pieces []Piece) (wanted bool) {
	if rd.Reorderer == nil || len(pieces) < fewPieces {
		return false
	}
	canKeep := blocks.Count <= maxKept && r.class != layout.ClassInference && !rd.isUrgent(ctx, r)
	return rd.Reorderer.Found(ctx, blocks, pieces, canKeep)
}

// fetchAndKeep is fetch for a read of one run, whose bytes the Reorderer wants. They go through a buffer of the library,
// because what is stored again must not depend on what the application does with its own memory.
func (rd *Reader) fetchAndKeep(ctx context.Context, r *request, pieces []Piece) error {
	run := r.runs[0]
	data := rd.Shared.buffers.Get(int(run.Count.Bytes()))
	if err := rd.Fetch(ctx, r.class, buffer.Vec{data.Bytes[:run.Count.Bytes()]}, pieces); err != nil {
		data.Release()
		rd.Reorderer.Store(run, nil, nil)
		return err
	}
	for _, p := range pieces {
		r.dest.copyAt(data.Bytes[p.At:][:p.Count.Bytes()], p.At)
		rd.Stats.CopiedBytes.Add(uint64(p.Count.Bytes()))
	}
	rd.Reorderer.Store(run, pieces, data)
	return nil
}

// reportUsedUp tells the Reorderer of the chunks whose last blocks a read has taken. Storing a chunk any earlier
// would change the map, and the reads would then not use it.
func (rd *Reader) reportUsedUp(ctx context.Context, r *request) {
	for _, c := range r.usedUp {
		if c.fetched() && rd.reportScattered(ctx, r, c.r, c.from) {
			rd.Reorderer.Store(c.r, c.from, c.buf.Retain())
		}
	}
}
