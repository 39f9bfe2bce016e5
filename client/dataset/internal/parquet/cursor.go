package parquet

import (
	"io"

	pq "github.com/parquet-go/parquet-go"
)

// cursor steps through the values and nulls of one column in a row group. A value is valid
// until the next call of peek or take.
type cursor struct {
	column *column
	slot   int // how many values and nulls of the column's page have been read
	stored int // how many of those are values
	value  pq.Value
	peeked bool // value is not yet consumed
}

// peek returns the next value, or nil at the end of the row group.
func (c *cursor) peek() (*pq.Value, error) {
	if c.peeked {
		return &c.value, nil
	}
	column := c.column
	for c.slot == column.slots {
		switch err := column.nextPage(); {
		case err == io.EOF:
			return nil, nil
		case err != nil:
			return nil, withKind(err)
		}
		c.slot, c.stored = 0, 0
	}
	var v pq.Value
	definition := column.definition.at(c.slot)
	if definition == column.definition.highest {
		v = column.value(c.stored)
		c.stored++
	}
	c.value, c.peeked = v.Level(column.repetition.at(c.slot), definition, 0), true
	c.slot++
	return &c.value, nil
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
	c.peeked = false
	return v, nil
}
