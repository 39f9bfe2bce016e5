package client

import (
	"context"
	"iter"

	"strake/client/internal/salvage"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Salvage reads what is left of a volume that has lost more shards than parity covers.
// It does not contact servers that the cell knows to be down, and does not wait for any server to come
// back. Safe for concurrent use.
type Salvage struct {
	v      *Volume
	source *salvage.Source
	// Cut is nil unless part of the log or the map is unreadable, or the log's end is unknown.
	// Writes after this seq may then be missing. Blocks are read as they were at this seq. A block that has
	// no readable data as of this seq is read from the newest surviving stripe that holds it.
	Cut *uint64
}

// Span is a range of a volume's bytes.
type Span struct {
	Offset int64 `json:"offset"`
	Bytes  int64 `json:"bytes"`
}

// Salvage opens a damaged volume or snapshot for reading what remains of it. An empty
// class selects the volume's default. Errors are those of Open.
func (c *Cell) Salvage(ctx context.Context, name, class string) (*Salvage, error) {
	s := &Salvage{}
	v, err := c.Open(ctx, name, OpenOptions{Class: class, salvage: s})
	if err != nil {
		return nil, err
	}
	s.v = v
	s.source, s.Cut, err = v.h.SalvageSource(ctx, s.Cut)
	if err != nil {
		_ = v.Close() // the first error is the cause
		return nil, errs.Wrap(err, "salvage %s", v.Name())
	}
	return s, nil
}

// Name is the volume's name.
func (s *Salvage) Name() string { return s.v.Name() }

// Size is the volume's size in bytes.
func (s *Salvage) Size() int64 { return s.v.Size() }

// Stats returns the handle's counters.
func (s *Salvage) Stats() VolumeStats { return s.v.Stats() }

// Close ends the handle.
func (s *Salvage) Close() error { return s.v.Close() }

// Read fills p from off, with any alignment. It zeroes unreadable ranges and returns
// them in ascending order; all other bytes are verified. Errors: ErrOutOfRange,
// ErrDeadline, and those of the metadata service.
func (s *Salvage) Read(ctx context.Context, p []byte, off int64) (unreadable []Span, err error) {
	op, end := "salvage "+s.v.h.Name, off+int64(len(p))
	if off < 0 || off > s.Size()-int64(len(p)) {
		return nil, errs.New(errs.OutOfRange, op, "%d bytes at %d of %d", len(p), off, s.Size())
	}
	if len(p) == 0 {
		return nil, nil
	}
	head := off % layout.BlockSize
	whole := layout.Range{Start: layout.BlockNumber(off / layout.BlockSize), Count: layout.Blocks(head + int64(len(p)))}
	buf := make([]byte, whole.Count.Bytes())
	lost, err := s.scan().Read(ctx, buf, whole)
	if err != nil {
		return nil, errs.Wrap(err, "%s: %d bytes at %d", op, len(p), off)
	}
	copy(p, buf[head:])
	for _, r := range lost {
		from, to := max(off, int64(r.Start)*layout.BlockSize), min(end, int64(r.End())*layout.BlockSize)
		clear(p[from-off : to-off])
		unreadable = append(unreadable, Span{from, to - from})
	}
	return unreadable, nil
}

// scan returns a new scan of the volume.
func (s *Salvage) scan() *salvage.Scan { return &salvage.Scan{Source: *s.source} }

// Extents is Volume.Extents for what is left of a volume. Where the map cannot be read,
// the range counts as allocated, so that Read reports it as unreadable. Neighbouring
// extents may not be merged.
func (s *Salvage) Extents(ctx context.Context, off, n int64) iter.Seq2[Extent, error] {
	return func(yield func(Extent, error) bool) {
		if off < 0 || n < 0 || off > s.Size()-n {
			yield(Extent{}, errs.New(errs.OutOfRange, "salvage "+s.v.h.Name, "%d bytes at %d are outside the volume's %d bytes", n, off, s.Size()))
			return
		}
		scan := s.scan()
		for at, end := off, off+n; at < end; {
			first := layout.BlockNumber(at / layout.BlockSize)
			r := layout.Range{Start: first, Count: min(salvageWindow, layout.Blocks(end)-layout.BlockCount(first))}
			next := min(end, int64(r.End())*layout.BlockSize)
			found, err := scan.Allocated(ctx, r)
			if err != nil {
				yield(Extent{}, errs.Wrap(err, "list the extents of %s", s.v.h.Name))
				return
			}
			for _, f := range found {
				from, to := max(at, int64(f.Start)*layout.BlockSize), min(next, int64(f.End())*layout.BlockSize)
				if !yield(Extent{from, to - from}, nil) {
					return
				}
			}
			at = next
		}
	}
}

// salvageWindow is how many blocks (1 GiB) are looked up at a time.
const salvageWindow layout.BlockCount = 1 << 18
