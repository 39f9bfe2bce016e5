package client

import (
	"context"
	"io"

	"strake/client/internal/content"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/stripe"
)

const (
	// scanPiece is the longest read of a scan, and scanAhead the number of reads in flight.
	scanPiece = 4 << 20
	scanAhead = 4
)

// digests computes both versions of a content digest in one pass over the data.
type digests struct {
	v1 content.Digest
	v2 content.DigestV2
}

// add takes whole blocks at a byte offset, in ascending order.
func (d *digests) add(p []byte, off int64) {
	for at := layout.BlockNumber(off / layout.BlockSize); len(p) > 0; at, p = at+1, p[layout.BlockSize:] {
		d.v1.Add(at, stripe.BlockCRC(p[:layout.BlockSize]))
		d.v2.Add(at, p[:layout.BlockSize])
	}
}

// scan reads a snapshot's allocated data and passes it to take, in order and in whole
// blocks. What it skips is zero, so it takes time in proportion to the data.
func (v *Volume) scan(ctx context.Context, take func(p []byte, off int64) error) error {
	var reads task.Scope
	defer reads.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type read struct {
		p   []byte
		off int64
		err chan error
	}
	var inFlight []read
	finishOldest := func() ([]byte, error) {
		r := inFlight[0]
		inFlight = inFlight[1:]
		if err := <-r.err; err != nil && err != io.EOF {
			return nil, err
		}
		return r.p, take(r.p, r.off)
	}
	err := v.scanPieces(ctx, func(e Extent) (err error) {
		var buf []byte
		if len(inFlight) < scanAhead {
			buf = make([]byte, min(scanPiece, v.Size()))
		} else if buf, err = finishOldest(); err != nil {
			return err
		}
		r := read{buf[:e.Length], e.Offset, make(chan error, 1)}
		inFlight = append(inFlight, r)
		reads.Go(func() {
			_, err := v.ReadAtContext(ctx, r.p, r.off)
			r.err <- err
		})
		return nil
	})
	for err == nil && len(inFlight) > 0 {
		_, err = finishOldest()
	}
	return err
}

// scanPieces covers the allocated ranges with pieces of at most scanPiece bytes. Ranges
// that are close together share a piece, so that a fragmented volume needs few reads.
func (v *Volume) scanPieces(ctx context.Context, visit func(Extent) error) error {
	var piece Extent
	for e, err := range v.Extents(ctx, 0, v.Size()) {
		if err != nil {
			return err
		}
		for at := e.Offset; at < e.End(); at = piece.End() {
			if piece.Length == 0 {
				piece.Offset = at
			} else if at >= piece.Offset+scanPiece {
				if err := visit(piece); err != nil {
					return err
				}
				piece.Offset = at
			}
			piece.Length = min(e.End()-piece.Offset, scanPiece)
		}
	}
	if piece.Length == 0 {
		return nil
	}
	return visit(piece)
}
