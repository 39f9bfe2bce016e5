package parquet

import (
	"bytes"
	"io"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
	"github.com/pierrec/lz4/v4"
)

const (
	// maxPageBytes limits a page, both as it is stored and decompressed.
	maxPageBytes = 1 << 30
	// maxPageValues limits the values and nulls of a page, because a few bytes can stand for any number.
	maxPageValues = 1 << 27
)

// checkedPages passes the pages of a column chunk on to parquet-go, and checks each one first. The library
// trusts the sizes in a page, and running out of memory ends a process without a panic.
type checkedPages struct {
	chunk  chunk
	stored byteStream
	values int64 // how many values the remaining pages may have

	page   io.Reader // the rest of the current page, with its header
	offset int64     // how many bytes have been passed on
}

func newCheckedPages(chunk chunk, stored byteStream) *checkedPages {
	return &checkedPages{chunk: chunk, stored: stored, values: chunk.values, page: bytes.NewReader(nil)}
}

// ReadAt implements io.ReaderAt for a reader that proceeds from offset 0 in order. parquet-go goes back
// only to look for a dictionary that it has not seen.
func (c *checkedPages) ReadAt(p []byte, offset int64) (n int, err error) {
	if offset != c.offset {
		return 0, damaged("a page needs a dictionary, and there is none")
	}
	for n < len(p) && err == nil {
		var more int
		more, err = c.page.Read(p[n:])
		n += more
		if err == io.EOF && c.values > 0 {
			err = c.nextPage()
		}
	}
	c.offset += int64(n)
	return n, err
}

func (c *checkedPages) nextPage() error {
	var h format.PageHeader
	protocol := new(thrift.CompactProtocol)
	if err := thrift.NewDecoder(protocol.NewReader(c.stored)).Decode(&h); err != nil {
		return withKind(err)
	}
	if err := c.checkHeader(&h); err != nil {
		return err
	}
	body := io.LimitReader(c.stored, int64(h.CompressedPageSize))
	start, err := c.checkCompressed(&h, body)
	if err != nil {
		return withKind(err)
	}
	header, err := thrift.Marshal(protocol, &h)
	c.page = io.MultiReader(bytes.NewReader(header), bytes.NewReader(start), body)
	return err
}

func (c *checkedPages) checkHeader(h *format.PageHeader) error {
	stored, plain := int64(h.CompressedPageSize), int64(h.UncompressedPageSize)
	var values int64
	switch h.Type {
	case format.DataPage:
		values = int64(h.DataPageHeader.V.NumValues)
	case format.DataPageV2:
		values = int64(h.DataPageHeaderV2.V.NumValues)
	}
	entries := int64(h.DictionaryPageHeader.V.NumValues)
	switch {
	case stored < 0 || plain < 0 || stored > c.chunk.length || values < 0 || values > c.values || entries > 8*plain:
		return damaged("the header of a page has impossible sizes")
	case max(stored, plain) > maxPageBytes:
		return tooLarge("a page", max(stored, plain), maxPageBytes).WithHint("write the file again with smaller row groups")
	case max(values, entries) > maxPageValues:
		return unsupported("a page has %d values, and the limit is %d", max(values, entries), maxPageValues)
	}
	c.values -= values
	return nil
}

// checkCompressed checks the compressed part of a page, and returns what it had to read of the body for that.
func (c *checkedPages) checkCompressed(h *format.PageHeader, body io.Reader) (start []byte, _ error) {
	var levels int64 // A page of version 2 begins with its levels, which are not compressed.
	if h.Type == format.DataPageV2 {
		v2 := &h.DataPageHeaderV2.V
		levels = int64(v2.RepetitionLevelsByteLength) + int64(v2.DefinitionLevelsByteLength)
		if levels < 0 || levels > int64(min(h.CompressedPageSize, h.UncompressedPageSize)) {
			return nil, damaged("the levels of a page exceed it")
		}
		if levels == int64(h.CompressedPageSize) { // It has only nulls, and parquet-go would try to decompress no bytes.
			v2.IsCompressed = thrift.New(false)
		}
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			return nil, nil
		}
	}
	plainBytes := int64(h.UncompressedPageSize) - levels
	switch c.chunk.codec {
	case format.Lz4Raw: // After any error, parquet-go doubles its buffer and tries again, without end.
		start = make([]byte, h.CompressedPageSize)
		if _, err := io.ReadFull(body, start); err != nil {
			return nil, err
		}
		_, err := lz4.UncompressBlock(start[levels:], make([]byte, plainBytes))
		return start, err
	case format.Zstd: // The decompressor allocates the size that the frame claims.
		start = make([]byte, min(levels+zstd.HeaderMaxSize, int64(h.CompressedPageSize)))
		if _, err := io.ReadFull(body, start); err != nil {
			return nil, err
		}
		var frame zstd.Header
		if frame.Decode(start[levels:]) == nil && frame.FrameContentSize > uint64(plainBytes) {
			return nil, damaged("a page of %d bytes has compressed data that claims %d", plainBytes, frame.FrameContentSize)
		}
	}
	return start, nil
}
