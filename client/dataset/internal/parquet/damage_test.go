package parquet

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"testing"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"

	"strake/internal/errs"
)

// splitFooter returns what precedes a file's footer, and the footer.
func splitFooter(t testing.TB, file []byte) (data []byte, meta format.FileMetaData) {
	end := len(file) - tailBytes
	start := end - int(binary.LittleEndian.Uint32(file[end:]))
	must(t, thrift.Unmarshal(new(thrift.CompactProtocol), file[start:end], &meta))
	return file[:start], meta
}

func joinFooter(data, footer []byte) []byte {
	return slices.Concat(data, footer, binary.LittleEndian.AppendUint32(nil, uint32(len(footer))), []byte(plainMagic))
}

func marshal(t testing.TB, v any) []byte {
	p, err := thrift.Marshal(new(thrift.CompactProtocol), v)
	must(t, err)
	return p
}

func editFooter(t testing.TB, file []byte, edit func(*format.FileMetaData)) []byte {
	data, meta := splitFooter(t, file)
	edit(&meta)
	return joinFooter(data, marshal(t, &meta))
}

// editPages rewrites each page of a file. The pages lose their checksums, which most writers omit.
func editPages(t testing.TB, file []byte, edit func(h *format.PageHeader, body []byte) []byte) []byte {
	_, meta := splitFooter(t, file)
	data := []byte(plainMagic)
	for _, group := range meta.RowGroups {
		for i := range group.Columns {
			column := &group.Columns[i].MetaData
			c := chunkOf(column)
			column.DataPageOffset, column.DictionaryPageOffset = int64(len(data)), 0
			for r := bytes.NewReader(file[c.offset:][:c.length]); r.Len() > 0; {
				var h format.PageHeader
				must(t, thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(r)).Decode(&h))
				body := make([]byte, h.CompressedPageSize)
				_, err := io.ReadFull(r, body)
				must(t, err)
				body = edit(&h, body)
				h.CRC, h.CompressedPageSize = 0, int32(len(body))
				data = append(append(data, marshal(t, &h)...), body...)
			}
			column.TotalCompressedSize = int64(len(data)) - column.DataPageOffset
		}
	}
	return joinFooter(data, marshal(t, &meta))
}

type number struct {
	N *int64 `parquet:"n"`
}

func TestAFooterThatContradictsThePagesIsRefused(t *testing.T) {
	type row struct {
		List []int64
		N    int64
	}
	file := write(t, slices.Repeat([]row{{[]int64{1, 2}, 3}}, 4), pq.MaxRowsPerRowGroup(2))
	type footer = format.FileMetaData
	last := func(m *footer) *format.ColumnChunk { return &m.RowGroups[1].Columns[1] }
	for _, test := range []struct {
		kind errs.Kind
		want string
		edit func(*footer)
	}{
		{errs.Corrupt, "claims 4 rows", func(m *footer) { m.RowGroups = m.RowGroups[:1] }},
		{errs.Corrupt, "more values than", func(m *footer) { m.NumRows, m.RowGroups[1].NumRows = 3, 1 }},
		{errs.Corrupt, "for 0 rows", func(m *footer) { m.NumRows, m.RowGroups[1].NumRows = 2, 0 }},
		{errs.Corrupt, `row 4: column "List": the file is damaged: the column ends`, func(m *footer) { m.RowGroups[1].NumRows, last(m).MetaData.NumValues = 3, 3 }},
		{errs.Corrupt, "outside the file", func(m *footer) { last(m).MetaData.TotalCompressedSize = 1 << 40 }},
		{errs.InvalidArgument, "old codec LZ4", func(m *footer) { last(m).MetaData.Codec = format.Lz4 }},
		{errs.InvalidArgument, "another file", func(m *footer) { last(m).FilePath = "b.parquet" }},
		{errs.InvalidArgument, "occurs twice", func(m *footer) { m.Schema[2].Name = "List" }},
		{errs.InvalidArgument, "stored as INT64", func(m *footer) { m.Schema[2].LogicalType.Value = &format.DateType{} }},
		{errs.InvalidArgument, "encrypted", func(m *footer) { m.EncryptionAlgorithm.Value = &format.AesGcmV1{} }},
	} {
		wantRefusal(t, editFooter(t, file, test.edit), test.kind, test.want)
	}
}

