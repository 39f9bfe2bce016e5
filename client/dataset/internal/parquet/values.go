package parquet

import (
	"bytes"
	"slices"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"
)

// fillerBytes is the size of the largest group of packed dictionary indices: eight of 32 bits.
const fillerBytes = 32

// valueDecoder calls parquet-go's decoders, and checks that the data has the values that are asked for.
// A result is valid until the next call, and for as long as the data is.
type valueDecoder struct {
	decoded []byte   // the last result, unless it was decoded in place
	offsets []uint32 // of its byte arrays
	earlier []byte   // the first result of decodePacked
	filled  []byte   // the input of decodePacked
}

// storedType returns the type of a leaf's values without its annotation.
func storedType(leaf *pq.Column) pq.Type {
	switch t := leaf.Type(); t.Kind() {
	case pq.Boolean:
		return pq.BooleanType
	case pq.Int64:
		return pq.Int64Type
	case pq.Int96:
		return pq.Int96Type
	case pq.Float:
		return pq.FloatType
	case pq.Double:
		return pq.DoubleType
	case pq.ByteArray:
		return pq.ByteArrayType
	case pq.FixedLenByteArray:
		return pq.FixedLenByteArrayType(t.Length())
	}
	return pq.Int32Type // also for the null type, which has no values
}

// values decodes n values, and may overwrite the data. A pq.Dictionary serves as their array.
func (d *valueDecoder) values(t pq.Type, e format.Encoding, data []byte, n int) (pq.Dictionary, error) {
	if n == 0 {
		return nil, nil
	}
	decode := d.decode
	if e == format.DeltaBinaryPacked {
		decode = d.decodePacked
	}
	values, err := decode(t, e, data, n)
	if err != nil {
		return nil, err
	}
	if t.Kind() == pq.Boolean && e == format.RLE { // The result is in whole bytes. As levels, the runs can be counted.
		runs := levels{highest: 1}
		if _, err := runs.cut(e, data, n); err != nil {
			return nil, err
		}
	}
	return t.NewDictionary(0, n, values), nil
}

// indices decodes n indices into a dictionary with the given number of entries.
func (d *valueDecoder) indices(data []byte, n, entries int) ([]int32, error) {
	values, err := d.decodePacked(pq.Int32Type, format.RLEDictionary, data, n)
	if err != nil {
		return nil, err
	}
	indices := values.Int32()[:n]
	for _, i := range indices {
		if i < 0 || int(i) >= entries {
			return nil, damaged("a page has the index %d into a dictionary of %d values", i, entries)
		}
	}
	return indices, nil
}

// decode decodes at least n values. Some writers append zeros to a page, so there may be more.
func (d *valueDecoder) decode(t pq.Type, e format.Encoding, data []byte, n int) (encoding.Values, error) {
	data = slices.Clip(data) // A decoder that reads past the end then panics, and sees no earlier page.
	into := d.decoded
	if e == format.Plain {
		into = data
	}
	values, err := t.Decode(t.NewValues(into, d.offsets), data, pq.LookupEncoding(e))
	if err != nil {
		return values, err
	}
	decoded, offsets := values.Data()
	d.offsets = offsets
	if e != format.Plain {
		d.decoded = decoded
	}
	switch count := countValues(t, values); {
	case count < n:
		return values, errFewValues(count, n)
	case count > n && e == format.ByteStreamSplit: // The count decides where each stream begins.
		return values, damaged("a page has %d values instead of %d", count, n)
	}
	return values, nil
}

// decodePacked decodes at least n integers that are packed in groups. Writers may omit the padding of the last
// group, so parquet-go reads past the end of the data, even for values that count. The data is therefore
// decoded twice, with zeros and with ones after it, and the first n values must be the same.
func (d *valueDecoder) decodePacked(t pq.Type, e format.Encoding, data []byte, n int) (values encoding.Values, err error) {
	for _, filler := range []byte{0, 0xff} {
		d.filled = append(append(d.filled[:0], data...), bytes.Repeat([]byte{filler}, fillerBytes)...)
		filled := slices.Clip(d.filled)
		if e == format.RLEDictionary { // Its runs go on to the end, so the filler may be only in the capacity.
			filled = filled[:len(data)]
		}
		values, err = t.Decode(t.NewValues(d.earlier, nil), filled, pq.LookupEncoding(e))
		if err != nil {
			return values, err
		}
		if count := countValues(t, values); count < n {
			return values, errFewValues(count, n)
		}
		d.earlier = d.decoded
		d.decoded, _ = values.Data()
	}
	if size := n * t.Length() / 8; !bytes.Equal(d.decoded[:size], d.earlier[:size]) {
		return values, damaged("a page ends within its values")
	}
	return values, nil
}

func countValues(t pq.Type, values encoding.Values) int {
	data, offsets := values.Data()
	switch t.Kind() {
	case pq.ByteArray:
		return max(0, len(offsets)-1)
	case pq.FixedLenByteArray:
		return len(data) / t.Length()
	}
	return 8 * len(data) / t.Length() // The length of the other types is in bits.
}
