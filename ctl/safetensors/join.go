package safetensors

import (
	"context"
	"slices"
	"sort"

	"golang.org/x/sync/errgroup"

	"strake/ctl/dcp"
	"strake/internal/bufpool"
)

// pieceConcurrency is how many pieces are read at once for one range. With many ranks, those reads are small.
const pieceConcurrency = 16

// joiner computes ranges of files from the pieces of their tensors. It is safe for concurrent use.
type joiner struct {
	read    func(ctx context.Context, rank int64, p []byte, offset int64) error
	buffers bufpool.Bytes
}

// readAt fills p with a range that lies within the file.
func (j *joiner) readAt(ctx context.Context, f *File, p []byte, offset int64) error {
	if offset < int64(len(f.head)) {
		copy(p, f.head[offset:])
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(pieceConcurrency)
	end := offset + int64(len(p))
	first := sort.Search(len(f.tensors), func(i int) bool { return f.tensors[i].offset+f.tensors[i].bytes > offset })
	var trims []func()
	for _, t := range f.tensors[first:] {
		if t.offset >= end {
			break
		}
		from, to := max(offset, t.offset), min(end, t.offset+t.bytes)
		part, size := p[from-offset:to-offset], t.to.bytes
		w := window{tensor: t, first: (from - t.offset) / size, end: (to - t.offset + size - 1) / size, data: part}
		if whole := (w.end - w.first) * size; whole != int64(len(part)) { // the range divides an element
			w.data = make([]byte, whole)
			trims = append(trims, func() { copy(part, w.data[(from-t.offset)%size:]) })
		}
		for _, piece := range t.Pieces {
			if lo, hi := t.countBefore(piece, w.first), t.countBefore(piece, w.end); lo < hi {
				group.Go(func() error { return j.place(ctx, w, piece, lo, hi) })
			}
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for _, trim := range trims {
		trim()
	}
	return nil
}

// window is a range of a tensor's elements, in row-major order, and the memory for them.
type window struct {
	*tensor
	first, end int64
	data       []byte
}

// place puts the elements lo to hi of a piece into their places in the window.
func (j *joiner) place(ctx context.Context, w window, piece dcp.Piece, lo, hi int64) error {
	size := w.to.bytes
	at := func(k int64) int64 { return (w.position(piece, k) - w.first) * size }
	if start, end := at(lo), at(hi-1)+size; end-start == (hi-lo)*size {
		return j.load(ctx, w.tensor, piece, lo, w.data[start:end])
	}
	elements, release := j.borrow((hi - lo) * size)
	defer release()
	if err := j.load(ctx, w.tensor, piece, lo, elements); err != nil {
		return err
	}
	run := w.runLength(piece)
	for k := lo; k < hi; {
		n := min(run-k%run, hi-k)
		copy(w.data[at(k):], elements[(k-lo)*size:][:n*size])
		k += n
	}
	return nil
}

// load fills p with a piece's elements from lo on, in the model's type.
func (j *joiner) load(ctx context.Context, t *tensor, piece dcp.Piece, lo int64, p []byte) error {
	offset := piece.Offset + lo*t.from.bytes
	if t.from == t.to {
		return j.read(ctx, piece.Rank, p, offset)
	}
	stored, release := j.borrow(int64(len(p)) / t.to.bytes * t.from.bytes)
	defer release()
	if err := j.read(ctx, piece.Rank, stored, offset); err != nil {
		return err
	}
	convert(p, t.to, stored, t.from)
	return nil
}

func (j *joiner) borrow(n int64) (p []byte, release func()) {
	whole := j.buffers.Get(int(n), bufpool.Make)
	return whole[:n], func() { j.buffers.Put(whole) }
}

// countBefore returns how many of a piece's elements precede a position in the tensor.
func (t *tensor) countBefore(piece dcp.Piece, position int64) (count int64) {
	if len(t.Shape) == 0 {
		return position
	}
	stride, pieceStride := t.bytes/t.to.bytes, int64(1)
	for _, n := range piece.Shape {
		pieceStride *= n
	}
	for d, n := range piece.Shape {
		stride, pieceStride = stride/t.Shape[d], pieceStride/n
		index := position/stride - piece.Start[d]
		count += min(max(index, 0), n) * pieceStride
		if index < 0 || index >= n {
			break
		}
		position %= stride
	}
	return count
}

// position returns where in the tensor a piece's kth element is.
func (t *tensor) position(piece dcp.Piece, k int64) (position int64) {
	stride := int64(1)
	for d, n := range slices.Backward(piece.Shape) {
		position += (piece.Start[d] + k%n) * stride
		k, stride = k/n, stride*t.Shape[d]
	}
	return position
}

// runLength returns the length of the runs of a piece's elements that are also consecutive in the tensor.
func (t *tensor) runLength(piece dcp.Piece) int64 {
	run := int64(1)
	for d, n := range slices.Backward(piece.Shape) {
		run *= n
		if n < t.Shape[d] {
			break
		}
	}
	return run
}
