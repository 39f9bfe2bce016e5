package dataset

import (
	"archive/tar"
	"bytes"
	"context"
	"encoding/hex"
	"os"
	"path/filepath"
	"strings"
	"testing"

	pq "github.com/parquet-go/parquet-go"

	"strake/client"
	"strake/internal/errs"
)

type textRow struct {
	Text string `parquet:"text"`
	N    int64  `parquet:"n"`
}

type imageRow struct {
	JPG []byte `parquet:"jpg"`
	N   int64  `parquet:"n"`
}

func parquetOf[Row any](t *testing.T, rows ...Row) string {
	var file bytes.Buffer
	must(t, pq.Write(&file, rows))
	return file.String()
}

// wantFiles checks the names of a version's files, and the lines of those that are JSON Lines.
func wantFiles(t *testing.T, cell *client.Cell, version, names, lines string) {
	t.Helper()
	d, _ := open(t, cell, version)
	var got []string
	for e, err := range d.Range(t.Context(), 0, d.Len()) {
		must(t, err)
		got = append(got, e.Name)
	}
	if strings.Join(got, " ") != names {
		t.Errorf("%s has %q, want %s", version, got, names)
	}
	wantSamples(t, d, lines, "**/*.jsonl*")
}

func TestParquetFilesOfEveryKindOfInputBecomeSamples(t *testing.T) {
	cell := startCell(t)
	files := tree{
		"README.md": "about", "_SUCCESS": "", "data/.a.parquet.crc": "sum", "data/._a.parquet": "attributes",
		"data/a.parquet": parquetOf(t, textRow{"one", 1}, textRow{"two", 2}), "data/b.snappy.PARQUET": parquetOf(t, textRow{"three", 3}),
		"data/c.parquet-0-of-1": parquetOf(t, textRow{"four", 4}), "spark.parquet/i.parquet": parquetOf(t, imageRow{[]byte("pixels"), 5}),
	}
	dir := files.dir(t)
	for tag, in := range map[string]Input{"dir": Path(dir), "fs": PathIn("fs", os.DirFS(dir), "."), "tar": stream(files.tar(t)), "zip": stream(files.zip(t))} {
		if r := importWith(t, cell, tag+"@v1", ImportOptions{Parquet: true}, in); r.ConvertedFiles != 4 || r.Samples != 5 {
			t.Errorf("%s: %+v, want 4 converted files and 5 samples", tag, r)
		}
		wantFiles(t, cell, tag+"@v1", "README.md _SUCCESS data/._a.parquet data/.a.parquet.crc data/a.jsonl data/b.snappy.jsonl data/c.jsonl-0-of-1 spark.parquet/i.tar",
			`{"text":"one","n":1} {"text":"two","n":2} {"text":"three","n":3} {"text":"four","n":4}`)
		d, _ := open(t, cell, tag+"@v1")
		images, err := d.Samples(t.Context(), "spark.parquet")
		must(t, err)
		got, err := images.Read(t.Context(), []int64{0})
		must(t, err)
		if fields := got[0].Fields; len(fields) != 2 || string(fields["jpg"]) != "pixels" || string(fields["json"]) != `{"n":5}` {
			t.Errorf("%s: the image's sample has %q", tag, fields)
		}
	}
}

func TestAnIndexNeedsAChoiceAboutParquet(t *testing.T) {
	cell := startCell(t)
	files := tree{"a.jsonl": "{}", "z/b.parquet": parquetOf(t, textRow{"one", 1})}
	importWith(t, cell, "ds@v1", ImportOptions{Index: true, Exclude: []string{"*.parquet"}}, Path(files.dir(t)))
	for _, o := range []ImportOptions{{Index: true}, {Base: "ds@v1"}} {
		o.Progress = func(Progress) { t.Error("the import began to copy") }
		_, err := Import(t.Context(), cell, "ds@v2", o, Path(files.dir(t)))
		wantError(t, err, client.ErrInvalidArgument, `"z/b.parquet" is a Parquet file, whose rows are samples only with --parquet`)
	}
	_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{Index: true}, stream(files.tar(t)))
	wantError(t, err, client.ErrInvalidArgument, "only with --parquet")

	importWith(t, cell, "ds@v2", ImportOptions{Index: true, KeepParquet: true}, Path(files.dir(t)))
	check(t, cell, "ds@v2", files)
	d, _ := open(t, cell, "ds@v2")
	_, err = d.Samples(t.Context(), "z")
	wantError(t, err, client.ErrInvalidArgument, "--parquet")
}

