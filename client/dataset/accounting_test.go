package dataset

import (
	"archive/tar"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"strake/client"
)

// A form is a way to save JSON lines in a file.
type form struct {
	suffix string
	save   func(lines string) string
}

func goodForms(t *testing.T) []form {
	same := func(s string) string { return s }
	halves := func(pack func([]byte) []byte, zeros int) func(string) string {
		return func(s string) string {
			return string(slices.Concat(pack([]byte(s[:len(s)/2])), pack([]byte(s[len(s)/2:])), make([]byte, zeros)))
		}
	}
	zstd := halves(func(p []byte) []byte { return zstded(t, p) }, 3)
	return []form{
		{".jsonl", same}, {".NDJSON", same}, {".jsonl-00001-of-00002", same},
		{".jsonl", func(s string) string { return "\ufeff" + strings.ReplaceAll(s, "\n", "\r\n\r\n") }},
		{".jsonl", func(s string) string { return strings.TrimSuffix(s, "\n") }},
		{".jsonl.gz", halves(gzipped, 512)}, {".jsonl.gzip", halves(gzipped, 0)},
		{".jsonl.xz", halves(func(p []byte) []byte { return xzed(t, p) }, 8)},
		{".jsonl.zst", func(s string) string { return "\x53\x2a\x4d\x18\x01\x00\x00\x00x" + zstd(s) }},
	}
}

// oddForms are intact, but have no samples.
func oddForms() []form {
	array := func(s string) string { return "[" + strings.Join(strings.Fields(s), ",") + "]\n" }
	return []form{
		{".json", array}, {".jsonl", array}, {".parquet", array}, {"", array}, {".jsonl.lz4", array},
		{".json", func(s string) string { return strings.ReplaceAll(s, "{", "{\n") }},
		{".jsonl", func(s string) string { return strings.ReplaceAll(s, "\n", "\r") + "\n" }},
		{".jsonl", func(s string) string { return "\xff\xfe" + strings.Join(strings.Split(s, ""), "\x00") }},
	}
}

func brokenForms(t *testing.T, rng *rand.Rand) []form {
	cut := func(p []byte) string { return string(p[:1+rng.IntN(len(p)-1)]) }
	return []form{
		{".jsonl", func(s string) string { return s[:len(s)-2-rng.IntN(5)] }},
		{".jsonl", func(s string) string { return s + strings.Repeat("\x00", 1+rng.IntN(5000)) }},
		{".jsonl", func(string) string { return "<html>\n<body>Too Many Requests</body>\n</html>\n" }},
		{".jsonl", func(string) string { return "version https://git-lfs.github.com/spec/v1\n" }},
		{".jsonl.gz", func(s string) string { return cut(gzipped([]byte(s))) }},
		{".jsonl.gz", func(s string) string { return string(gzipped([]byte(s[:len(s)-3]))) }},
		{".jsonl.gz", func(string) string { return "" }},
		{".jsonl.xz", func(s string) string { return cut(xzed(t, []byte(s))) }},
		{".jsonl.zst", func(s string) string { return cut(zstded(t, []byte(s))) }},
		{".tar", func(s string) string { return string(tree{"a.json": s}.tar(t)[:600]) }},
	}
}

func wantNamed(t *testing.T, err error, stems []string) {
	t.Helper()
	for _, stem := range stems {
		if err == nil || !strings.Contains(err.Error(), `"`+stem) {
			t.Fatalf("got %v, want an error that names %s", err, stem)
		}
	}
}

func TestEveryLineIsASampleOnceOrItsFileIsNamed(t *testing.T) {
	cell := startCell(t)
	for seed := range uint64(25) {
		rng := rand.New(rand.NewPCG(seed, 104))
		files := tree{"README.txt": "about\n", "dataset_infos.json": "{}", "a/.cache/x.jsonl": "{", "b/_SUCCESS": "", "b/none.jsonl": ""}
		add := func(forms []form, count int) (stems, lines []string) {
			for range count {
				stem, f, text := fmt.Sprintf("%s%02d", []string{"", "a/", "b/c/"}[rng.IntN(3)], len(files)), forms[rng.IntN(len(forms))], ""
				for n := range 2 + rng.IntN(60) {
					text += fmt.Sprintf(`{"%s":%d}`+"\n", stem, n)
				}
				files[stem+f.suffix], stems, lines = f.save(text), append(stems, stem), append(lines, strings.Fields(text)...)
			}
			return stems, lines
		}
		_, want := add(goodForms(t), 1+rng.IntN(8))
		odd, _ := add(oddForms(), rng.IntN(4))
		broken, _ := add(brokenForms(t, rng), rng.IntN(4))
		dir := files.dir(t)
		must(t, os.Symlink("b", dir+"/latest"))
		patterns := func(stems []string) (all []string) {
			for _, stem := range stems {
				all = append(all, "/"+stem+"*")
			}
			return all
		}

		name, o := fmt.Sprintf("ds@s%d", seed), ImportOptions{Index: true, KeepParquet: true, Decompress: true}
		t.Logf("seed %d: %q", seed, files.names())
		if len(broken) > 0 {
			_, err := Import(t.Context(), cell, name, o, Path(dir))
			wantNamed(t, err, broken)
			o.Exclude = patterns(broken)
		}
		var accounted int
		var groups []FileGroup
		o.Summary = func(all []FileGroup) { groups = all }
		importWith(t, cell, name, o, Path(dir))
		for _, g := range groups {
			accounted += int(g.Files)
		}
		if accounted != len(files)-len(broken) {
			t.Fatalf("the summary has %d of %d files", accounted, len(files)-len(broken))
		}
		if len(odd) > 0 {
			d, _ := open(t, cell, name)
			_, err := d.Samples(t.Context())
			wantNamed(t, err, odd)
			importWith(t, cell, name+"b", ImportOptions{Base: name, Remove: patterns(odd)})
			name += "b"
		}
		d, _ := open(t, cell, name)
		if got := allLines(t, d); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
			t.Fatalf("got %d lines, want %d", len(got), len(want))
		}
	}
}

