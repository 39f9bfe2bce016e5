package digest

import (
	"context"
	"crypto/sha256"
	"hash"
	"io"
	"sync"

	"strake/client/internal/content"
	"strake/internal/layout"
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

// scan reads the allocated data in a range of a snapshot, and passes it to take, in order and in whole
// blocks. It skips holes, which read as zeros, so its time is proportional to the amount of data.
func scan(ctx context.Context, v Volume, within layout.Range, take func(p []byte, off int64) error) error {
	var reads sync.WaitGroup
	defer reads.Wait()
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
	err := scanPieces(ctx, v, within, func(e layout.Range) (err error) {
		var buf []byte
		if len(inFlight) < scanAhead {
			buf = make([]byte, min(scanPiece, v.Size()))
		} else if buf, err = finishOldest(); err != nil {
			return err
		}
		r := read{buf[:e.Count.Bytes()], layout.BlockCount(e.Start).Bytes(), make(chan error, 1)}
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

func whole(v Volume) layout.Range { return layout.Range{Count: layout.Blocks(v.Size())} }

// scanPieces covers the allocated ranges with pieces of at most scanPiece bytes. Ranges
// that are close together share a piece, so that a fragmented volume needs few reads.
func scanPieces(ctx context.Context, v Volume, within layout.Range, visit func(layout.Range) error) error {
	const most = scanPiece / layout.BlockSize
	var piece layout.Range
	for e, err := range v.Allocated(ctx, within) {
		if err != nil {
			return err
		}
		for at := e.Start; at < e.End(); at = piece.End() {
			if piece.Count == 0 {
				piece.Start = at
			} else if at >= piece.Start+most {
				if err := visit(piece); err != nil {
					return err
				}
				piece.Start = at
			}
			piece.Count = layout.BlockCount(min(e.End()-piece.Start, most))
		}
	}
	if piece.Count == 0 {
		return nil
	}
	return visit(piece)
}

// hashData reads a snapshot and returns its digests and, if maxHoleBytes allows, the SHA-256
// of all its bytes.
func hashData(ctx context.Context, v Volume, progress func(n int64), maxHoleBytes int64) (d *digests, sum []byte, err error) {
	holes := v.Size()
	if maxHoleBytes > 0 {
		for e, err := range v.Allocated(ctx, whole(v)) {
			if err != nil {
				return nil, nil, err
			}
			holes -= e.Count.Bytes()
		}
	}
	d, image := &digests{}, imageHash{progress: progress}
	if maxHoleBytes == 0 || holes <= maxHoleBytes {
		image.sha = sha256.New()
	}
	err = scan(ctx, v, whole(v), func(p []byte, off int64) error {
		d.add(p, off)
		if err := image.zerosUntil(ctx, off); err != nil {
			return err
		}
		image.write(p)
		return nil
	})
	if err == nil {
		err = image.zerosUntil(ctx, v.Size())
	}
	if image.sha != nil {
		sum = image.sha.Sum(nil)
	}
	return d, sum, err
}

// imageHash follows a scan through a volume, holes included.
type imageHash struct {
	sha      hash.Hash     // nil means only progress is reported
	progress func(n int64) // may be nil
	at       int64
	zeros    []byte
}

func (h *imageHash) write(p []byte) {
	if h.sha != nil {
		h.sha.Write(p)
	}
	h.advance(int64(len(p)))
}

func (h *imageHash) advance(n int64) {
	h.at += n
	if h.progress != nil && n > 0 {
		h.progress(n)
	}
}

// zerosUntil passes over the hole that ends at end.
func (h *imageHash) zerosUntil(ctx context.Context, end int64) error {
	if h.sha == nil {
		h.advance(end - h.at)
	}
	for h.at < end && ctx.Err() == nil {
		if h.zeros == nil {
			h.zeros = make([]byte, scanPiece)
		}
		h.write(h.zeros[:min(scanPiece, end-h.at)])
	}
	return ctx.Err()
}
