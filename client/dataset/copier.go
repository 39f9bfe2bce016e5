package dataset

import (
	"context"
	"io"

	"golang.org/x/sync/errgroup"
)

// batchSize is the most bytes in a batch. Batches end at multiples of it, so that
// sequential data becomes aligned writes.
const batchSize = 4 << 20

// copier gathers adjacent bytes into batches, and runs several batches at once. Each reads
// its files and updates its range of the volume. One goroutine calls the methods; a started
// batch belongs to its own goroutine until that goroutine sends on done.
type copier struct {
	target  *target
	workers int
	// retired is called for each completed batch, in the order in which they started.
	retired func(ctx context.Context, b *batch) error
	// content covers the data of the files that do not come from the base. The workers add to it.
	content contentSum

	open    [lanes]*batch
	running []*batch
	free    []*batch
	failed  bool // a batch was lost, so no more may be added
}

// A lane is a sequence of mostly adjacent writes.
type lane int

const (
	appending lane = iota
	inPlace
	// observing reads files that are already in place for their observers, and writes nothing.
	observing
	lanes
)

// An observer sees consecutive parts of a file's data once they are stored. It is called from the
// goroutine that uses the copier, and must not keep them.
type observer func(part []byte) error

// A comparer is given a part of a file's data, its offset in the file, and what the volume held in
// its place, or nil if that was not read. The workers call it concurrently.
type comparer func(ctx context.Context, part, before []byte, at int64)

// observation is a part of a batch that an observer waits for.
type observation struct {
	observe observer
	part    []byte
}

type batch struct {
	lane         lane
	observations []observation
	summed       []filePart              // added to the copier's content once they are read
	comparisons  []func(context.Context) // run after the update, while scratch has the old bytes
	offset       int64
	buf, scratch []byte
	reads        []func(context.Context) error // fill parts of buf
	remote       bool                          // some of the reads go over the network
	// filesEnd, if not 0, is the end of the last appended member whose header ends in this batch.
	filesEnd int64
	done     chan error
}

// span calls fill with consecutive parts of the n bytes at offset. fill must write all of
// part, or add a read to b that does.
func (c *copier) span(ctx context.Context, l lane, offset, n int64, fill func(b *batch, part []byte, at int64) error) error {
	for at := int64(0); at < n; {
		b, err := c.batchAt(ctx, l, offset+at)
		if err != nil {
			return err
		}
		used, size := len(b.buf), min(n-at, batchSize-(offset+at)%batchSize)
		b.buf = b.buf[:used+int(size)]
		if err := fill(b, b.buf[used:], at); err != nil {
			return err
		}
		at += size
	}
	return nil
}

func (c *copier) put(ctx context.Context, l lane, offset int64, p []byte) error {
	return c.span(ctx, l, offset, int64(len(p)), func(_ *batch, part []byte, at int64) error {
		copy(part, p[at:])
		return nil
	})
}

func (c *copier) putZeros(ctx context.Context, l lane, offset, n int64) error {
	return c.span(ctx, l, offset, n, func(_ *batch, part []byte, _ int64) error {
		clear(part)
		return nil
	})
}

// putData copies a regular file's data. observe and compare may be nil.
func (c *copier) putData(ctx context.Context, l lane, offset int64, it item, observe observer, compare comparer) error {
	read := it.readAt
	return c.span(ctx, l, offset, it.Size, func(b *batch, part []byte, at int64) (err error) {
		if read == nil {
			_, err = io.ReadFull(it.stream, part)
		} else {
			b.reads = append(b.reads, func(ctx context.Context) error { return read(ctx, part, at) })
			b.remote = b.remote || it.remote
		}
		if !it.fromBase {
			b.summed = append(b.summed, filePart{it.name, at, part})
		}
		if compare != nil {
			b.comparisons = append(b.comparisons, func(ctx context.Context) {
				compare(ctx, part, c.overwritten(b, offset+at, len(part)), at)
			})
		}
		if observe != nil {
			b.observations = append(b.observations, observation{observe, part})
		}
		return err
	})
}

