package parquet

import (
	"context"
	"io"

	"strake/client/dataset/internal/tarfmt"
	"strake/internal/errs"
)

// writeBytes is how much output is gathered for one write.
const writeBytes = 256 << 10

// conversion is one pass over a file.
type conversion struct {
	to      io.Writer
	columns []*column // one for each of the schema's leaves
	rows    rowWriter
	out     []byte // whole rows that are not yet written
	row     int64  // the number of the next row in the file
}

// Convert writes the converted file. Errors: Corrupt, InvalidArgument (a value without a form), TooLarge,
// and those of the source and of the writer, whose errors must have a kind too.
func (f *File) Convert(ctx context.Context, to io.Writer) (err error) {
	defer explain(&err)
	c := &conversion{to: to, rows: rowWriter{schema: f.schema, cursors: make([]cursor, len(f.schema.leaves))}}
	for _, leaf := range f.schema.leaves {
		c.columns = append(c.columns, newColumn(leaf))
	}
	if f.schema.row.hasBinary {
		c.rows.shard = &shard{members: map[string]bool{}}
	}
	chunks := fetcher{source: f.source}
	for groups := f.groups; len(groups) > 0; {
		fetched, err := chunks.fetch(ctx, groups)
		if err != nil {
			return err
		}
		for i, streams := range fetched {
			if err := c.writeRowGroup(ctx, groups[i], streams); err != nil {
				return err
			}
		}
		groups = groups[len(fetched):]
	}
	if f.schema.row.hasBinary {
		c.out = append(c.out, make([]byte, tarfmt.EndSize)...)
	}
	return c.flush(ctx)
}

func (c *conversion) writeRowGroup(ctx context.Context, group rowGroup, streams []byteStream) error {
	for i, chunk := range group.chunks {
		c.columns[i].begin(chunk, streams[i])
		c.rows.cursors[i] = cursor{column: c.columns[i]}
	}
	for range group.rows {
		out, err := c.rows.appendRow(c.out, c.row)
		if err != nil {
			return errs.Wrap(err, "row %d", c.row)
		}
		c.out = out
		c.row++
		if len(c.out) >= writeBytes {
			if err := c.flush(ctx); err != nil {
				return err
			}
		}
	}
	return c.rows.checkEnd()
}

func (c *conversion) flush(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	_, err := c.to.Write(c.out)
	c.out = c.out[:0]
	return err
}
