package dataset

import (
	"archive/tar"
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"strake/client"
	"strake/client/dataset/internal/index"
)

func importWith(t *testing.T, cell *client.Cell, name string, o ImportOptions, inputs ...Input) ImportResult {
	t.Helper()
	r, err := Import(t.Context(), cell, name, o, inputs...)
	must(t, err)
	return r
}

// wantSamples checks the selected samples against the words of want.
func wantSamples(t *testing.T, d *Dataset, want string, patterns ...string) {
	t.Helper()
	s, err := d.Samples(t.Context(), patterns...)
	must(t, err)
	numbers, got := make([]int64, s.Len()), make([]string, s.Len())
	for i := range numbers {
		numbers[i] = s.Len() - 1 - int64(i)
	}
	samples, err := s.Read(t.Context(), numbers)
	must(t, err)
	for i, sample := range samples {
		got[numbers[i]] = string(sample.Line) + sample.Key
		for _, field := range slices.Sorted(maps.Keys(sample.Fields)) {
			got[numbers[i]] += fmt.Sprintf(",%s=%s", field, sample.Fields[field])
		}
	}
	if !slices.Equal(got, strings.Fields(want)) {
		t.Errorf("%s %q: got %.200q, want %.200q", d.name, patterns, strings.Join(got, " "), want)
	}
}

func numberedLines(count, width int) string {
	var lines strings.Builder
	for n := range count {
		fmt.Fprintf(&lines, "%0*d\n", width+n%7, n)
	}
	return lines.String()
}

func symlink(name, target string) tar.Header {
	return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target, Mode: 0o777, ModTime: testTime}
}

// frozenSamples is what release 0.6.0 made of the files in TestSampleIndexIsFrozen.
const frozenSamples = "testdata/samples-v1.gz"

func TestSampleIndexIsFrozen(t *testing.T) {
	cell := startCell(t)
	shard := tree{"a.cls": "1", "a.jpg": "A", "b.cls": "2"}.tar(t, symlink("b.jpg", "a.jpg"))
	files := tree{"README": "read me", "long.txt": numberedLines(5000, 1), "c4/0.json": "{0}\n{1}\n", "c4/info.json": "{\n}",
		"train/0.jsonl": "\ufeffa\r\n\r\nb", "train/1.jsonl": "", "train/2.jsonl": "c\n", "train/.hidden.jsonl": "h", "train/deep/3.jsonl": "d",
		"mixed/README.txt": "r", "mixed/[{a,b}].jsonl": "m", "shards/0.tar": string(shard), "bad/0.tar": string(shard[:3072]), "bad/1.jsonl.gz": "x"}
	o := ImportOptions{Lines: []string{"train/"}, KeepBroken: true, KeepLinks: true}
	importWith(t, cell, "ds@v1", o, stream(files.tar(t, symlink("val/0.jsonl", "../train/2.jsonl"),
		symlink("val/more", "../train/deep"), symlink("val/loop", "."), symlink("bad/out.txt", "/etc/passwd"), symlink("bad/blob.txt", "../README"))))
	_, vol := open(t, cell, "ds@v1")
	made, err := io.ReadAll(export(vol))
	must(t, err)
	path := fmt.Sprintf("testdata/samples-v%d-checked.gz", SampleIndexVersion)
	if _, err := os.Stat(path); *rewrite && err != nil {
		must(t, os.WriteFile(path, gzipped(made), 0o644))
	}
	d, frozen := loadImage(t, path)
	checkIndex(t, d, files)
	released, _ := loadImage(t, frozenSamples)
	checkIndex(t, released, files)
	if !bytes.Equal(made, frozen.data) {
		t.Error("an import no longer writes the frozen index of samples; raise its version")
	}
	check(t, cell, "ds@v1", files)
	importWith(t, cell, "exported@v1", ImportOptions{KeepLinks: true}, stream(made))
	check(t, cell, "exported@v1", files)
}

func TestPatternsSelectSamples(t *testing.T) {
	d, image := loadImage(t, frozenSamples)
	for patterns, want := range map[string]string{
		"long.txt": numberedLines(5000, 1), "train": "a b c d", "/train//*.jsonl": "a b c", "train/{0..2}.jsonl": "a b c",
		"train/deep c4/0* train/0.jsonl": "d {0} {1} a b", "train/.hidden.jsonl": "h", "mixed/[{a,b}].jsonl": "m",
		"val": "c d", "val/more/*": "d", "**/*.jsonl": "m a b c d", "{val,train/deep}": "c d", "val train/deep": "c d d", "shards": "a,cls=1,jpg=A b,cls=2,jpg=A",
	} {
		wantSamples(t, d, want, strings.Fields(patterns)...)
	}
	for patterns, want := range map[string]string{
		"mixed": "different kinds", "train shards": "different kinds", "bad/*.tar": "truncated", "bad/*.gz": "--decompress",
		"train README": "selects no samples", "c4": `"c4/info.json" is not indexed`, "train/[": "malformed", "bad/blob.txt": "not indexed",
	} {
		_, err := d.Samples(t.Context(), strings.Fields(patterns)...)
		wantError(t, err, client.ErrInvalidArgument, want)
	}
	for pattern, want := range map[string]string{"train/{0..3}.jsonl": "3.jsonl", "none/*": "no file", "README/*": "no file", "bad/o*": "outside"} {
		_, err := d.Samples(t.Context(), pattern)
		wantError(t, err, client.ErrNotFound, want)
	}

	s, err := d.Samples(t.Context(), "train")
	must(t, err)
	image.reads = 0
	if _, err := s.Read(t.Context(), []int64{3, 0, 2}); err != nil || image.reads != 1 {
		t.Errorf("a batch took %d reads: %v", image.reads, err)
	}
	for _, n := range []int64{-1, 4} {
		_, err := s.Read(t.Context(), []int64{n})
		wantError(t, err, client.ErrOutOfRange, "4 samples")
	}
}

