package packed

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"testing"

	"strake/internal/errs"
)

func TestOnlyAFileThatExceedsTheSpoolIsReadTwice(t *testing.T) {
	want := bytes.Repeat([]byte("line\n"), 1000)
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	w.Write(want)
	w.Close()
	for spoolBytes, wantPasses := range map[int64]int{100: 2, 5000: 2, 5001: 1} {
		passes, data := 0, compressed.Bytes()
		source := func(context.Context) io.Reader {
			passes++
			return bytes.NewReader(data)
		}
		f := Unpack(t.Context(), Decompressor(source, DefaultWindow), t.TempDir(), spoolBytes)
		defer f.Close()
		r, err := f.Open(t.Context())
		size := f.Size()
		if err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want) || size != 5000 || passes != wantPasses {
			t.Errorf("spool of %d: read %d of %d bytes in %d passes: %v", spoolBytes, len(got), size, passes, err)
		}

		data = data[:len(data)-1]
		truncated := Unpack(t.Context(), Decompressor(source, DefaultWindow), t.TempDir(), spoolBytes)
		defer truncated.Close()
		if _, err := truncated.Open(t.Context()); !errors.Is(err, errs.Corrupt) {
			t.Errorf("spool of %d: a truncated file gives %v", spoolBytes, err)
		}
	}
}
