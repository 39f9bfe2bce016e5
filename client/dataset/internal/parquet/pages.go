package parquet

import (
	"bytes"
	"hash/crc32"
	"io"

	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	pq "github.com/parquet-go/parquet-go"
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

// pageReader reads the pages of a column chunk. It checks each size before memory is allocated for
// it, because running out of memory ends a process without a panic.
type pageReader struct {
	chunk  chunk
	stored byteStream
	values int64 // how many values and nulls the remaining pages have
}

// pageBuffer holds a page, and is reused for later ones.
type pageBuffer struct {
	stored, plain []byte
}

// readHeader returns the header of the next page, or io.EOF after the chunk's last value.
func (r *pageReader) readHeader() (*format.PageHeader, error) {
	if r.values == 0 {
		return nil, io.EOF
	}
	h := new(format.PageHeader)
	if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(r.stored)).Decode(h); err != nil {
		return nil, withKind(err)
	}
	var values, entries int64
	switch {
	case h.Type == format.DataPage && h.DataPageHeader.Valid:
		values = int64(h.DataPageHeader.V.NumValues)
	case h.Type == format.DataPageV2 && h.DataPageHeaderV2.Valid:
		values = int64(h.DataPageHeaderV2.V.NumValues)
	case h.Type == format.DictionaryPage && h.DictionaryPageHeader.Valid:
		entries = int64(h.DictionaryPageHeader.V.NumValues)
	default:
		return nil, damaged("a page has neither values nor a dictionary")
	}
	stored, plain := int64(h.CompressedPageSize), int64(h.UncompressedPageSize)
	switch {
	case min(stored, plain, values, entries) < 0 || stored > r.chunk.length || values > r.values || entries > 8*plain:
		return nil, damaged("the header of a page has impossible sizes")
	case max(stored, plain) > maxPageBytes:
		return nil, tooLarge("a page", max(stored, plain), maxPageBytes).WithHint("write the file again with smaller row groups")
	case max(values, entries) > maxPageValues:
		return nil, unsupported("a page has %d values, and the limit is %d", max(values, entries), maxPageValues)
	}
	r.values -= values
	return h, nil
}

// readBody reads the rest of a page, and returns it decompressed. A page of version 2 begins with
// its levels, which are never compressed and are returned apart.
func (r *pageReader) readBody(h *format.PageHeader, buf *pageBuffer) (levels, data []byte, err error) {
	data, err = r.next(int(h.CompressedPageSize), buf)
	if err != nil {
		return nil, nil, withKind(err)
	}
	if h.CRC != 0 && uint32(h.CRC) != crc32.ChecksumIEEE(data) {
		return nil, nil, damaged("a page does not match its checksum")
	}
	if h.Type == format.DataPageV2 {
		v2 := &h.DataPageHeaderV2.V
		repetition, definition := int64(v2.RepetitionLevelsByteLength), int64(v2.DefinitionLevelsByteLength)
		if min(repetition, definition) < 0 || repetition+definition > int64(min(h.CompressedPageSize, h.UncompressedPageSize)) {
			return nil, nil, damaged("the levels of a page exceed it")
		}
		levels, data = data[:repetition+definition], data[repetition+definition:]
		if v2.IsCompressed.Valid && !v2.IsCompressed.V {
			return levels, data, nil
		}
	}
	if r.chunk.codec == format.Uncompressed || len(data) == 0 { // A page of nulls may have no compressed data.
		return levels, data, nil
	}
	buf.plain, err = decompress(r.chunk.codec, resize(buf.plain, int(h.UncompressedPageSize)-len(levels)), data)
	return levels, buf.plain, err
}

// next returns the next n bytes of the chunk. It copies them to buf unless the whole chunk is in memory.
func (r *pageReader) next(n int, buf *pageBuffer) ([]byte, error) {
	if loaded, ok := r.stored.(*bytes.Buffer); ok && n <= loaded.Len() {
		return loaded.Next(n), nil
	}
	buf.stored = resize(buf.stored, n)
	_, err := io.ReadFull(r.stored, buf.stored)
	return buf.stored, err
}

// decompress decompresses data into plain, which has the size that the page's header states.
func decompress(codec format.CompressionCodec, plain, data []byte) ([]byte, error) {
	var claimed uint64 // A decompressor allocates the size that the data claims, and reports invalid data itself.
	switch codec {
	case format.Lz4Raw: // After any error, parquet-go doubles its buffer and tries again, without end.
		n, err := lz4.UncompressBlock(data, plain)
		return plain[:n], err
	case format.Snappy:
		n, _ := snappy.DecodedLen(data)
		claimed = uint64(n)
	case format.Zstd:
		var frame zstd.Header
		if err := frame.Decode(data); err == nil {
			claimed = frame.FrameContentSize
		}
	}
	if claimed > uint64(len(plain)) {
		return nil, damaged("a page of %d bytes has compressed data that claims %d", len(plain), claimed)
	}
	return pq.LookupCompressionCodec(codec).Decode(plain, data)
}

// resize returns n bytes of any content, in buf if they fit. A new buffer has room to spare, because the
// next page or row group is often slightly larger.
func resize(buf []byte, n int) []byte {
	if n > cap(buf) {
		return make([]byte, n, n+n/8)
	}
	return buf[:n]
}
