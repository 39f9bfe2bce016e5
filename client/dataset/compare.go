package dataset

import (
	"bytes"
	"context"
	"iter"
	"sort"
	"sync"

	"golang.org/x/sync/errgroup"

	"strake/client"
)

const (
	// comparedPairs is how many pairs of entries are compared before their results are reported.
	comparedPairs = 4096
	// comparedAtOnce is how many files are read at once, and comparedBytes the longest read.
	comparedAtOnce = 16
	comparedBytes  = 2 << 20
)

// comparison decides which entries of two versions differ.
type comparison struct {
	from, to *Dataset
	// unequal lists in order the blocks in which the two tags differ.
	unequal []client.Extent

	mu       sync.Mutex    // serializes the calls of progress
	progress func(n int64) // may be nil
}

func (c *comparison) compareBlocks(ctx context.Context, cell *client.Cell) error {
	return cell.DiffWith(ctx, c.from.name, c.to.name, client.DiffOptions{Progress: c.progress}, func(offset, n int64) error {
		c.unequal = append(c.unequal, client.Extent{Offset: offset, Length: n})
		return nil
	})
}

// report passes the pairs that differ to changed, in order.
func (c *comparison) report(ctx context.Context, all iter.Seq2[Change, error], changed func(Change) error) error {
	var batch []Change
	for pair, err := range all {
		if err != nil {
			return err
		}
		batch = append(batch, pair)
		if len(batch) == comparedPairs {
			if err := c.reportBatch(ctx, batch, changed); err != nil {
				return err
			}
			batch = batch[:0]
		}
	}
	return c.reportBatch(ctx, batch, changed)
}

func (c *comparison) reportBatch(ctx context.Context, batch []Change, changed func(Change) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(comparedAtOnce)
	differs := make([]bool, len(batch))
	for i, pair := range batch {
		if pair.Old == nil || pair.New == nil || pair.Old.Size != pair.New.Size || pair.Old.Target != pair.New.Target {
			differs[i] = true
		} else if parts := c.unproven(pair); len(parts) > 0 {
			group.Go(func() (err error) {
				differs[i], err = c.bytesDiffer(ctx, pair, parts)
				return err
			})
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for i, pair := range batch {
		if !differs[i] {
			continue
		}
		if err := changed(pair); err != nil {
			return err
		}
	}
	return nil
}

// unproven returns the parts of two files of equal size that are not yet known to be equal. An
// unequal block does not settle that, because it may also hold a header or another file.
func (c *comparison) unproven(pair Change) (parts []client.Extent) {
	start, end := pair.Old.Offset, pair.Old.Offset+pair.Old.Size
	if pair.New.Offset != start {
		return []client.Extent{{Length: pair.Old.Size}}
	}
	first := sort.Search(len(c.unequal), func(i int) bool { return c.unequal[i].End() > start })
	for _, blocks := range c.unequal[first:] {
		if blocks.Offset >= end {
			break
		}
		at := max(blocks.Offset, start)
		parts = append(parts, client.Extent{Offset: at - start, Length: min(blocks.End(), end) - at})
	}
	return parts
}

func (c *comparison) bytesDiffer(ctx context.Context, pair Change, parts []client.Extent) (bool, error) {
	for _, part := range parts {
		size := min(part.Length, comparedBytes)
		before, after := make([]byte, size), make([]byte, size)
		for at := part.Offset; at < part.End(); at += size {
			n := min(size, part.End()-at)
			if _, err := c.from.ReadAt(ctx, *pair.Old, before[:n], at); err != nil {
				return false, err
			}
			if _, err := c.to.ReadAt(ctx, *pair.New, after[:n], at); err != nil {
				return false, err
			}
			c.advance(n)
			if !bytes.Equal(before[:n], after[:n]) {
				return true, nil
			}
		}
	}
	return false, nil
}

func (c *comparison) advance(n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.progress != nil {
		c.progress(n)
	}
}
