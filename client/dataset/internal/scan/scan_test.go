package scan

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func scanInPieces(kind Kind, data []byte, pieceSize int) (found []Sample, _ error) {
	s := New(kind, func(sample Sample) { found = append(found, sample) })
	for piece := range slices.Chunk(data, pieceSize) {
		s.Feed(piece)
	}
	err := s.Close()
	return found, err
}

// describe returns a file's samples as text, and checks that they do not depend on how it is fed.
func describe(t *testing.T, kind Kind, data []byte) string {
	found, err := scanInPieces(kind, data, len(data)+1)
	for _, size := range []int{1, 2, 7, 512} {
		if other, otherErr := scanInPieces(kind, data, size); !reflect.DeepEqual(other, found) || fmt.Sprint(otherErr) != fmt.Sprint(err) {
			t.Fatalf("pieces of %d bytes give %v, %v; the whole file gives %v, %v", size, other, otherErr, found, err)
		}
	}
	if _, broken := errors.AsType[*BrokenError](err); broken {
		return "error: broken: " + err.Error()
	} else if err != nil {
		return "error: " + err.Error()
	}
	var samples []string
	for _, s := range found {
		var content []byte
		for _, e := range append([]Extent{s.Extent}, s.Links...) {
			content = append(content, data[e.Offset:][:e.Length]...)
		}
		text := string(content)
		if kind == Tar {
			key, fields, ok := s.Fields(content)
			if !ok {
				t.Fatalf("the sample %v cannot be parsed", s)
			}
			text = key
			for _, f := range fields {
				text += fmt.Sprintf(" %s=%s", f.Name, content[f.Offset:][:f.Length])
			}
		}
		samples = append(samples, text)
	}
	return strings.Join(samples, "|")
}

// shard packs members that are written NAME=DATA, NAME>SYMLINK, NAME+HARDLINK or DIRECTORY/.
func shard(members ...string) string {
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	for _, m := range members {
		name, data, _ := strings.Cut(m, "=")
		h := tar.Header{Name: name, Size: int64(len(data))}
		for separator, kind := range map[string]byte{">": tar.TypeSymlink, "+": tar.TypeLink} {
			if name, target, found := strings.Cut(m, separator); found {
				h = tar.Header{Name: name, Linkname: target, Typeflag: kind}
			}
		}
		w.WriteHeader(&h)
		w.Write([]byte(data))
	}
	w.Close()
	return buf.String()
}