func allLines(t *testing.T, d *Dataset) (lines []string) {
	s, err := d.Samples(t.Context())
	must(t, err)
	numbers := make([]int64, s.Len())
	for i := range numbers {
		numbers[i] = int64(i)
	}
	samples, err := s.Read(t.Context(), numbers)
	must(t, err)
	for _, sample := range samples {
		lines = append(lines, string(sample.Line))
	}
	return lines
}

func TestEachFileHasAStatus(t *testing.T) {
	cell := startCell(t)
	files := tree{"a.json": "{1}\n{2}\n", "b.json": "[\n]", "c.parquet": "PAR1", "cut.json": "{}\n{", "e.json.gz": "x", "empty.txt": "\n",
		"README.txt": "r", "LICENSE": "l", "index.json": "{}", "license.json": "{3}", ".hidden.json": "{", "NOTICE": "named"}
	want := map[Status]string{StatusSamples: "NOTICE a.json license.json", StatusProblem: "b.json c.parquet cut.json e.json.gz",
		StatusEmpty: "empty.txt", StatusNoData: ".hidden.json LICENSE README.txt index.json"}
	importWith(t, cell, "ds@v1", ImportOptions{Lines: []string{"NOTICE", "LIC*"}, KeepBroken: true, KeepParquet: true}, Path(files.dir(t)))
	d, _ := open(t, cell, "ds@v1")
	got := map[Status]string{}
	for f, err := range d.Statuses(t.Context(), 0, d.Len()) {
		must(t, err)
		got[f.Status] = strings.TrimSpace(got[f.Status] + " " + f.Name)
	}
	if !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	wantSamples(t, d, "{1} {2} {3}", "[ail]*.json")
	_, err := d.Samples(t.Context(), "a.json", "b.json")
	wantError(t, err, client.ErrInvalidArgument, "jq -c")
}

func TestFilesWithoutSamplesAreRefusedBeforeTheyAreCopied(t *testing.T) {
	copied := false
	o := ImportOptions{Index: true, Progress: func(Progress) { copied = true }}
	_, err := Import(t.Context(), startCell(t), "ds@v1", o, Path(tree{"dataset_infos.json": "{}", "data/0.arrow": "ARROW1"}.dir(t)))
	wantError(t, err, client.ErrInvalidArgument, `no samples to index: "data/0.arrow"`)
	if copied {
		t.Error("the import began to copy")
	}
}

func TestOnePassFindsEveryBadArchive(t *testing.T) {
	cell := startCell(t)
	a, b, c := tree{"a": random(1, 9000)}.tar(t), tree{"b": "good"}.tar(t), gzipped(tree{"c": random(2, 9000)}.tar(t))
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{}, stream(a[:5000]), stream(b), stream(c[:5000]))
	wantNamed(t, err, []string{"a", "c"})
	mustImport(t, cell, "ds@v1", stream(a), stream(b), stream(append(c, make([]byte, 700)...)))
	check(t, cell, "ds@v1", tree{"a": random(1, 9000), "b": "good", "c": random(2, 9000)})
}

