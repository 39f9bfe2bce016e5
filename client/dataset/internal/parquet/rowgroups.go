package parquet

import (
	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"strake/internal/errs"
)

// rowGroup is a row group that has rows.
type rowGroup struct {
	rows   int64
	chunks []chunk // one for each selected leaf
	length int64   // the sum of their lengths
}

// chunk is the data of one column in one row group.
type chunk struct {
	offset, length int64
	values         int64 // including nulls
	codec          format.CompressionCodec
}

// rowGroupsOf locates the chunks of the leaves in a file of the given size, and checks what the footer says about them.
func rowGroupsOf(file *pq.File, size int64, leaves []*pq.Column) (groups []rowGroup, _ error) {
	var rows int64
	for _, stored := range file.Metadata().RowGroups {
		group := rowGroup{rows: stored.NumRows}
		if group.rows < 0 || group.rows > 0 && len(leaves) == 0 {
			return nil, damaged("a row group claims %d rows in %d columns", group.rows, len(leaves))
		}
		for _, leaf := range leaves {
			column := &stored.Columns[leaf.Index()]
			c := chunkOf(&column.MetaData)
			if err := c.check(column.FilePath, group.rows, size); err != nil {
				return nil, errs.Wrap(err, "column %q", pathOf(leaf))
			}
			group.chunks, group.length = append(group.chunks, c), group.length+c.length
		}
		if group.rows > 0 {
			groups, rows = append(groups, group), rows+group.rows
		}
	}
	if rows < file.NumRows() { // The reverse is no damage, because some writers leave the total at 0.
		return nil, damaged("it claims %d rows, and its row groups have %d", file.NumRows(), rows)
	}
	return groups, nil
}

func chunkOf(meta *format.ColumnMetaData) chunk {
	c := chunk{offset: meta.DataPageOffset, length: meta.TotalCompressedSize, values: meta.NumValues, codec: meta.Codec}
	if meta.DictionaryPageOffset > 0 {
		c.offset = min(c.offset, meta.DictionaryPageOffset)
	}
	return c
}

func (c chunk) check(otherFile string, rows, fileSize int64) error {
	switch {
	case c.values < rows || rows == 0 && c.values > 0:
		return damaged("it claims %d values for %d rows", c.values, rows)
	case rows == 0:
		return nil
	case otherFile != "":
		return unsupported("its data is in another file, %q", otherFile)
	case c.offset < 0 || c.length < 0 || c.length > fileSize-c.offset:
		return damaged("its data lies outside the file")
	case c.codec == format.Lz4 || c.codec == format.LZO:
		return unsupported("the old codec %v is not supported", c.codec)
	}
	return nil
}
