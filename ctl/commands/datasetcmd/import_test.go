package datasetcmd

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"strake/client"
	"strake/client/filesys"
)

// wantOutputs runs `strake dataset` with the first string of each pair, and looks for the second in
// its output, which ends with its exit code.
func wantOutputs(t *testing.T, steps [][2]string) {
	t.Helper()
	for _, step := range steps {
		if got := shell(t, "set +e; strake dataset "+step[0]+" 2>&1; echo exit $?"); !strings.Contains(got, step[1]) {
			t.Errorf("%s: got %q, want %q", step[0], got, step[1])
		}
	}
}

func TestImportIndexesAndCorrectsFiles(t *testing.T) {
	setUp(t, nil)
	shell(t, makeSource+`
		mkdir text; seq 3 > text/a.jsonl; seq 4 | gzip > text/b.jsonl.gz; seq 2 > text/c.de
		printf '{}\n{' > cut.jsonl; mkdir hub; echo {} > hub/config.json; ln -s ../src/weights hub/weights
		tar cf s-0.tar -C src train; cp s-0.tar s-1.tar; echo purr > src/train/cat/1.jpg`)
	wantOutputs(t, [][2]string{
		{"import text@v1 text --index", "\"b.jsonl.gz\" is not indexed: it is compressed; `strake dataset import --decompress`"},
		{"import text@v2 --base text@v1 --decompress", "indexed 7 samples in 8.0 KiB; scanned 1 file\n"},
		{"ls text@v2 --samples", "  3  a.jsonl\n           4  b.jsonl\n     problem  c.de: files of its type have no samples"},
		{"ls text@v2 b.jsonl --samples -o json", `"status":"samples","samples":4}`},
		{"ls ds@v1 --samples", "no index of samples"},
		{"import text@v3 --base text@v2 --lines '*.en'", `--lines matched nothing for "*.en"`},
		{"import text@v3 --base text@v2 --lines '*.de'", "indexed 9 samples"},
		{"show text@v3 -o json", `"samples": 9`},
		{"show text@v3", `--index --lines "*.de" --decompress`},
		{"import text@v4 --base text@v3 text/b.jsonl.gz", "0 files added, 0 replaced"},
		{"import text@v5 --base text@v3 text/b.jsonl.gz --decompress=false", "problem  .jsonl.gz  1"},
		{"import cut@v1 text/a.jsonl cut.jsonl --index", `"cut.jsonl" is broken: line 2`},
		{"import cut@v1 text/a.jsonl cut.jsonl --index --keep-broken -o json", `"status": "problem"`},
		{"import hub@v1 hub", "--dereference"},
		{"import hub@v1 hub --keep-links", "kept 1 symbolic link"},
		{"import hub@v2 hub --dereference", "2 files"},
		{"verify text@v3", "is intact"},
		{"import shards@v1 s-{0..1}.tar --index", "indexed 4 samples"},
		{"ls shards@v1", "s-0.tar\ns-1.tar\n"},
		{"import images@v1 src --index", "import without --index"},
		{"import ds@v2 --base ds@v1 src/train/cat/1.jpg", "add --prefix train/cat"},
		{"import ds@v2 --base ds@v1 src/train/cat/1.jpg --prefix /", "1 file added"},
		{"import ds@v3 --base ds@v1 src/train/cat/1.jpg --prefix train/cat", "compared with ds@v1: 0 files added, 1 replaced, 0 removed"},
		{"cat ds@v3 train/cat/1.jpg", "purr"},
		{"import ds@v4 src --prefix ../x", `the prefix "../x" contains ".."`},
		{"import ds@v4 --base ds@v1 --prefix x", "needs a source"},
	})
}

func TestImportConvertsParquet(t *testing.T) {
	setUp(t, nil)
	type row struct{ Text, URL string }
	dir := t.TempDir()
	must(t, parquet.WriteFile(dir+"/a.parquet", []row{{"one", "u"}, {"two", "v"}}))
	wantOutputs(t, [][2]string{
		{"import p@v1 " + dir + " --index", "add --parquet"},
		{"import p@v1 " + dir + " --columns Text", "exit 2"},
		{"import p@v1 " + dir + " --parquet --columns URL,Text", "converted 1 Parquet file\nindexed 2 samples"},
		{"cat p@v1 a.jsonl", `{"URL":"v","Text":"two"}`},
		{"show p@v1", `--index --parquet --columns "URL,Text"`},
		{"import p@v2 " + dir + " --base p@v1 -o json", `"converted_files": 1`},
		{"import p@v3 " + dir + " --base p@v2 --columns ''", "--columns differs from that of p@v2"},
		{"cat p@v3 a.jsonl", `{"Text":"one","URL":"u"}`},
		{"import p@v4 " + dir + " --base p@v3 --parquet=false", "problem  .parquet"},
	})
}