func TestABaseIsConvertedAndPassesOnItsColumns(t *testing.T) {
	cell := startCell(t)
	one := func(name, text string) Input { return Path(tree{name: parquetOf(t, textRow{text, 7})}.dir(t)) }
	mustImport(t, cell, "ds@v1", one("a.parquet", "a"), one("b.parquet", "old"))
	importWith(t, cell, "ds@v2", ImportOptions{Base: "ds@v1", Parquet: true, Columns: []string{"text"}}, one("b.parquet", "b"))
	wantFiles(t, cell, "ds@v2", "a.jsonl b.jsonl", `{"text":"a"} {"text":"b"}`)

	if r := importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v2"}, one("b.parquet", "B"), one("c.parquet", "c")); r.ColumnsDiffer || r.ScannedFiles != 2 {
		t.Errorf("%+v, want the same columns and 2 scanned files", r)
	}
	wantFiles(t, cell, "ds@v3", "a.jsonl b.jsonl c.jsonl", `{"text":"a"} {"text":"B"} {"text":"c"}`)

	if r := importWith(t, cell, "ds@v4", ImportOptions{Base: "ds@v3", Columns: []string{}}, one("c.parquet", "c")); !r.ColumnsDiffer {
		t.Error("the import does not report that its columns differ")
	}
	wantFiles(t, cell, "ds@v4", "a.jsonl b.jsonl c.jsonl", `{"text":"a"} {"text":"B"} {"text":"c","n":7}`)

	importWith(t, cell, "ds@v5", ImportOptions{Base: "ds@v2", KeepParquet: true}, one("d.parquet", "d"))
	wantFiles(t, cell, "ds@v5", "a.jsonl b.jsonl d.parquet", `{"text":"a"} {"text":"b"}`)
}

func TestAFileThatChangesItsFormDoesNotLeaveItsOldRows(t *testing.T) {
	cell := startCell(t)
	images := Path(tree{"a.parquet": parquetOf(t, imageRow{[]byte("x"), 1})}.dir(t))
	importWith(t, cell, "ds@v1", ImportOptions{Parquet: true}, images)
	o := ImportOptions{Base: "ds@v1", Columns: []string{"n"}}
	_, err := Import(t.Context(), cell, "ds@v2", o, images)
	wantError(t, err, client.ErrInvalidArgument, `becomes "a.jsonl", and would not replace "a.tar"`)
	o.Remove = []string{"a.tar"}
	importWith(t, cell, "ds@v2", o, images)
	wantFiles(t, cell, "ds@v2", "a.jsonl", `{"n":1}`)
}

func TestAParquetImportResumes(t *testing.T) {
	cell := startCell(t)
	large := hex.EncodeToString([]byte(random(1, 6<<20)))
	dir := tree{"a.parquet": parquetOf(t, textRow{large, 1}), "b.parquet": parquetOf(t, textRow{large, 2})}.dir(t)
	interrupt := func(name string) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		o := ImportOptions{Parquet: true, Workers: 1, Progress: func(p Progress) {
			if p.Bytes > int64(len(large)) {
				cancel()
			}
		}}
		_, err := Import(ctx, cell, name, o, Path(dir))
		wantError(t, err, errs.Canceled, "canceled")
	}
	interrupt("same@v1")
	if r := importWith(t, cell, "same@v1", ImportOptions{Parquet: true}, Path(dir)); !r.Resumed || r.WrittenBytes > int64(len(large)) {
		t.Errorf("%+v, want a resumed import that writes less than one file", r)
	}
	check(t, cell, "same@v1", tree{"a.jsonl": `{"text":"` + large + "\",\"n\":1}\n", "b.jsonl": `{"text":"` + large + "\",\"n\":2}\n"})

	interrupt("other@v1") // The other order of columns gives files of the same size.
	importWith(t, cell, "other@v1", ImportOptions{Parquet: true, Columns: []string{"n", "text"}}, Path(dir))
	check(t, cell, "other@v1", tree{"a.jsonl": `{"n":1,"text":"` + large + "\"}\n", "b.jsonl": `{"n":2,"text":"` + large + "\"}\n"})
}

func TestOnePassNamesEveryBadParquetFile(t *testing.T) {
	cell := startCell(t)
	good := parquetOf(t, textRow{"good", 1})
	dir := tree{"good.parquet": good, "cut.parquet": good[:len(good)-1], "empty.parquet": "", "text.parquet": parquetOf(t, textRow{"\xff", 1})}.dir(t)
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{Parquet: true, KeepBroken: true}, Path(dir))
	for _, text := range []string{"3 files", `"cut.parquet": it is truncated`, `"empty.parquet": the file is damaged`, `"text.parquet": row 0: column "text"`} {
		wantError(t, err, client.ErrCorrupt, text)
	}
	importWith(t, cell, "ds@v1", ImportOptions{Parquet: true, Exclude: []string{"cut.parquet", "empty.*", "text.jsonl"}}, Path(dir))
	wantFiles(t, cell, "ds@v1", "good.jsonl", `{"text":"good","n":1}`)
}

