package parquet

import (
	"encoding/binary"
	"math/bits"

	"github.com/parquet-go/parquet-go/encoding/rle"
	"github.com/parquet-go/parquet-go/format"
)

// levels are the repetition or the definition levels of a page.
type levels struct {
	highest int    // that the schema allows
	decoded []byte // empty if highest is 0, because no levels are then stored
}

func (l *levels) at(i int) int {
	if l.highest == 0 {
		return 0
	}
	return int(l.decoded[i])
}

// decode decodes exactly n levels.
func (l *levels) decode(data []byte, n int) (err error) {
	if l.highest == 0 {
		return nil
	}
	runs := rle.Encoding{BitWidth: bits.Len(uint(l.highest))}
	l.decoded, err = runs.DecodeLevels(l.decoded, data)
	if err != nil {
		return err
	}
	if len(l.decoded) < n {
		return errFewValues(len(l.decoded), n)
	}
	l.decoded = l.decoded[:n]
	return nil
}

// cut decodes n levels that follow their length, as in a page of version 1, and returns the rest of the data.
func (l *levels) cut(e format.Encoding, data []byte, n int) (rest []byte, _ error) {
	switch {
	case l.highest == 0:
		return data, nil
	case e != format.RLE:
		return nil, unsupported("levels with the encoding %v are not supported", e)
	case len(data) < 4 || int64(binary.LittleEndian.Uint32(data)) > int64(len(data)-4):
		return nil, damaged("the levels of a page exceed it")
	}
	end := 4 + int(binary.LittleEndian.Uint32(data))
	return data[end:], l.decode(data[4:end], n)
}