var cases = []struct {
	kind       Kind
	data, want string
}{
	{Text, "", ""},
	{Text, "a\nbc\n", "a|bc"},
	{Text, "a\r\nbc", "a|bc"},
	{Text, "\n \t\r\n a \r\r\n\n\nb\r\n\x1a", " a |b"},
	{Text, "\ufeffa\n\ufeff\n\ufeffb\n\ufefb\n\xef", "a|b|\ufefb|\xef"},
	{Text, "a\rb\nc\u2028d\re", "a\rb|c\u2028d\re"},
	{Text, "BZh is text\r", "BZh is text"},
	{Text, "a\rb\r", "error: its lines end in a carriage return"},
	{Text, "a\x00\n\x00", "error: it has zero bytes"},
	{JSON, "\xff\xfe{\x00}\x00\n\x00", "error: it is encoded in UTF-16"},
	{JSON, "\ufeff{}\r\n\r\n {\"a\":1} ", "{}| {\"a\":1} "},
	{JSON, "{\n}\n", "error: " + ErrDocument.Error()},
	{JSON, "{}\n{\"a", "error: broken: it starts as JSON Lines, but line 2, at byte 3"},
	{JSONLines, "\n{\r\n \"a\": 1\r\n}\r\n", "error: its first JSON value spans several lines"},
	{JSONLines, "[{\"a\": 1},\n {\"a\": 2}]", "error: its first JSON value spans several lines"},
	{JSONLines, "[1]\n\"{\"\n-1e3\n7\ntrue\nnull\nNaN\n {} \r\n\x1a", "[1]|\"{\"|-1e3|7|true|null|NaN| {} "},
	{JSONLines, "{}\n{\"a\": 1", "error: broken: line 2, at byte 3, does not begin and end"},
	{JSONLines, "{\"a\": 1,", "error: broken: line 1"},
	{JSONLines, "\"a\"\n\"", "error: broken: line 2"},
	{JSONLines, "{}\n1}\n{}\n", "error: broken: line 2"},
	{JSONLines, "<!DOCTYPE html>\n<html>\n", "error: broken: line 1"},
	{JSONLines, "404: Not Found", "error: broken: line 1"},
	{JSONLines, "{}\n\x00\x00\x00", "error: broken: line 2 starts or ends with zero bytes"},
	{JSONLines, "{} \x00\x00", "error: broken: line 1 starts or ends with zero bytes"},
	{JSON, strings.Repeat("{}\n", 200) + "\x00\x00{}\n", "error: broken: line 201 starts or ends with zero bytes"},
	{Text, "a\nb\x00\x00", "error: broken: line 2 starts or ends with zero bytes"},
	{Text, strings.Repeat("\x00", 600) + "\na\n", "error: broken: it starts with zeros"},
	{JSONLines, "{}\r{}\n", "error: its lines end in a carriage return"},
	{Text, "a\rb\r\n", "error: its lines end in a carriage return"},
	{JSONLines, "[{}, {}]\n", "error: it is one JSON array"},
	{Text, "<html>\n404\n", "<html>|404"},
	{Text, "{\n}", "{|}"},
	{JSONLines, "\x1f\x8b\x08", "error: it is compressed"},
	{Tar, "version https://git-lfs.github.com/spec/v1\n", "error: broken: it is a Git LFS pointer"},
	{Tar, shard(), ""},
	{Tar, shard("__meta__/a.x=1", "./__m__/d/b.x=2", "__c.x__=3", "d/__e__/f.x=4", "__g__.x=5"), "d/__e__/f x=4|__g__ x=5"},
	{Tar, shard("README=1"), "error: " + ErrNoSamples.Error()},
	{Tar, strings.Repeat("\x00", 2*EmptyTarBytes), "error: broken: it holds no files"},
	{Tar, shard("d.x/", "./d.x/a.JPG=1", "d.x/._a.cls=2", "d.x/a.seg.png=", "README=3", "b.jpg=4"), "d.x/a jpg=1 seg.png=|b jpg=4"},
	{Tar, shard("a.é=1", "é.x=2"), "a é=1|é x=2"},
	{Tar, shard("blob=0", "d/a.x=1", "d/b.x+./d/a.x", "d/b.y=2", "d/b.z>../blob"), "d/a x=1|d/b x=1 y=2 z=0"},
	{Tar, shard("a.x=1") + strings.Repeat("\x00", 1536) + shard("a.x=2"), "a x=1|a x=2"},
	{Tar, shard("a.x=1", "b.x=2", "a.y=3"), `error: its member "a.y" occurs twice, or apart`},
	{Tar, shard("a.x=1", "a.X=2"), `error: its member "a.X" occurs twice`},
	{Tar, shard("a.x>/etc/passwd"), `error: its member "a.x" is a link`},
	{Tar, shard("a.x=1")[:1024], "error: broken: it is truncated"},
	{Tar, shard("a.x=12")[:513], "error: broken: it is truncated"},
	{Tar, shard("a.x=1") + strings.Repeat("x", 512), "error: broken: it has no valid tar header at byte 2048"},
	{Tar, "", "error: broken: it is empty"},
	{JSONLines, padded(strings.Repeat("{}\n", 200)+"{", 2000) + "}\n", "error: broken: it has a run of zeros at byte 601"},
	{Text, padded(strings.Repeat("a", 600), 2000) + "\nb", "error: broken: it has a run of zeros at byte 600"},
	{Text, strings.Repeat("\n", 600) + "a\x00\x00b", "a\x00\x00b"},
	{Tar, padded(shard("a.x=12")[:513], 15360), "error: broken: it has only zeros from byte 513 on"},
	{Tar, padded(shard("a.x=1"), 3*EmptyTarBytes), "error: broken: it has only zeros from byte 513 on"},
	{Tar, padded(shard("a.x=1\x00"), 1<<16), "a x=1\x00"},
	{Tar, padded(shard("a.x=1", "a.y="), 15360), "a x=1 y="},
}

// padded fills data to a size with zeros.
func padded(data string, size int) string { return data + strings.Repeat("\x00", size-len(data)) }

func TestFilesAsPeopleSaveThem(t *testing.T) {
	for _, c := range cases {
		got := describe(t, c.kind, []byte(c.data))
		if got != c.want && !(strings.HasPrefix(c.want, "error: ") && strings.HasPrefix(got, c.want)) {
			t.Errorf("%.40q: got %q, want %q", c.data, got, c.want)
		}
	}
}

func FuzzScan(f *testing.F) {
	for _, c := range cases {
		f.Add([]byte(c.data))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		for _, kind := range []Kind{Tar, Text, JSON, JSONLines} {
			describe(t, kind, data)
		}
		_, fields, ok := Sample{Extent: Extent{Length: int64(len(data))}}.Fields(data)
		for _, field := range fields {
			if ok && field.Offset+field.Length > int64(len(data)) {
				t.Errorf("the field %v lies outside the %d bytes", field, len(data))
			}
		}
	})
}
