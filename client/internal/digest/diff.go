package digest

import (
	"bytes"
	"context"
	"io"

	"golang.org/x/sync/errgroup"

	"strake/client/internal/extent"
	"strake/internal/layout"
)

const (
	// compareBlocks is the longest read of a comparison (1 MiB), and compareParallel the
	// number of comparisons in flight.
	compareBlocks   = 256
	compareParallel = 16
)

// Diff calls changed for each range of whole blocks in which two volumes of one cell differ, in
// ascending order. If progress is not nil, it gets the bytes that have to be read and compared.
func Diff(ctx context.Context, headers Headers, a, b Volume, progress func(n int64), changed func(off, n int64) error) (err error) {
	d := differ{changed: changed, progress: progress, end: layout.BlockNumber(layout.Blocks(max(a.Size(), b.Size())))}
	for i, v := range []Volume{a, b} {
		d.sides[i] = side{v, newSumCollector(headers), make([]uint32, min(d.end, sumWindow))}
	}
	for at := layout.BlockNumber(0); at < d.end; {
		if at, err = d.window(ctx, at); err != nil {
			return err
		}
	}
	return d.flush()
}

// differ compares two volumes, window by window.
type differ struct {
	sides    [2]side
	end      layout.BlockNumber
	changed  func(off, n int64) error
	progress func(n int64)
	run      layout.Range // differing blocks that have not been reported yet
}

// side is one of two volumes that are compared.
type side struct {
	v    Volume
	s    *sumCollector
	sums []uint32 // the window's block checksums; valid only where the sides' locations differ
}

// window compares the window that begins at first, and returns where the next begins.
func (d *differ) window(ctx context.Context, first layout.BlockNumber) (next layout.BlockNumber, err error) {
	moved, next, err := d.locate(ctx, first)
	if err != nil {
		return next, err
	}
	for _, side := range d.sides {
		if err := side.s.fill(ctx, side.sums); err != nil {
			return next, err
		}
	}
	if err := d.compareData(ctx, first, moved); err != nil {
		return next, err
	}
	for _, r := range moved {
		for at := r.Start; at < r.End(); at++ {
			if d.sameSum(at - first) {
				continue
			}
			if err := d.add(at); err != nil {
				return next, err
			}
		}
	}
	return next, nil
}

func (d *differ) sameSum(i layout.BlockNumber) bool { return d.sides[0].sums[i] == d.sides[1].sums[i] }

// locate returns the ranges of a window that the sides store at different locations, and
// queues requests for their checksums.
func (d *differ) locate(ctx context.Context, first layout.BlockNumber) (moved []layout.Range, next layout.BlockNumber, err error) {
	a, b := &d.sides[0], &d.sides[1]
	for next = first; ctx.Err() == nil; {
		r := a.s.step(first, next, d.end)
		r.Count = min(r.Count, b.s.step(first, next, d.end).Count)
		if r.Count == 0 {
			break
		}
		x, err := a.v.Lookup(ctx, r)
		if err != nil {
			return nil, next, err
		}
		y, err := b.v.Lookup(ctx, r)
		if err != nil {
			return nil, next, err
		}
		x, y = differingExtents(x, y)
		a.s.add(x, first, a.sums)
		b.s.add(y, first, b.sums)
		for _, e := range x {
			if n := len(moved) - 1; n >= 0 && moved[n].End() == e.Start {
				moved[n].Count += e.Count
			} else {
				moved = append(moved, e.Range)
			}
		}
		next = r.End()
	}
	return moved, next, ctx.Err()
}

// compareData reads the moved blocks whose checksums are equal, since equal checksums do not prove equal
// data. Where the bytes differ, it makes the sums unequal.
func (d *differ) compareData(ctx context.Context, first layout.BlockNumber, moved []layout.Range) error {
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(compareParallel)
	for _, r := range moved {
		for at := r.Start; at < r.End() && groupCtx.Err() == nil; {
			run := layout.Range{Start: at}
			for run.Count < compareBlocks && run.End() < r.End() && d.sameSum(run.End()-first) {
				run.Count++
			}
			at = max(run.End(), at+1)
			if run.Count == 0 {
				continue
			}
			group.Go(func() error { return d.compareRun(groupCtx, first, run) })
			if d.progress != nil {
				d.progress(run.Count.Bytes())
			}
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

func (d *differ) compareRun(ctx context.Context, first layout.BlockNumber, run layout.Range) error {
	var data [2][]byte
	for i, side := range d.sides {
		data[i] = make([]byte, run.Count.Bytes()) // stays zero past the side's end
		if _, err := side.v.ReadAtContext(ctx, data[i], layout.BlockCount(run.Start).Bytes()); err != nil && err != io.EOF {
			return err
		}
	}
	for i := range layout.BlockNumber(run.Count) {
		if from, to := i*layout.BlockSize, (i+1)*layout.BlockSize; !bytes.Equal(data[0][from:to], data[1][from:to]) {
			d.sides[0].sums[run.Start-first+i]++
		}
	}
	return nil
}

// add records a block that differs.
func (d *differ) add(at layout.BlockNumber) error {
	if d.run.Count > 0 && d.run.End() == at {
		d.run.Count++
		return nil
	}
	if err := d.flush(); err != nil {
		return err
	}
	d.run = layout.Range{Start: at, Count: 1}
	return nil
}

func (d *differ) flush() error {
	if d.run.Count == 0 {
		return nil
	}
	r := d.run
	d.run = layout.Range{}
	return d.changed(layout.BlockCount(r.Start).Bytes(), r.Count.Bytes())
}

// differingExtents takes two lists of extents of one range, drops what is stored at the same place in
// both, and splits the rest at the same boundaries.
func differingExtents(a, b []extent.Extent) (x, y []extent.Extent) {
	for len(a) > 0 && len(b) > 0 {
		n := min(a[0].Count, b[0].Count)
		p, q := a[0].Part(0, n), b[0].Part(0, n)
		if p.Zero != q.Zero || p.Place != q.Place {
			x, y = append(x, p), append(y, q)
		}
		a, b = rest(a, n), rest(b, n)
	}
	return x, y
}

// rest drops the first n blocks of a list.
func rest(list []extent.Extent, n layout.BlockCount) []extent.Extent {
	if n == list[0].Count {
		return list[1:]
	}
	list[0] = list[0].Part(n, list[0].Count-n)
	return list
}