// overwritten returns the n bytes that the volume held at offset before a batch updated them, or
// nil if the update did not have to read them.
func (c *copier) overwritten(b *batch, offset int64, n int) []byte {
	if offset+int64(n) > c.target.oldEnd {
		return nil
	}
	return b.scratch[offset-b.offset:][:n]
}

// batchAt returns the lane's batch that continues at offset.
func (c *copier) batchAt(ctx context.Context, l lane, offset int64) (*batch, error) {
	b := c.open[l]
	if b != nil && offset == b.offset+int64(len(b.buf)) && offset%batchSize != 0 {
		return b, nil
	}
	if err := c.start(ctx, l); err != nil {
		return nil, err
	}
	if n := len(c.free); n > 0 {
		b, c.free = c.free[n-1], c.free[:n-1]
	} else {
		b = &batch{buf: make([]byte, batchSize), done: make(chan error, 1)}
	}
	clear(b.reads)
	b.lane, b.summed = l, b.summed[:0]
	b.offset, b.buf, b.reads, b.remote, b.filesEnd = offset, b.buf[:0], b.reads[:0], false, 0
	c.open[l] = b
	return b, nil
}

// start starts the lane's open batch. It first retires the batches that have completed,
// and waits for the oldest if all workers are busy.
func (c *copier) start(ctx context.Context, l lane) error {
	b := c.open[l]
	if b == nil {
		return nil
	}
	for len(c.running) >= c.workers || len(c.running) > 0 && len(c.running[0].done) > 0 {
		if err := c.retire(ctx); err != nil {
			return err
		}
	}
	c.open[l], c.running = nil, append(c.running, b)
	go func() { b.done <- c.run(ctx, b) }()
	return nil
}

func (c *copier) run(ctx context.Context, b *batch) error {
	if err := b.fill(ctx); err != nil || b.lane == observing {
		return err
	}
	c.content.add(b.summed)
	if b.scratch == nil && b.offset < c.target.oldEnd {
		b.scratch = make([]byte, batchSize)
	}
	if err := c.target.update(ctx, b.offset, b.buf, b.scratch); err != nil {
		return err
	}
	for _, compare := range b.comparisons {
		compare(ctx)
	}
	return nil
}

// fill runs the batch's reads.
func (b *batch) fill(ctx context.Context) error {
	readers := 1
	if b.remote {
		readers = min(remoteReads, len(b.reads))
	}
	group, ctx := errgroup.WithContext(ctx)
	for first := range readers {
		group.Go(func() (err error) {
			for i := first; i < len(b.reads) && err == nil; i += readers {
				if err = ctx.Err(); err == nil {
					err = b.reads[i](ctx)
				}
			}
			return err
		})
	}
	return group.Wait()
}

func (c *copier) retire(ctx context.Context) error {
	b := c.running[0]
	c.running, c.free = c.running[1:], append(c.free, b)
	err := <-b.done
	for i := 0; err == nil && i < len(b.observations); i++ {
		err = b.observations[i].observe(b.observations[i].part)
	}
	b.observations, b.comparisons = nil, nil
	if err != nil {
		c.failed = true
		c.abandon() // later batches must not be retired past the failed one
		return err
	}
	return c.retired(ctx, b)
}

// drain writes everything that was put.
func (c *copier) drain(ctx context.Context) error {
	for l := range lanes {
		if err := c.start(ctx, l); err != nil {
			return err
		}
	}
	return c.wait(ctx)
}

// wait retires the batches that have started.
func (c *copier) wait(ctx context.Context) error {
	for len(c.running) > 0 {
		if err := c.retire(ctx); err != nil {
			return err
		}
	}
	return nil
}

// abandon waits for the batches that have started, and ignores their results.
func (c *copier) abandon() {
	for _, b := range c.running {
		<-b.done
	}
	c.running = nil
}
