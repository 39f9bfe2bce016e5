package parquet

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"unicode/utf8"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"strake/internal/errs"
)

// client/python/tests/test_parquet.py compares every type, codec and encoding with pyarrow.

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write[Row any](t testing.TB, rows []Row, options ...pq.WriterOption) []byte {
	var file bytes.Buffer
	w := pq.NewGenericWriter[Row](&file, options...)
	for i := range rows { // The writer ends a page only between two calls.
		_, err := w.Write(rows[i : i+1])
		must(t, err)
	}
	must(t, w.Close())
	return file.Bytes()
}

func sourceOf(file []byte) Source {
	return func(_ context.Context, p []byte, offset int64) error {
		copy(p, file[offset:])
		return nil
	}
}

func convertFrom(ctx context.Context, source Source, size int, columns ...string) (string, error) {
	f, err := Open(ctx, source, int64(size), columns)
	if err != nil {
		return "", err
	}
	var out strings.Builder
	err = f.Convert(ctx, &out)
	return out.String(), err
}

func convert(file []byte, columns ...string) (string, error) {
	return convertFrom(context.Background(), sourceOf(file), len(file), columns...)
}

func wantRefusal(t *testing.T, file []byte, kind errs.Kind, text string) {
	t.Helper()
	if _, err := convert(file); errs.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v (%s), want %s with %q", err, errs.KindOf(err).String(), kind.String(), text)
	}
}

type turn struct {
	Role   *string   `parquet:"role" json:"role"`
	Tokens [][]int32 `parquet:"tokens,list" json:"tokens"`
}

type document struct {
	ID    uint64 `parquet:"id,delta" json:"id"`
	Text  string `parquet:"text,plain" json:"text"`
	Kind  string `parquet:"kind,dict" json:"kind"`
	Turns []turn `parquet:"turns,list" json:"turns"`
	Last  *turn  `parquet:"last" json:"last"`
	Flags []bool `parquet:"flags" json:"flags"` // repeated, without the annotation of a list
}

func some[T any](rng *rand.Rand, most int, one func() T) []T {
	list := make([]T, rng.IntN(most+1))
	for i := range list {
		list[i] = one()
	}
	return list
}

func randomDocuments(rng *rand.Rand, n int) []document {
	letters := []rune("abcdefgh \"\\\n\r\t\x00\x1f\x7fé\u2028😀")
	text := func() string { return string(some(rng, 30, func() rune { return letters[rng.IntN(len(letters))] })) }
	randomTurn := func() turn {
		return turn{[]*string{nil, new(text())}[rng.IntN(2)], some(rng, 2, func() []int32 { return some(rng, 3, rng.Int32) })}
	}
	documents := make([]document, n)
	for i := range documents {
		documents[i] = document{rng.Uint64(), text(), fmt.Sprint(rng.IntN(3)), some(rng, 3, randomTurn),
			[]*turn{nil, new(randomTurn())}[rng.IntN(2)], some(rng, 3, func() bool { return rng.IntN(2) == 0 })}
	}
	return documents
}

var codecs = []compress.Codec{&pq.Uncompressed, &pq.Snappy, &pq.Gzip, &pq.Brotli, &pq.Zstd, &pq.Lz4Raw}

func TestRandomRowsKeepTheirValuesAndOrder(t *testing.T) {
	for seed := range uint64(24) {
		rng := rand.New(rand.NewPCG(seed, 0))
		want := randomDocuments(rng, rng.IntN(400))
		out, err := convert(write(t, want, pq.Compression(codecs[seed%6]), pq.DataPageVersion(1+int(seed/6%2)),
			pq.PageBufferSize(100+rng.IntN(5000)), pq.MaxRowsPerRowGroup(20+rng.Int64N(400))))
		must(t, err)
		got := []document{}
		for line := range strings.Lines(out) {
			var d document
			must(t, json.Unmarshal([]byte(line), &d))
			got = append(got, d)
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("seed %d: the %d lines differ from the %d rows", seed, len(got), len(want))
		}
	}
}

// oneColumn returns a file whose only column is named v.
func oneColumn(t *testing.T, column pq.Node, rows []pq.Row, options ...pq.WriterOption) []byte {
	var file bytes.Buffer
	w := pq.NewWriter(&file, append(options, pq.NewSchema("", pq.Group{"v": column}))...)
	_, err := w.WriteRows(rows)
	must(t, errors.Join(err, w.Close()))
	return file.Bytes()
}

func oneValue(t *testing.T, column pq.Node, v any) []byte {
	return oneColumn(t, column, []pq.Row{{pq.ValueOf(v).Level(0, 0, 0)}})
}