func TestAVersionInheritsItsOptions(t *testing.T) {
	cell := startCell(t)
	zipped := func(s string) string { return string(gzipped([]byte(s))) }
	importWith(t, cell, "ds@v1", ImportOptions{Lines: []string{"part-*"}, Decompress: true}, stream(tree{"part-0.gz": zipped("old"), "x.txt": "x"}.tar(t)))
	importWith(t, cell, "ds@v2", ImportOptions{Base: "ds@v1", Exclude: []string{"part-*"}})
	importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v2"}, stream(tree{"part-1": "one", "x.txt.gz": zipped("new")}.tar(t)))
	d, _ := open(t, cell, "ds@v3")
	wantSamples(t, d, "one new")

	importWith(t, cell, "ds@v4", ImportOptions{Base: "ds@v3", KeepCompressed: true}, stream(tree{"m.gz": zipped("m")}.tar(t)))
	check(t, cell, "ds@v4", tree{"part-1": "one", "x.txt": "new", "m.gz": zipped("m")})
	_, err := Import(t.Context(), cell, "ds@v5", ImportOptions{Base: "ds@v4"}, stream(tree{"x.txt.gz": zipped("newer")}.tar(t)))
	wantError(t, err, client.ErrInvalidArgument, `would not replace "x.txt"`)
	_, err = Import(t.Context(), cell, "ds@v5", ImportOptions{Base: "ds@v4", Lines: []string{strings.Repeat("*", 4000)}})
	wantError(t, err, client.ErrTooLarge, "patterns of --lines")
}

func TestAReleasedIndexIsCheckedOnlyOnRequest(t *testing.T) {
	cell, ctx := startCell(t), t.Context()
	_, image := loadImage(t, frozenSamples)
	_, err := cell.CreateVolume(ctx, "ds", client.VolumeOptions{Size: image.Size()})
	must(t, err)
	vol, err := cell.Open(ctx, "ds", client.OpenOptions{Write: true})
	must(t, err)
	_, err = vol.WriteAt(image.data, 0)
	must(t, err)
	must(t, vol.Close())
	_, err = cell.CreateTags(ctx, "ds@v1")
	must(t, err)

	importWith(t, cell, "ds@v2", ImportOptions{Base: "ds@v1"})
	d, _ := open(t, cell, "ds@v2")
	wantSamples(t, d, "a b c d m", "train", "mixed")
	importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v2", Index: true})
	d, _ = open(t, cell, "ds@v3")
	_, err = d.Samples(ctx, "train")
	wantError(t, err, client.ErrInvalidArgument, "as a JSON value does")
	if r := importWith(t, cell, "ds@v4", ImportOptions{Base: "ds@v3", Index: true}); r.ScannedFiles != 0 {
		t.Errorf("%d files were scanned a second time", r.ScannedFiles)
	}
}

func TestOneImportReplacesADirectory(t *testing.T) {
	cell := startCell(t)
	mustImport(t, cell, "ds@v1", stream(tree{"web/old": "1", "keep": "2", "x.tmp": "", ".git/a": ""}.tar(t)))
	source := Path(tree{"web/new": "3", "VERSION": "2", "y.tmp": "", ".git/b": ""}.dir(t))
	for _, pattern := range []string{"web", "web/", "web/*"} {
		_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{Base: "ds@v1", Exclude: []string{pattern}}, source)
		wantError(t, err, client.ErrInvalidArgument, "would replace them")
	}
	_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{Base: "ds@v1", Remove: []string{"wbe"}}, source)
	wantError(t, err, client.ErrInvalidArgument, "matched nothing")
	importWith(t, cell, "ds@v2", ImportOptions{Base: "ds@v1", Remove: []string{"web/"}, Exclude: []string{"*.tmp", ".git"}}, source)
	check(t, cell, "ds@v2", tree{"web/new": "3", "keep": "2", "VERSION": "2"})
	importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v2", Remove: []string{"web/"}, Exclude: []string{"web/", "*.tmp", ".git"}}, source)
	check(t, cell, "ds@v3", tree{"keep": "2", "VERSION": "2"})
}

func TestASourceForADirectoryOfTheBaseNeedsItsPrefix(t *testing.T) {
	cell, corrected := startCell(t), tree{"train/0": "new"}.dir(t)
	importWith(t, cell, "ds@v1", ImportOptions{}, Path(tree{"train/0": "old"}.dir(t)))
	for _, source := range []string{"/train/0", "/train", "/train/"} {
		_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{Base: "ds@v1"}, Path(corrected+source))
		wantError(t, err, client.ErrInvalidArgument, `not into the base's directory "train"`)
	}
	importWith(t, cell, "ds@v2", ImportOptions{Base: "ds@v1", Prefix: "train"}, Path(corrected+"/train"))
	importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v1"}, Path(corrected))
	check(t, cell, "ds@v2", tree{"train/0": "new"})
	check(t, cell, "ds@v3", tree{"train/0": "new"})
}

