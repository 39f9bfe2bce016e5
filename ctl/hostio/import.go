package hostio

import (
	"cmp"
	"context"
	"io"
	"math"
	"sync"

	"strake/client"
	"strake/internal/errs"
)

// Import describes a copy from a source into a volume. All functions must be set.
type Import struct {
	Volume     *client.Volume
	Source     *Source
	Offset     int64 // where in the volume the source begins
	Skip       int64 // bytes of the source that the volume has already; Run compares them
	Unread     int64 // the first of the skipped bytes, for which the source has only a hole
	Preserve   bool  // fail instead of changing a byte of the volume that is not zero
	FlushEvery int64 // bytes read between two flushes
	Checksum   Checksum

	// Grow is called for bytes that end beyond the volume's size. It enlarges the
	// volume to at least end bytes, or returns why not.
	Grow     func(ctx context.Context, end int64) error
	Head     func(p []byte)          // receives the source's first bytes, unless they are a hole
	Progress func(n int64)           // n more bytes of the source were processed
	Flushed  func(bytes int64) error // called after each flush, on another goroutine
}

// Durable is the part of an import that survives a crash.
type Durable struct {
	Bytes int64  // durable bytes, not counting the skipped ones
	Sum   string // the checksum of the source up to that point, skipped bytes included; "" if not computed
}

// Run copies until the source ends or fails, or ctx ends. In each case it then flushes what
// was read, unless work ends first. The result is valid whatever the error. After work
// has ended, writes may remain in flight until the volume is closed.
func (o Import) Run(ctx, work context.Context) (Durable, error) {
	window, release := reserveWindow()
	defer release()
	c := &importer{Import: o, sum: newDigest(o.Checksum), out: writer{vol: o.Volume, window: window}}
	c.durable.Sum = c.sum.String()
	// Submitting a write blocks without a context while the client's memory cap is reached.
	err := Do(work, func() error { return c.run(ctx, work) })
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.durable, err
}

// importer writes the next part of the source while the previous part is flushed.
type importer struct {
	Import
	sum       digest
	out       writer
	held      []byte     // receives the volume's bytes for a comparison
	at        int64      // bytes of the source that were processed
	unflushed int64      // bytes read since the last flush began
	flushing  chan error // the result of the flush in flight; nil if there is none

	mu      sync.Mutex
	durable Durable // guarded by mu
}

func (c *importer) run(ctx, work context.Context) error {
	defer c.sum.wait()
	buf, hashing := make([]byte, chunk), make([]byte, chunk)
	var end error // why the source ended
	for end == nil {
		var err error
		if end, err = c.next(ctx, work, buf); err != nil {
			_ = c.awaitFlush() // only so that the flushed bytes count as durable: err is the first failure
			return err
		}
		buf, hashing = hashing, buf
	}
	if c.at < c.Skip && end == io.EOF {
		return errs.New(errs.OutOfRange, "", "--skip is %d bytes beyond the end of the source", c.Skip-c.at)
	}
	if err := cmp.Or(c.flush(work), c.awaitFlush()); err != nil || end == io.EOF {
		return err
	}
	return end
}

// next processes a hole or a chunk. end is the reason why the copy must stop; err is a failure of the volume.
func (c *importer) next(ctx, work context.Context, buf []byte) (end, err error) {
	if ctx.Err() != nil {
		return context.Cause(ctx), nil
	}
	limit, skipping := int64(math.MaxInt64), c.at < c.Skip
	if skipping {
		limit = c.Skip - c.at
	}
	var data []byte
	n := c.Source.SkipHole(c.sum.step(limit))
	if n == 0 {
		filled, readErr := c.Source.Fill(ctx, buf[:min(limit, chunk)])
		data, n, end = buf[:filled], int64(filled), readErr
	}
	if c.at == 0 && len(data) > 0 {
		c.Head(data)
	}
	off := c.Offset + c.at
	if !skipping && n > 0 && off+n > c.Volume.Size() {
		if full := c.Grow(work, off+n); full != nil {
			return full, nil
		}
	}
	if skipping && c.at >= c.Unread {
		err = c.checkSkipped(work, data, off, n)
	} else if !skipping && c.Preserve {
		err = c.checkUnused(work, data, off, n)
	}
	if err != nil {
		return err, nil
	}
	switch {
	case skipping:
	case data == nil:
		err = c.out.zero(work, off, n)
	default:
		err = c.out.write(work, data, off)
		c.unflushed += n
	}
	c.advance(data, n)
	if err == nil && end == nil && c.unflushed >= max(c.FlushEvery, chunk) {
		err = c.flush(work)
	}
	return end, err
}

// advance accounts for n bytes: data, or a hole if data is nil.
func (c *importer) advance(data []byte, n int64) {
	if data == nil {
		c.sum.hole(n)
	}
	c.sum.data(data)
	c.at += n
	c.Progress(n)
}

// flush begins to make all bytes so far durable, once the previous flush is done.
func (c *importer) flush(ctx context.Context) error {
	if err := c.awaitFlush(); err != nil {
		return err
	}
	pending, reached := c.out.take(), Durable{Bytes: max(0, c.at-c.Skip), Sum: c.sum.String()}
	done := make(chan error, 1)
	c.flushing, c.unflushed = done, 0
	go func() { done <- c.flushNow(ctx, pending, reached) }()
	return nil
}

func (c *importer) flushNow(ctx context.Context, pending []pendingRequest, reached Durable) error {
	for _, f := range pending {
		if err := f.wait(ctx); err != nil {
			return err
		}
	}
	if err := c.Volume.Flush(ctx); err != nil {
		return err
	}
	c.mu.Lock()
	c.durable = reached
	c.mu.Unlock()
	return c.Flushed(reached.Bytes)
}

func (c *importer) awaitFlush() error {
	if c.flushing == nil {
		return nil
	}
	err := <-c.flushing
	c.flushing = nil
	return err
}
