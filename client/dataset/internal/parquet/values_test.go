package parquet

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/deprecated"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"

	"strake/internal/errs"
)

// eachEncoding runs a test on a small file for each type, encoding and page version, with and without nulls.
func eachEncoding(t *testing.T, codec compress.Codec, test func(t *testing.T, file []byte)) {
	rng := rand.New(rand.NewPCG(3, 0))
	type encodings = []encoding.Encoding
	integers := encodings{&pq.Plain, &pq.RLEDictionary, &pq.DeltaBinaryPacked, &pq.ByteStreamSplit}
	floats := encodings{&pq.Plain, &pq.RLEDictionary, &pq.ByteStreamSplit}
	fixed := encodings{&pq.Plain, &pq.RLEDictionary, &pq.DeltaByteArray}
	for _, column := range []struct {
		node      pq.Node
		encodings encodings
		value     func(row int) any
	}{
		{pq.Leaf(pq.BooleanType), encodings{&pq.Plain, &pq.RLE}, func(row int) any { return row > 15 || rng.IntN(2) == 0 }},
		{pq.Int(32), integers, func(int) any { return rng.Int32() }},
		{pq.Uint(64), integers, func(int) any { return rng.Int64() }},
		{pq.Leaf(pq.Int96Type), encodings{&pq.Plain}, func(int) any { return deprecated.Int96{rng.Uint32(), 1, 2_440_588} }},
		{pq.Leaf(pq.FloatType), floats, func(int) any { return rng.Float32() }},
		{pq.Leaf(pq.DoubleType), floats, func(int) any { return rng.Float64() }},
		{pq.UUID(), fixed, func(row int) any { return [16]byte{1, 15: byte(row)} }},
		{pq.Decimal(0, 4, pq.FixedLenByteArrayType(2)), fixed, func(row int) any { return [2]byte{1, byte(row)} }},
		{pq.String(), append(fixed, &pq.DeltaLengthByteArray), func(int) any { return fmt.Sprint(rng.Int32()) }},
	} {
		for _, e := range column.encodings {
			for variant := range 4 {
				version, definition := 1+variant/2, variant%2
				node := pq.Encoded(column.node, e)
				if definition == 1 {
					node = pq.Optional(node)
				}
				rows := make([]pq.Row, 43)
				for i := range rows {
					rows[i] = pq.Row{pq.ValueOf(column.value(i)).Level(0, definition, 0)}
					if definition == 1 && i%7 == 3 {
						rows[i] = pq.Row{pq.NullValue().Level(0, 0, 0)}
					}
				}
				t.Run(fmt.Sprintf("%v,%v,v%d,nulls=%d", node.Type(), e, version, definition), func(t *testing.T) {
					test(t, oneColumn(t, node, rows, pq.Compression(codec), pq.DataPageVersion(version)))
				})
			}
		}
	}
}

// cutPage removes up to n bytes from the end of a page, and reports whether the page had as many.
func cutPage(t *testing.T, file []byte, page, n int) (cut []byte, ok bool) {
	i := -1
	cut = editPages(t, file, func(h *format.PageHeader, body []byte) []byte {
		i++
		if i != page || n > len(body) {
			return body
		}
		ok = true
		h.UncompressedPageSize -= int32(n)
		return body[:len(body)-n]
	})
	return cut, ok
}

func TestAShortPageIsRefusedUnlessItLacksOnlyPadding(t *testing.T) {
	eachEncoding(t, &pq.Uncompressed, func(t *testing.T, file []byte) {
		want, err := convert(file)
		must(t, err)
		for page := range 2 {
			for n := 1; ; n++ {
				cut, ok := cutPage(t, file, page, n)
				if !ok {
					break
				}
				// Other files first fill any buffers, so that the missing bytes are not there by chance.
				_, err := convert(oneValue(t, pq.Encoded(pq.String(), &pq.Plain), fmt.Sprintf("%0900d", 0)))
				must(t, err)
				got, err := convert(cut)
				if !errors.Is(err, errs.Corrupt) && (err != nil || got != want) {
					t.Fatalf("page %d lacks %d bytes: got %.80q and %v, want a refusal", page, n, got, err)
				}
			}
		}
	})
}

func TestAPageThatClaimsMoreValuesIsRefused(t *testing.T) {
	const more = 8 // Fewer could be the padding of the last group of packed values.
	eachEncoding(t, &pq.Snappy, func(t *testing.T, file []byte) {
		file = editPages(t, file, func(h *format.PageHeader, body []byte) []byte {
			h.DataPageHeader.V.NumValues += more
			h.DataPageHeaderV2.V.NumValues += more
			return body
		})
		wantRefusal(t, editFooter(t, file, func(m *format.FileMetaData) {
			m.RowGroups[0].NumRows += more
			m.RowGroups[0].Columns[0].MetaData.NumValues += more
		}), errs.Corrupt, `column "v": the file is damaged`)
	})
}

// indexed returns a file with the values 0, 10 and 20 in its dictionary, and a page of three indices with the given body.
func indexed(t *testing.T, indices string) []byte {
	rows := []pq.Row{{pq.Int32Value(0).Level(0, 0, 0)}, {pq.Int32Value(10).Level(0, 0, 0)}, {pq.Int32Value(20).Level(0, 0, 0)}}
	file := oneColumn(t, pq.Encoded(pq.Int(32), &pq.RLEDictionary), rows)
	return editPages(t, file, func(h *format.PageHeader, body []byte) []byte {
		if h.Type == format.DictionaryPage {
			return body
		}
		h.UncompressedPageSize = int32(len(indices))
		return []byte(indices)
	})
}

func TestIndicesNeedNoPaddingButMustBeInTheDictionary(t *testing.T) {
	// The indices have 8 bits each, and are packed as one group of eight.
	if got, err := convert(indexed(t, "\x08\x03\x02\x00\x01")); got != "{\"v\":20}\n{\"v\":0}\n{\"v\":10}\n" || err != nil {
		t.Errorf("got %q and %v", got, err)
	}
	wantRefusal(t, indexed(t, "\x08\x03\x02\x00"), errs.Corrupt, "ends within its values")
	wantRefusal(t, indexed(t, "\x08\x03\x02\x00\x03"), errs.Corrupt, "a dictionary of 3 values")
}

func TestZerosAfterPlainValuesAreIgnored(t *testing.T) {
	file := editPages(t, oneValue(t, pq.Encoded(pq.String(), &pq.Plain), "a"), func(h *format.PageHeader, body []byte) []byte {
		h.UncompressedPageSize += 8
		return slices.Concat(body, make([]byte, 8))
	})
	if got, err := convert(file); got != "{\"v\":\"a\"}\n" || err != nil {
		t.Errorf("got %q and %v", got, err)
	}
}