func TestAnUnusableSampleIndexSparesTheFilesAndIsRebuilt(t *testing.T) {
	cell, ctx := startCell(t), t.Context()
	for name, kind := range map[string]client.Kind{"later": client.ErrVersion, "oversized": client.ErrCorrupt, "flipped": client.ErrCorrupt} {
		d, image := loadImage(t, frozenSamples)
		switch trailer := &d.trailer; name {
		case "later":
			trailer.Samples.Version++
		case "oversized":
			trailer.Samples.Pages = 1 << 40
		case "flipped":
			image.data[trailer.SamplesOffset()+trailer.Samples.Pages*index.SamplePageSize-1]++
		}
		copy(image.data[len(image.data)-index.TrailerSize:], d.trailer.Encode())
		_, err := cell.CreateVolume(ctx, name, client.VolumeOptions{Size: image.Size()})
		must(t, err)
		vol, err := cell.Open(ctx, name, client.OpenOptions{Write: true})
		must(t, err)
		_, err = vol.WriteAt(image.data, 0)
		must(t, err)
		must(t, vol.Close())
		_, err = cell.CreateTags(ctx, name+"@v1")
		must(t, err)

		d, _ = open(t, cell, name+"@v1")
		_, err = d.Samples(ctx, "train")
		wantError(t, err, kind, "index")
		if err := d.Verify(ctx, nil); (err != nil) != (kind == client.ErrCorrupt) {
			t.Errorf("%s: Verify returns %v", name, err)
		}
		importWith(t, cell, name+"@v2", ImportOptions{Base: name + "@v1", Lines: []string{"train/"}})
		d, _ = open(t, cell, name+"@v2")
		wantSamples(t, d, "a b c d", "train")
	}
}

func TestVersionsScanOnlyChangedFilesAndNeverKeepAStaleIndex(t *testing.T) {
	cell := startCell(t)
	files := tree{"a.txt": "one\ntwo\n", "b.txt": numberedLines(100, 90_000), "c.en": "three"}
	mustImport(t, cell, "ds@v1", Path(files.dir(t)))
	step := func(name string, o ImportOptions, scanned int64, inputs ...Input) {
		t.Helper()
		r := importWith(t, cell, name, o, inputs...)
		if r.ScannedFiles != scanned || strings.HasPrefix(name, "ds@") && r.WrittenBytes > 64<<10 {
			t.Errorf("%+v, want %d files scanned and none copied", r, scanned)
		}
		d, _ := open(t, cell, name)
		checkIndex(t, d, files)
		wantSamples(t, d, files["0.txt"]+files["a.txt"]+files["b.txt"]+files["c.en"])
	}
	step("ds@v2", ImportOptions{Base: "ds@v1", Lines: []string{"*.en"}}, 3)
	changed := tree{"0.txt": "zero\n", "a.txt": "o\nnetwo\n", "c.en": "th\nee"} // Sizes and times stay the same.
	maps.Copy(files, changed)
	step("ds@v3", ImportOptions{Base: "ds@v2"}, 3, Path(changed.dir(t)))
	step("copy@v1", ImportOptions{Base: "ds@v3"}, 0)

	mustImport(t, cell, "ds@v4", Path(files.dir(t)))
	d, _ := open(t, cell, "ds@v4")
	_, err := d.Samples(t.Context())
	wantError(t, err, client.ErrInvalidArgument, "no index of samples")
}

