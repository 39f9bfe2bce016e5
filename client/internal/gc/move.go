package gc

import (
	"cmp"
	"context"
	"slices"

	"strake/client/internal/buffer"
	"strake/client/internal/gc/clean"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/task"
)

// batch is the blocks of one relocation.
type batch struct {
	live   []clean.Live
	blocks layout.BlockCount
	// Reading the batch sets either data or err.
	data *buffer.Buffer
	err  error
}

// mover appends a list of blocks to the log, in groups of batches. It reads each group while the previous
// group is in flight. A group has one batch, or several if the writer is wide (spreads its writes over
// several open segments).
type mover struct {
	*Collector
	round    *round
	list     []clean.Live // the blocks that are not in a batch yet
	moved    int64
	inFlight []func(context.Context) error // each waits for a relocation; oldest first
}

// move appends blocks to the log.
func (c *Collector) move(ctx context.Context, r *round, list []clean.Live) (moved int64, err error) {
	m := &mover{Collector: c, round: r, list: list}
	for len(m.list) > 0 && err == nil {
		err = m.moveGroup(ctx)
	}
	return m.moved, cmp.Or(err, m.awaitAllBut(ctx, 0))
}

func (m *mover) moveGroup(ctx context.Context) error {
	group, err := m.nextGroup(ctx)
	if err != nil {
		return err
	}
	m.readGroup(ctx, group)
	for i, b := range group {
		if b.err != nil {
			m.putBack(group[i+1:])
			return m.skipUnreadable(ctx, b)
		}
		if err := cmp.Or(m.submit(ctx, b), m.awaitAllBut(ctx, len(group))); err != nil {
			m.putBack(group[i+1:])
			return err
		}
	}
	return nil
}

// nextGroup takes batches off the list, at the round's rate.
func (m *mover) nextGroup(ctx context.Context) (group []*batch, _ error) {
	_, most, err := m.cfg.Writer.RelocationRoom(ctx)
	if err != nil {
		return nil, err
	}
	most = min(most, m.batchBlocks())
	depth := m.cfg.Writer.RelocationDepth(most)
	if m.round.Level == backpressure.Urgent {
		most, depth = min(most, m.urgentBlocks(m.list)), 1
	}
	var bytes int64
	for len(group) < depth && len(m.list) > 0 {
		b := &batch{}
		b.live, b.blocks, m.list = clean.Batch(m.list, most)
		group = append(group, b)
		bytes += b.blocks.Bytes()
	}
	return group, m.pause(ctx, m.round, bytes)
}

// readGroup reads all batches concurrently. The first read runs on the caller's goroutine.
func (m *mover) readGroup(ctx context.Context, group []*batch) {
	read := func(b *batch) { b.data, b.err = m.read(ctx, m.round, b.live) }
	others := task.Scope{RT: m.cfg.RT}
	defer others.Close()
	for _, b := range group[1:] {
		others.Go(func() { read(b) })
	}
	read(group[0])
}

// submit starts the relocation of a batch that has been read.
func (m *mover) submit(ctx context.Context, b *batch) error {
	n, wait, err := m.cfg.Writer.Relocate(ctx, b.live, b.data)
	if err == nil && n < b.blocks {
		m.round.done.Raced = true
	}
	if n > 0 {
		m.moved += n.Bytes()
		m.inFlight = append(m.inFlight, wait)
	}
	return err
}

// awaitAllBut waits for the oldest relocations, until the number in flight is within the given limit.
func (m *mover) awaitAllBut(ctx context.Context, most int) (err error) {
	for len(m.inFlight) > most {
		err = cmp.Or(err, m.inFlight[0](ctx))
		m.inFlight = m.inFlight[1:]
	}
	return err
}

// putBack returns batches to the list, and drops their data.
func (m *mover) putBack(batches []*batch) {
	for _, b := range slices.Backward(batches) {
		m.list = slices.Concat(b.live, m.list)
		if b.data != nil {
			b.data.Release()
		}
	}
}

// skipUnreadable skips the segments that made a batch's read fail. During reordering it returns the read's
// error instead.
func (m *mover) skipUnreadable(ctx context.Context, failed *batch) (err error) {
	if m.round.done.Reordered {
		return failed.err
	}
	m.list, err = m.dropUnreadable(ctx, m.round, failed.live, m.list, failed.err)
	return err
}