func TestAPatternForAPathOutsideTheDatasetIsRefused(t *testing.T) {
	cell, dir := startCell(t), tree{"src/test/answers": "1", "src/train": "2"}.dir(t)+"/src"
	for _, o := range []ImportOptions{{Exclude: []string{dir + "/test"}}, {Exclude: []string{"src/test/"}}, {Exclude: []string{"/test"}, Prefix: "p"}} {
		_, err := Import(t.Context(), cell, "ds@v1", o, Path(dir))
		wantError(t, err, client.ErrInvalidArgument, `does not match "test"`)
	}
	importWith(t, cell, "ds@v1", ImportOptions{Exclude: []string{"/src", "/answers", "*.tmp"}}, Path(dir))
}

func TestLinksMustStayInTheDataset(t *testing.T) {
	cell, files := startCell(t), tree{"d/a": "1"}
	for name, c := range map[string]struct {
		prefix string
		links  []tar.Header
	}{
		"absolute":        {"", []tar.Header{symlink("out", "/etc/passwd")}},
		"relative":        {"", []tar.Header{symlink("out", "../../blobs/1")}},
		"through a link":  {"", []tar.Header{symlink("d/up", ".."), symlink("out", "d/up/../secret")}},
		"below a prefix":  {"x/y", []tar.Header{symlink("out", "../../blobs/1")}},
		"through nothing": {"", []tar.Header{symlink("out", "none/../../x")}},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{Prefix: c.prefix}, stream(files.tar(t, c.links...)))
			wantError(t, err, client.ErrInvalidArgument, `out" is a symbolic link`)
		})
	}
	inside := files.tar(t, symlink("d/b", "../d/a"), symlink("d/gone", "../none"), symlink("other", "../two/d/a"))
	mustImport(t, cell, "ds@v1", stream(inside).Under("one"), stream(files.tar(t)).Under("two"))

	importWith(t, cell, "ds@v2", ImportOptions{KeepLinks: true, Index: true}, stream(tree{"a.txt": "1"}.tar(t, symlink("more", "/mnt/more"))))
	importWith(t, cell, "ds@v3", ImportOptions{Base: "ds@v2"})
	d, _ := open(t, cell, "ds@v3")
	_, err := d.Samples(t.Context())
	wantError(t, err, client.ErrNotFound, "/mnt/more")
}

func TestDereferencingRepeatsNoSamples(t *testing.T) {
	cell, outside := startCell(t), tree{"blob": "b", "more/v1/c.txt": "c"}.dir(t)
	dir := tree{"2026/a.txt": "a", "old/d.txt": "d"}.dir(t)
	for link, target := range map[string]string{dir + "/latest": "2026/", dir + "/2026/same.txt": "../2026/a.txt", dir + "/2026/b.txt": outside + "/blob",
		dir + "/more": outside + "/more", outside + "/more/v2": "v1", dir + "/previous": "old"} {
		must(t, os.Symlink(target, link))
	}
	o := ImportOptions{Index: true, Dereference: true, Exclude: []string{"/old"}}
	importWith(t, cell, "ds@fs", o, PathIn("files", os.DirFS(dir), "."))
	must(t, os.Symlink(dir+"/2026", dir+"/absolute"))
	importWith(t, cell, "ds@path", o, Path(dir))
	for _, name := range []string{"ds@fs", "ds@path"} {
		d, _ := open(t, cell, name)
		wantSamples(t, d, "a b c d")
		wantSamples(t, d, "a b", "latest")
	}
}

func TestAPrivateDirectoryStaysPrivate(t *testing.T) {
	cell := startCell(t)
	private, public := tree{"secret": "1"}.dir(t), tree{"open": "2"}.dir(t)
	must(t, os.Chmod(private, 0o700))
	must(t, os.Chmod(public, 0o755))
	wantMode := func(name, dir string, want fs.FileMode, o ImportOptions, inputs ...Input) *client.Volume {
		t.Helper()
		importWith(t, cell, name, o, inputs...)
		d, vol := open(t, cell, name)
		must(t, d.Verify(t.Context(), nil))
		if e, err := d.Lookup(t.Context(), dir); err != nil || e.Mode.Perm() != want {
			t.Errorf("%s: %q has mode %v, want %v: %v", name, dir, e.Mode, want, err)
		}
		return vol
	}
	vol := wantMode("ds@v1", "", 0o700, ImportOptions{}, Path(private))
	wantMode("copy@v1", "", 0o700, ImportOptions{}, Tar("export", export(vol)))
	wantMode("ds@v2", "", 0o700, ImportOptions{Base: "ds@v1"}, Path(public))
	wantMode("ds@v3", "", 0o700, ImportOptions{}, PathIn("private", os.DirFS(private), "."), Path(public))
	wantMode("ds@v4", "a/b", 0o700, ImportOptions{Prefix: "a"}, Path(private).Under("b"))
	wantMode("ds@v5", "a/b", 0o700, ImportOptions{Base: "ds@v4", Prefix: "a/b"}, Path(public))
	wantMode("ds@v6", "", 0o755, ImportOptions{}, Path(public))
}
