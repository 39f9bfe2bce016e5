package parquet

import (
	"io"

	pq "github.com/parquet-go/parquet-go"
)

// cursorValues is how many values a cursor takes from its page at once.
const cursorValues = 256

// cursor steps through the values and nulls of one column in a row group. A value's bytes are valid
// until the next call of peek or take.
type cursor struct {
	pages  *pq.FilePages
	page   pq.Page // nil before the first page
	reader pq.ValueReader
	unread []pq.Value // a part of buf
	buf    [cursorValues]pq.Value
}

// peek returns the next value, or nil at the end of the row group.
func (c *cursor) peek() (*pq.Value, error) {
	for len(c.unread) == 0 {
		switch err := c.fill(); {
		case err == io.EOF:
			return nil, nil
		case err != nil:
			return nil, withKind(err)
		}
	}
	return &c.unread[0], nil
}

// take consumes the next value, which must have the levels that the other columns and the schema call for.
func (c *cursor) take(repetition, definition int) (*pq.Value, error) {
	v, err := c.peek()
	switch {
	case err != nil:
		return nil, err
	case v == nil:
		return nil, damaged("the column ends before its row group does")
	case v.RepetitionLevel() != repetition || v.DefinitionLevel() != definition:
		return nil, damaged("the column's nulls and lists do not fit the row")
	}
	c.unread = c.unread[1:]
	return v, nil
}

// fill reads more values, or else goes to the next page.
func (c *cursor) fill() error {
	if c.page != nil {
		n, err := c.reader.ReadValues(c.buf[:])
		c.unread = c.buf[:n]
		if err != nil && err != io.EOF {
			return err
		}
		if n > 0 {
			return nil
		}
	}
	pq.Release(c.page)
	c.page = nil
	page, err := c.pages.ReadPage()
	if err != nil {
		return err
	}
	c.page, c.reader = page, page.Values()
	return nil
}

// close returns the cursor's buffers to parquet-go.
func (c *cursor) close() {
	pq.Release(c.page)
	if c.pages != nil {
		c.pages.Close()
	}
	c.pages, c.page, c.unread = nil, nil, nil
}