func TestSizesThatWouldExhaustMemoryAreRefused(t *testing.T) {
	// The list of row groups claims 2^31-1 entries.
	wantRefusal(t, joinFooter([]byte(plainMagic), []byte("\x49\xfc\xff\xff\xff\xff\x07")), errs.Corrupt, "footer")

	for _, test := range []struct {
		option pq.WriterOption
		kind   errs.Kind
		want   string
		edit   func(h *format.PageHeader, body []byte)
	}{
		{pq.Compression(&pq.Snappy), errs.TooLarge, "a page has", func(h *format.PageHeader, _ []byte) { h.UncompressedPageSize = maxPageBytes + 1 }},
		{pq.Compression(&pq.Snappy), errs.Corrupt, "impossible", func(h *format.PageHeader, _ []byte) { h.DataPageHeader.V.NumValues = 1 << 30 }},
		{pq.Compression(&pq.Snappy), errs.Corrupt, "claims", func(_ *format.PageHeader, body []byte) { copy(body, "\xff\xff\xff\xff\x07") }},
		{pq.Compression(&pq.Lz4Raw), errs.Corrupt, "lz4", func(_ *format.PageHeader, body []byte) { body[0] = 0xff }},
		{pq.Compression(&pq.Zstd), errs.Corrupt, "claims", func(_ *format.PageHeader, body []byte) { copy(body[4:], "\xc0\x00\x00\x00\x00\x00\x0f\x00\x00\x00") }},
	} {
		file := editPages(t, write(t, []number{{new(int64(1))}}, test.option, pq.DataPageVersion(1)), func(h *format.PageHeader, body []byte) []byte {
			test.edit(h, body)
			return body
		})
		wantRefusal(t, file, test.kind, test.want)
	}
}

func TestAPageOfNullsNeedsNoCompressedData(t *testing.T) {
	file := editPages(t, write(t, []number{{}}, pq.Compression(&pq.Snappy), pq.DataPageVersion(2)), func(h *format.PageHeader, body []byte) []byte {
		h.DataPageHeaderV2.V.IsCompressed = thrift.Null[bool]{}
		return body[:h.DataPageHeaderV2.V.DefinitionLevelsByteLength]
	})
	if got, err := convert(file); got != "{\"n\":null}\n" || err != nil {
		t.Errorf("got %q and %v", got, err)
	}
}

func TestAWrongChecksumIsRefused(t *testing.T) {
	file := write(t, []struct{ Text string }{{"some text"}}, pq.DataPageStatistics(false))
	wantRefusal(t, bytes.Replace(file, []byte("some"), []byte("same"), 1), errs.Corrupt, "checksum")
}

// smallFiles returns a file without checksums for each codec.
func smallFiles(t testing.TB) (files [][]byte) {
	for i, codec := range codecs {
		file := write(t, randomDocuments(rand.New(rand.NewPCG(1, 0)), 5), pq.Compression(codec), pq.DataPageVersion(1+i%2))
		files = append(files, editPages(t, file, func(_ *format.PageHeader, body []byte) []byte { return body }))
	}
	return files
}

// checkAnyFile checks that a file is refused for its content, or gives valid JSON.
func checkAnyFile(t *testing.T, file []byte) {
	f, err := Open(t.Context(), sourceOf(file), int64(len(file)), nil)
	var out limitedBuffer
	if err == nil {
		err = f.Convert(t.Context(), &out)
	}
	if err != nil && !errors.Is(err, errs.Corrupt) && !errors.Is(err, errs.InvalidArgument) && !errors.Is(err, errs.TooLarge) {
		t.Fatalf("got %v (%s)", err, errs.KindOf(err).String())
	}
	for line := range bytes.Lines(out) {
		if f.Suffix() == LinesSuffix && !json.Valid(line) {
			t.Fatalf("%q is not JSON", line)
		}
	}
}

// limitedBuffer stops the conversion of a small file that stands for a vast number of rows.
type limitedBuffer []byte

func (b *limitedBuffer) Write(p []byte) (int, error) {
	if len(*b) > 1<<20 {
		return 0, errs.TooLarge
	}
	*b = append(*b, p...)
	return len(p), nil
}

func TestNoDamageCrashesAConversion(t *testing.T) {
	rng := rand.New(rand.NewPCG(2, 0))
	for _, file := range smallFiles(t) {
		_, err := convert(file)
		must(t, err)
		for range 500 {
			damaged := slices.Clone(file)
			damaged[rng.IntN(len(file))] ^= 1 << rng.IntN(8)
			checkAnyFile(t, damaged)
		}
	}
}

func FuzzConvert(f *testing.F) {
	for _, file := range smallFiles(f) {
		f.Add(file)
	}
	f.Fuzz(checkAnyFile)
}