func TestMistakesWithParquetAreRefused(t *testing.T) {
	cell := startCell(t)
	files := tree{"a.parquet": parquetOf(t, textRow{"a", 1})}
	both := tree{"a.parquet": files["a.parquet"], "a.jsonl": "{}"}
	linked := files.dir(t)
	must(t, os.Mkdir(filepath.Join(linked, "train"), 0o755))
	must(t, os.Symlink("../a.parquet", filepath.Join(linked, "train/b.parquet")))
	for _, test := range []struct {
		o    ImportOptions
		in   Input
		want string
	}{
		{ImportOptions{Parquet: true, Columns: []string{"txet"}}, Path(files.dir(t)), `"a.parquet": it has no column "txet"; its columns are ["text" "n"]`},
		{ImportOptions{Parquet: true, Columns: []string{"n", "n"}}, Path(files.dir(t)), "repeated"},
		{ImportOptions{Columns: []string{"n"}}, Path(files.dir(t)), "needs --parquet"},
		{ImportOptions{Parquet: true}, Path(both.dir(t)), `"a.jsonl" occurs twice`},
		{ImportOptions{Parquet: true}, Path(linked), `"train/b.parquet" is a link to a Parquet file`},
		{ImportOptions{Parquet: true, Dereference: true}, Path(linked), `"train/b.parquet" is a link to a Parquet file`},
		{ImportOptions{Parquet: true}, stream(files.tar(t, tar.Header{Name: "b", Typeflag: tar.TypeLink, Linkname: "a.parquet"})), `"b" is a link`},
	} {
		_, err := Import(t.Context(), cell, "ds@v1", test.o, test.in)
		wantError(t, err, client.ErrInvalidArgument, test.want)
	}
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{Parquet: true, Columns: []string{strings.Repeat("x", 1280)}}, Path(linked))
	wantError(t, err, errs.TooLarge, "--columns")

	importWith(t, cell, "ds@v1", ImportOptions{Parquet: true, Dereference: true, Exclude: []string{"/a.parquet"}}, Path(linked))
	wantFiles(t, cell, "ds@v1", "train/b.jsonl", `{"text":"a","n":1}`)
}

// A cache of Hugging Face has the data in blobs without a suffix.
func TestALinkWithTheNameOfAParquetFileIsNotPassedOver(t *testing.T) {
	cell := startCell(t)
	dir := tree{"blobs/1f": parquetOf(t, textRow{"a", 1}), "other.jsonl": "{}"}.dir(t)
	must(t, os.Symlink("blobs/1f", filepath.Join(dir, "a.parquet")))
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{Parquet: true}, Path(dir))
	wantError(t, err, client.ErrInvalidArgument, `"a.parquet" is a link`)
	importWith(t, cell, "ds@v1", ImportOptions{Parquet: true, Dereference: true, Exclude: []string{"blobs"}}, Path(dir))
	wantFiles(t, cell, "ds@v1", "a.jsonl other.jsonl", `{"text":"a","n":1} {}`)
}

func TestParquetFilesInAShardDoNotBecomeSamplesByMistake(t *testing.T) {
	cell := startCell(t)
	dir := tree{"web.tar": string(tree{"README.md": "text", "data/a.PARQUET": parquetOf(t, textRow{"a", 1})}.tar(t))}.dir(t)
	for _, in := range []Input{Path(dir), Path(filepath.Join(dir, "web.tar"))} {
		for _, o := range []ImportOptions{{Parquet: true}, {Index: true}} {
			_, err := Import(t.Context(), cell, "ds@v1", o, in)
			wantError(t, err, client.ErrInvalidArgument, `"web.tar" has Parquet files`)
		}
	}
	importWith(t, cell, "ds@v1", ImportOptions{Index: true, KeepParquet: true}, Path(dir))
}

func TestAPatternForAConvertedFileIsToldItsNewName(t *testing.T) {
	cell := startCell(t)
	importWith(t, cell, "ds@v1", ImportOptions{Parquet: true}, Path(tree{"a.parquet": parquetOf(t, textRow{"a", 1})}.dir(t)))
	_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{Base: "ds@v1", Remove: []string{"a.parquet"}})
	if hint := errs.HintOf(err); !strings.Contains(hint, "*.jsonl") {
		t.Errorf("the hint of %q is %q", err, hint)
	}
}