func TestEachScalarHasItsForm(t *testing.T) {
	for _, test := range []struct {
		column pq.Node
		value  any
		want   string
	}{
		{pq.Int(64), int64(math.MinInt64), `-9223372036854775808`},
		{pq.Uint(64), int64(-1), `18446744073709551615`},
		{pq.Uint(32), int32(-1), `4294967295`},
		{pq.Leaf(pq.FloatType), float32(0.1), `0.10000000149011612`},
		{pq.Leaf(pq.DoubleType), math.Copysign(0, -1), `-0.0`},
		{pq.Leaf(pq.DoubleType), 1e300, `1e+300`},
		{pq.Leaf(pq.DoubleType), math.NaN(), `"NaN"`},
		{pq.Leaf(pq.DoubleType), math.Inf(-1), `"-Infinity"`},
		{pq.Decimal(3, 9, pq.Int32Type), int32(-50), `"-0.050"`},
		{pq.Decimal(0, 4, pq.FixedLenByteArrayType(2)), [2]byte{0xff, 0}, `"-256"`},
		{pq.Date(), int32(-1), `"1969-12-31"`},
		{pq.Time(pq.Millisecond), int32(1500), `"00:00:01.500"`},
		{pq.Timestamp(pq.Microsecond), int64(-1), `"1969-12-31T23:59:59.999999Z"`},
		{pq.TimestampAdjusted(pq.Millisecond, false), int64(math.MaxInt64), `"292278994-08-17T07:12:55.807"`},
		{pq.UUID(), [16]byte{0: 0xab, 15: 1}, `"ab000000-0000-0000-0000-000000000001"`},
		{pq.JSON(), "{\n}", `"{\n}"`},
	} {
		got, err := convert(oneValue(t, test.column, test.value))
		if want := `{"v":` + test.want + "}\n"; got != want || err != nil {
			t.Errorf("%v as %v: got %q and %v, want %q", test.value, test.column.Type(), got, err, want)
		}
	}
	wantRefusal(t, oneValue(t, pq.String(), "\xff"), errs.InvalidArgument, `row 0: column "v": a string is not valid UTF-8`)
	wantRefusal(t, oneValue(t, pq.Time(pq.Millisecond), int32(-1)), errs.InvalidArgument, "not within a day")
}

func TestBinaryValuesBecomeMembers(t *testing.T) {
	type image struct {
		Bytes []byte `parquet:"bytes"`
		Path  string `parquet:"path"`
	}
	type row struct {
		Mask   []byte  `parquet:"A/b.PNG,optional"`
		Frames []image `parquet:"frames,list"`
	}
	out, err := convert(write(t, []row{{[]byte("mask"), []image{{[]byte("x"), "x.jpg"}, {[]byte{}, ""}}}, {}}))
	must(t, err)
	var got []string
	for r := tar.NewReader(strings.NewReader(out)); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		must(t, err)
		data, err := io.ReadAll(r)
		must(t, err)
		got = append(got, h.Name+"="+string(data))
	}
	want := []string{"000000000.a%2fb.png=mask", "000000000.frames.0.bytes=x", "000000000.frames.1.bytes=",
		`000000000.json={"frames":[{"bytes":"frames.0.bytes","path":"x.jpg"},{"bytes":"frames.1.bytes","path":""}]}`, `000000001.json={"frames":[]}`}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMembersThatWouldHideOthersAreRefused(t *testing.T) {
	wantRefusal(t, write(t, []struct{ JSON []byte }{{[]byte("x")}}), errs.InvalidArgument, `the name "json"`)
	wantRefusal(t, write(t, []struct{ Jpg, JPG []byte }{{[]byte("x"), []byte("y")}}), errs.InvalidArgument, `column "JPG": its member would have the name "jpg"`)
	wantRefusal(t, write(t, []struct{ Parts [][]byte }{{slices.Repeat([][]byte{{1}}, 1<<16)}}), errs.InvalidArgument, "limit of 65535 values")
}

func TestReadsAreFewBoundedAndOnlyOfSelectedColumns(t *testing.T) {
	type row struct {
		A, B  int64
		Large string `parquet:"Large,plain"`
	}
	rows := slices.Repeat([]row{{1, 2, strings.Repeat("x", 20_000)}}, 1000)
	for _, test := range []struct {
		groupRows           int64
		columns             []string
		mostReads, mostRead int
	}{
		{10, nil, 6, math.MaxInt},
		{1000, nil, 8, math.MaxInt},
		{100, []string{"B", "A"}, 12, 30_000},
	} {
		file := write(t, rows, pq.MaxRowsPerRowGroup(test.groupRows), pq.SkipPageBounds("Large"))
		var mu sync.Mutex
		var reads, total, largest int
		source := func(ctx context.Context, p []byte, offset int64) error {
			mu.Lock()
			defer mu.Unlock()
			reads, total, largest = reads+1, total+len(p), max(largest, len(p))
			return sourceOf(file)(ctx, p, offset)
		}
		out, err := convertFrom(t.Context(), source, len(file), test.columns...)
		must(t, err)
		if strings.Count(out, "\n") != len(rows) || reads > test.mostReads || total > min(test.mostRead, len(file)) || largest > readBytes {
			t.Errorf("%+v: %d reads of %d bytes in all, and %d at most", test, reads, total, largest)
		}
	}
}

func TestAFailedReadIsNotTakenForDamage(t *testing.T) {
	type row struct {
		Text string `parquet:"text,plain"`
	}
	file := write(t, slices.Repeat([]row{{strings.Repeat("x", 20_000)}}, 500))
	for failing := 1; ; failing++ {
		reads := 0
		_, err := convertFrom(t.Context(), func(ctx context.Context, p []byte, offset int64) error {
			reads++
			if reads == failing {
				return errs.New(errs.Unavailable, "", "the store is down")
			}
			return sourceOf(file)(ctx, p, offset)
		}, len(file))
		if reads < failing {
			must(t, err)
			return
		}
		if errs.KindOf(err) != errs.Unavailable {
			t.Errorf("read %d fails: got %v", failing, err)
		}
	}
}

func FuzzAppendString(f *testing.F) {
	f.Add("plain text that is longer than a word, \"quoted\" \\ \x00\x1f\x20\x7f é😀\n!#[]")
	f.Fuzz(func(t *testing.T, want string) {
		if !utf8.ValidString(want) {
			return
		}
		var got string
		if err := json.Unmarshal(appendString(nil, []byte(want)), &got); err != nil || got != want {
			t.Errorf("got %q and %v, want %q", got, err, want)
		}
	})
}