// Each version has a random base, and is preceded by an import that is canceled at a random point.
func TestIndexedVersionsMatchAModel(t *testing.T) {
	cell, rng := startCell(t), rand.New(rand.NewPCG(3, 4))
	versions := []tree{{"stable.txt": numberedLines(10, 900)}}
	importWith(t, cell, "ds@v0", ImportOptions{Index: true}, stream(versions[0].tar(t)))
	for len(versions) < 16 {
		name, from, removed := fmt.Sprintf("ds@v%d", len(versions)), rng.IntN(len(versions)), fmt.Sprintf("%d.txt", rng.IntN(5))
		source := tree{"extra.txt": "extra\n"}
		for range 3 {
			source[fmt.Sprintf("%d.txt", rng.IntN(5))] = strings.Repeat("x", rng.IntN(2)*9000) + []string{"a\nbc\n", "ab\nc\n"}[rng.IntN(2)]
		}
		o := ImportOptions{Base: fmt.Sprintf("ds@v%d", from), Exclude: []string{removed}}
		ctx, cancel := context.WithCancel(t.Context())
		canceled, reports := o, rng.IntN(12)
		canceled.Progress = func(Progress) {
			reports--
			if reports < 0 {
				cancel()
			}
		}
		r, err := Import(ctx, cell, name, canceled, stream(source.tar(t)))
		cancel()
		if err != nil {
			wantError(t, err, client.ErrCanceled, "")
			r = importWith(t, cell, name, o, stream(source.tar(t)))
		}
		files := maps.Clone(versions[from])
		maps.Copy(files, source)
		delete(files, removed)
		wantChanges(t, r, versions[from], files)
		versions = append(versions, files)
	}
	for n, files := range versions {
		d, _ := open(t, cell, fmt.Sprintf("ds@v%d", n))
		checkIndex(t, d, files)
		var lines string
		for _, name := range files.names() {
			lines += files[name]
		}
		wantSamples(t, d, lines)
	}
}

func TestDecompressStoresFilesUnpacked(t *testing.T) {
	cell := startCell(t)
	encoder, err := zstd.NewWriter(nil)
	must(t, err)
	shard := tree{"k.x": "1"}.tar(t)
	packed := tree{"s.tgz": string(gzipped(shard)), "z.txt.ZST": string(encoder.EncodeAll([]byte("z"), nil)), "._s.tgz": "macOS", "e.gz": string(gzipped(nil))}
	plain := tree{"s.tar": string(shard), "z.txt": "z", "._s.tgz": "macOS", "e": ""}
	for n := range parallelUnpacks + 2 {
		name := fmt.Sprintf("d.gz/%d.jsonl", n)
		packed[name+".gz"], plain[name] = string(gzipped([]byte("10\n")))+string(gzipped(fmt.Append(nil, n))), fmt.Sprint("10\n", n)
	}
	dir, o := packed.dir(t), ImportOptions{Index: true, Decompress: true}
	_, err = Import(t.Context(), cell, "ds@v1", ImportOptions{Index: true}, Path(dir))
	wantError(t, err, client.ErrInvalidArgument, "--decompress")
	importWith(t, cell, "ds@v1", o, Path(dir))
	check(t, cell, "ds@v1", plain)

	importWith(t, cell, "shard@v1", o, Path(dir+"/s.tgz"))
	d, _ := open(t, cell, "shard@v1")
	wantSamples(t, d, "k,x=1", "s.tar")

	importWith(t, cell, "members@v1", o, stream(packed.tar(t, symlink("soft.txt.zst", "z.txt.ZST"),
		tar.Header{Name: "hard.txt.zst", Typeflag: tar.TypeLink, Linkname: "z.txt.ZST"})))
	d, _ = open(t, cell, "members@v1")
	wantSamples(t, d, "z z 10 9", "*.txt", "d.gz/9.jsonl")

	mustImport(t, cell, "old@v1", Path(dir))
	plain["z.txt"] = "corrected"
	importWith(t, cell, "old@v2", ImportOptions{Base: "old@v1", Decompress: true}, Path(plain.dir(t)+"/z.txt"))
	check(t, cell, "old@v2", plain)

	// Both forms of a file are there, and one is left out.
	both := Path(tree{"s.tgz": packed["s.tgz"], "s.tar": "other"}.dir(t))
	_, err = Import(t.Context(), cell, "both@v1", o, both)
	wantError(t, err, client.ErrInvalidArgument, "occurs twice")
	importWith(t, cell, "both@v1", ImportOptions{Decompress: true, Exclude: []string{"*.tgz"}}, both)
	check(t, cell, "both@v1", tree{"s.tar": "other"})

	for data, kind := range map[string]client.Kind{packed["s.tgz"][:40]: client.ErrCorrupt, "<html>": client.ErrInvalidArgument} {
		packed["bad.jsonl.gz"] = data
		_, err = Import(t.Context(), cell, "bad@v1", o, Path(packed.dir(t)))
		wantError(t, err, kind, "bad.jsonl.gz")
	}
}

// FuzzSamples selects with any pattern, and reads a shard that no longer matches its index.
func FuzzSamples(f *testing.F) {
	f.Add("shards/{0..0}.t?r", uint(0), []byte("x"))
	f.Add("**/[!1].jsonl", uint(600), []byte{})
	d, image := loadImage(f, frozenSamples)
	file, err := d.Lookup(f.Context(), "shards/0.tar")
	must(f, err)
	shard := image.data[file.Offset:][:file.Size]
	f.Fuzz(func(t *testing.T, pattern string, at uint, patch []byte) {
		defer copy(shard, slices.Clone(shard))
		copy(shard[at%uint(len(shard)):], patch)
		s, err := d.Samples(t.Context(), pattern)
		if err == nil {
			_, err = s.Read(t.Context(), []int64{0, s.Len() - 1})
		}
		if err != nil && !slices.Contains([]client.Kind{client.ErrInvalidArgument, client.ErrNotFound, client.ErrCorrupt}, client.KindOf(err)) {
			t.Error(err)
		}
	})
}
