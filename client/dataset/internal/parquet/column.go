package parquet

import (
	"bytes"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"
)

// oldDictionary is what writers of format version 1 call the encoding of both a dictionary and its indices.
//
//lint:ignore SA1019 Their files must still be read.
const oldDictionary = format.PlainDictionary

// column holds the dictionary and the current data page of one leaf. Its buffers serve every row group.
type column struct {
	stored pq.Type
	pages  pageReader

	dictionary decodedPage
	entries    int // in the dictionary; 0 if there is none

	slots                  int // how many values and nulls the data page has
	repetition, definition levels
	data                   decodedPage
	indices                []int32 // into the dictionary; empty if the data page has the values themselves
}

// decodedPage is the values of a page, and the memory that they are in.
type decodedPage struct {
	values  pq.Dictionary
	buf     pageBuffer
	decoder valueDecoder
}

func newColumn(leaf *pq.Column) *column {
	return &column{stored: storedType(leaf), repetition: levels{highest: leaf.MaxRepetitionLevel()}, definition: levels{highest: leaf.MaxDefinitionLevel()}}
}

// begin goes to the start of a chunk, before its first page.
func (c *column) begin(chunk chunk, stored byteStream) {
	c.pages = pageReader{chunk: chunk, stored: stored, values: chunk.values}
	c.entries, c.slots = 0, 0
}

// value returns a value of the data page by its number, which does not count nulls.
func (c *column) value(i int) pq.Value {
	if len(c.indices) > 0 {
		return c.dictionary.values.Index(c.indices[i])
	}
	return c.data.values.Index(int32(i))
}

// nextPage decodes the next page, or returns io.EOF. A dictionary counts as a page without slots.
func (c *column) nextPage() error {
	h, err := c.pages.readHeader()
	if err != nil {
		return err
	}
	switch h.Type {
	case format.DictionaryPage:
		return c.readDictionary(h)
	case format.DataPage:
		return c.readVersion1(h)
	}
	return c.readVersion2(h)
}

func (c *column) readDictionary(h *format.PageHeader) error {
	header, page := &h.DictionaryPageHeader.V, &c.dictionary
	switch {
	case c.entries > 0:
		return damaged("the column has two dictionaries in one row group")
	case header.Encoding != format.Plain && header.Encoding != oldDictionary:
		return unsupported("a dictionary with the encoding %v is not supported", header.Encoding)
	}
	_, data, err := c.pages.readBody(h, &page.buf)
	if err != nil {
		return err
	}
	c.entries, c.slots = int(header.NumValues), 0
	page.values, err = page.decoder.values(c.stored, format.Plain, data, c.entries)
	return err
}

func (c *column) readVersion1(h *format.PageHeader) error {
	header := &h.DataPageHeader.V
	c.slots = int(header.NumValues)
	_, data, err := c.pages.readBody(h, &c.data.buf)
	if err != nil {
		return err
	}
	data, err = c.repetition.cut(header.RepetitionLevelEncoding, data, c.slots)
	if err != nil {
		return err
	}
	data, err = c.definition.cut(header.DefinitionLevelEncoding, data, c.slots)
	if err != nil {
		return err
	}
	return c.decodeValues(header.Encoding, data)
}

func (c *column) readVersion2(h *format.PageHeader) error {
	header := &h.DataPageHeaderV2.V
	c.slots = int(header.NumValues)
	levels, data, err := c.pages.readBody(h, &c.data.buf)
	if err != nil {
		return err
	}
	if err := c.repetition.decode(levels[:header.RepetitionLevelsByteLength], c.slots); err != nil {
		return err
	}
	if err := c.definition.decode(levels[header.RepetitionLevelsByteLength:], c.slots); err != nil {
		return err
	}
	return c.decodeValues(header.Encoding, data)
}

// decodeValues decodes as many values as the levels call for.
func (c *column) decodeValues(e format.Encoding, data []byte) (err error) {
	n := c.slots
	if c.definition.highest > 0 {
		n = bytes.Count(c.definition.decoded, []byte{byte(c.definition.highest)})
	}
	c.indices = nil
	if e == format.RLEDictionary || e == oldDictionary {
		c.indices, err = c.data.decoder.indices(data, n, c.entries)
	} else {
		c.data.values, err = c.data.decoder.values(c.stored, e, data, n)
	}
	return err
}