// createFileSystem creates and opens the file system "runs".
func createFileSystem(t *testing.T) *filesys.FS {
	shell(t, "strake fs create runs --size 64MiB --overcommit")
	cell, err := client.Dial(t.Context(), client.Config{Addresses: os.Getenv("STRAKE_CELL")})
	must(t, err)
	t.Cleanup(func() { cell.Close() })
	runs, err := filesys.Open(t.Context(), cell, "runs", filesys.Options{})
	must(t, err)
	t.Cleanup(func() { runs.Close(context.Background()) })
	return runs
}

func TestImportReadsAFileSystem(t *testing.T) {
	setUp(t, nil)
	ctx, runs := t.Context(), createFileSystem(t)
	must(t, runs.MkdirAll(ctx, "final/empty", 0o755))
	save := func(data string) {
		f, err := runs.OpenFile(ctx, "final/model", os.O_WRONLY|os.O_CREATE, 0o600)
		must(t, err)
		_, err = f.WriteAt(ctx, []byte(data), 5<<20)
		must(t, err)
		must(t, f.Close(ctx))
	}
	save("old")
	shell(t, "strake snapshot create runs@s1")
	save("new")
	wantOutputs(t, [][2]string{
		{"import m@v1 strakefs://runs@s1/final/", "1 file, 5.0 MiB"},
		{"cat m@v1 model | tail -c 3", "old"},
		{"import m@v2 strakefs://runs/final/model", "1 replaced"},
		{"cat m@v2 model | tail -c 3", "new"},
		{"import m@v3 strakefs://runs", "exit 0"},
		{"ls m@v3 final -d", "empty/"},
		{"import m@v4 strakefs://runs/none -o json", `"not-found"`},
		{"import m@v4 strakefs://none/final -o json", `"not-found"`},
		{"import m@v4 strakefs:///final", "exit 2"},
	})
}

func TestImportConvertsParquetFromAFileSystem(t *testing.T) {
	setUp(t, nil)
	ctx, runs := t.Context(), createFileSystem(t)
	must(t, runs.MkdirAll(ctx, "web", 0o755))
	type row struct{ Text, URL string }
	save := func(name string, cutBytes int, rows ...row) {
		var file bytes.Buffer
		must(t, parquet.Write(&file, rows, parquet.MaxRowsPerRowGroup(2)))
		f, err := runs.OpenFile(ctx, name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
		must(t, err)
		_, err = f.WriteAt(ctx, file.Bytes()[:file.Len()-cutBytes], 0)
		must(t, err)
		must(t, f.Close(ctx))
	}
	// The first row group is too large to be read at once.
	save("web/a.parquet", 0, row{strings.Repeat("x", 9<<20), "u"}, row{"two", "v"}, row{"three", "w"})
	save("web/b.parquet", 0, row{"old", "x"})
	shell(t, "strake snapshot create runs@s1")
	save("web/b.parquet", 0, row{"new", "y"})
	save("web/cut.parquet", 1, row{"cut", "z"})
	wantOutputs(t, [][2]string{
		{"import p@v1 strakefs://runs@s1/web --index", "add --parquet"},
		{"import p@v1 strakefs://runs@s1/web --parquet", "converted 2 Parquet files\nindexed 4 samples"},
		{"cat p@v1 a.jsonl | tr -s x", `{"Text":"x","URL":"u"}` + "\n" + `{"Text":"two","URL":"v"}` + "\n" + `{"Text":"three","URL":"w"}`},
		{"cat p@v1 b.jsonl", `{"Text":"old","URL":"x"}`},
		{"import p@v2 strakefs://runs/web/b.parquet --base p@v1", "0 files added, 1 replaced"},
		{"cat p@v2 b.jsonl", `{"Text":"new","URL":"y"}`},
		{"import urls@v1 strakefs://runs/web --parquet --columns URL", `"cut.parquet": it is truncated`},
		{"import urls@v1 strakefs://runs/web --parquet --columns URL --exclude cut.parquet", "indexed 4 samples"},
		{"cat urls@v1 a.jsonl", `{"URL":"u"}` + "\n" + `{"URL":"v"}` + "\n" + `{"URL":"w"}`},
	})
}
