package hostio

import (
	"context"
	"iter"

	"strake/client"
)

const (
	// maxGap is the largest hole that is read along with the data around it, which is
	// cheaper than a second read.
	maxGap = 64 << 10
	// maxDenseStep is how much of a hole goes to a pipe or device between two reports of progress.
	maxDenseStep = 256 << 20
)

// Readable is what an export reads: a volume, a snapshot, or the part of one that can be salvaged.
type Readable interface {
	// Extents lists the ranges that may hold anything but zeros.
	Extents(ctx context.Context, off, n int64) iter.Seq2[client.Extent, error]
	// Read fills p, with zeros for the ranges that it returns.
	Read(ctx context.Context, p []byte, off int64) (unreadable []client.Span, err error)
}

// Allocated returns how many of the n bytes at off are not holes.
func Allocated(ctx context.Context, vol Readable, off, n int64) (bytes int64, err error) {
	for e, err := range vol.Extents(ctx, off, n) {
		if err != nil {
			return 0, err
		}
		bytes += e.Length
	}
	return bytes, nil
}

// Export describes a copy from a volume to a target. All functions must be set.
type Export struct {
	Volume        Readable
	Target        *Target // between Begin and Commit
	Offset, Bytes int64
	Checksum      Checksum
	// Boundary is an offset that no write crosses, so that Progress shows whether all
	// bytes before it were written.
	Boundary int64

	Progress   func(n int64)       // n more bytes were written
	Unreadable func([]client.Span) // receives the ranges that were replaced by zeros, in order
}

// Run copies the range and returns its checksum in hex, or "" if none was asked for.
func (o Export) Run(ctx context.Context) (sum string, err error) {
	window, release := reserveWindow()
	defer release()
	ctx, cancel := context.WithCancel(ctx)
	c := &exporter{Export: o, sum: newDigest(o.Checksum), at: o.Offset}
	defer func() {
		cancel()
		for _, r := range c.reads {
			<-r.done
		}
	}()
	for e, err := range pieces(o.Volume.Extents(ctx, o.Offset, o.Bytes)) {
		for err == nil && (len(c.reads) >= maxInFlight || c.bytes >= window) {
			err = c.writeOldest(ctx)
		}
		if err != nil {
			return "", err
		}
		c.startRead(ctx, e)
	}
	for len(c.reads) > 0 {
		if err := c.writeOldest(ctx); err != nil {
			return "", err
		}
	}
	if err := c.holeUntil(ctx, o.Offset+o.Bytes); err != nil {
		return "", err
	}
	return c.sum.String(), nil
}

// pieces turns extents into reads: it joins close neighbours and splits long ones.
func pieces(extents iter.Seq2[client.Extent, error]) iter.Seq2[client.Extent, error] {
	return func(yield func(client.Extent, error) bool) {
		var open client.Extent
		for e, err := range extents {
			if err != nil {
				yield(client.Extent{}, err)
				return
			}
			if open.Length > 0 && e.Offset-open.End() <= maxGap {
				e = client.Extent{Offset: open.Offset, Length: e.End() - open.Offset}
			} else if open.Length > 0 && !yield(open, nil) {
				return
			}
			for open = e; open.Length >= chunk; open.Offset, open.Length = open.Offset+chunk, open.Length-chunk {
				if !yield(client.Extent{Offset: open.Offset, Length: chunk}, nil) {
					return
				}
			}
		}
		if open.Length > 0 {
			yield(open, nil)
		}
	}
}

// exporter reads ahead and writes in order.
type exporter struct {
	Export
	sum   digest
	at    int64    // the volume's offset of the next byte to write
	reads []*read  // in flight, oldest first
	bytes int      // the total size of the reads in flight
	free  [][]byte // buffers of a whole chunk
}

type read struct {
	off        int64
	buf        []byte
	unreadable []client.Span // set before done receives
	done       chan error
}

func (c *exporter) startRead(ctx context.Context, e client.Extent) {
	r := &read{off: e.Offset, done: make(chan error, 1)}
	if last := len(c.free) - 1; last >= 0 && e.Length == chunk {
		r.buf, c.free = c.free[last], c.free[:last]
	} else {
		r.buf = make([]byte, e.Length)
	}
	c.reads, c.bytes = append(c.reads, r), c.bytes+len(r.buf)
	go func() {
		var err error
		r.unreadable, err = c.Volume.Read(ctx, r.buf, r.off)
		r.done <- err
	}()
}

// writeOldest writes the oldest read and the hole before it.
func (c *exporter) writeOldest(ctx context.Context) error {
	r := c.reads[0]
	c.reads, c.bytes = c.reads[1:], c.bytes-len(r.buf)
	if err := <-r.done; err != nil {
		return err
	}
	if err := c.holeUntil(ctx, r.off); err != nil {
		return err
	}
	c.sum.data(r.buf)
	defer c.sum.wait()
	for p := r.buf; len(p) > 0; {
		n := c.untilBoundary(int64(len(p)))
		if err := c.Target.Write(ctx, p[:n]); err != nil {
			return err
		}
		p, c.at = p[n:], c.at+n
		c.Progress(n)
	}
	c.Unreadable(r.unreadable)
	if len(r.buf) == chunk {
		c.free = append(c.free, r.buf)
	}
	return nil
}

// untilBoundary shortens a write of n bytes that would cross the boundary.
func (c *exporter) untilBoundary(n int64) int64 {
	if c.at < c.Boundary {
		return min(n, c.Boundary-c.at)
	}
	return n
}

func (c *exporter) holeUntil(ctx context.Context, end int64) error {
	for c.at < end {
		n := c.untilBoundary(end - c.at)
		if !c.Target.Sparse() {
			n = min(n, maxDenseStep)
		}
		n = c.sum.step(n)
		if err := c.Target.WriteHole(ctx, n); err != nil {
			return err
		}
		c.sum.hole(n)
		c.at += n
		c.Progress(n)
	}
	return nil
}
