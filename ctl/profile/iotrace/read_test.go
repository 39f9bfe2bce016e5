package iotrace

import (
	"archive/tar"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
	"unicode/utf16"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"strake/client/stats"
	"strake/internal/errs"
)

const us = time.Microsecond

const version3 = `fio version 3 iolog
10 /data/a file add
12 b add
20 /data/a file open
100 /data/a file read 0 4096
150 b write 8192 131072
170 b sync 8192 0
200 b trim 0 1048576
300 /data/a file read 4096 4096
`

var version3Records = []Record{
	{0, NoLatency, 0, 4096, 0, OpRead}, {50 * us, NoLatency, 8192, 131072, 1, OpWrite}, {70 * us, NoLatency, 0, 0, 1, OpFlush},
	{100 * us, NoLatency, 0, 1 << 20, 1, OpDiscard}, {200 * us, NoLatency, 4096, 4096, 0, OpRead},
}

func readAll(text string) (records []Record, info Info, err error) {
	info, err = Read(strings.NewReader(text), "", func(r Record) error {
		records = append(records, r)
		return nil
	})
	return records, info, err
}

func wantRecords(t *testing.T, name, text string, want []Record) Info {
	t.Helper()
	got, info, err := readAll(text)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%s: %v\n got %v\nwant %v", name, err, got, want)
	}
	return info
}

func gzipped(text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	io.WriteString(w, text)
	w.Close()
	return b.String()
}

func zstded(text string) string {
	w, _ := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	return string(w.EncodeAll([]byte(text), nil))
}

func tarred(text string) string {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	w.WriteHeader(&tar.Header{Name: "log", Size: int64(len(text))})
	io.WriteString(w, text)
	w.Close()
	return b.String()
}

func emptyTrace() string {
	var b bytes.Buffer
	stats.NewTrace(&b).Close()
	return b.String()
}

func asUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

func testdata(t testing.TB, name string) string {
	t.Helper()
	b, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func TestALogReadsTheSameHoweverItWasSaved(t *testing.T) {
	ends := func(end string) string { return strings.ReplaceAll(version3, "\n", end) }
	for name, text := range map[string]string{
		"plain": version3, "CRLF": ends("\r\n"), "CR": ends("\r"), "CR CR LF": ends("\r\r\n"), "blank lines": "\n \n" + ends("\n\n"),
		"spaces": ends(" \t\n  "), "comments": "# from node 7\n" + ends("\n#\n"), "no last line end": strings.TrimSpace(version3),
		"BOM": "\ufeff" + version3, "UTF-16": asUTF16("\ufeff"+ends("\r\n"), binary.LittleEndian), "UTF-16 BE, no BOM": asUTF16(version3, binary.BigEndian),
		"gzip": gzipped(version3), "two gzip members": gzipped(version3[:99]) + gzipped(version3[99:]), "zstd": zstded(version3),
		"bzip2": testdata(t, "version3.bz2"), "gzip of UTF-16": gzipped(asUTF16("\ufeff"+version3, binary.LittleEndian)),
	} {
		info := wantRecords(t, name, text, version3Records)
		if info.Format != "fio-v3" || !slices.Equal(info.Files, []string{"/data/a file", "b"}) || info.CutShort || len(info.Warnings) > 0 {
			t.Errorf("%s: %+v", name, info)
		}
	}
}

func TestVersion2TakesItsTimesFromWaits(t *testing.T) {
	const log = "fio version 2 iolog\n#f add\n#f open\n#f read 0 512\n#f wait 300 0\n#f write 512 512\n#f wait 200 0\n#f datasync 0 0\n#f close\n"
	wantRecords(t, "version 2", log, []Record{{0, NoLatency, 0, 512, 0, OpRead}, {300 * us, NoLatency, 512, 512, 0, OpWrite}, {500 * us, NoLatency, 0, 0, 0, OpFlush}})
}

func TestAnAppendedLogFollowsTheFirst(t *testing.T) {
	got, info, err := readAll(version3 + version3)
	if err != nil || len(got) != 10 || got[5].Start != 300*us || len(info.Warnings) != 1 {
		t.Errorf("%v, %+v, %v", got, info, err)
	}
}

// strakeTrace records a slow read, a write that completes before it, a failed write and a flush.
func strakeTrace(t *testing.T) string {
	var b bytes.Buffer
	synctest.Test(t, func(t *testing.T) {
		r := stats.Recorder{Trace: stats.NewTrace(&b), ID: 7}
		time.Sleep(time.Second)
		first := time.Now()
		time.Sleep(100 * us)
		r.EndTrace(0, stats.Write, 4096, 512, first.Add(40*us), nil)
		r.EndTrace(0, stats.Write, 0, 512, first, errs.NoSpace)
		r.EndTrace(0, stats.Read, 0, 4096, first, nil)
		r.EndTrace(0, stats.Flush, 0, 0, first.Add(90*us), nil)
		if err := r.Trace.Close(); err != nil {
			t.Error(err)
		}
	})
	return b.String()
}

func TestAStrakeTraceIsSortedByStart(t *testing.T) {
	want := []Record{{0, 100 * us, 0, 4096, 0, OpRead}, {40 * us, 60 * us, 4096, 512, 0, OpWrite}, {90 * us, 10 * us, 0, 0, 0, OpFlush}}
	trace := strakeTrace(t)
	if info := wantRecords(t, "strake", zstded(trace), want); info.Failed != 1 || info.Files[0] != "volume-7" {
		t.Errorf("%+v", info)
	}
	if info := wantRecords(t, "cut", trace[:len(trace)-1], want[:2]); !info.CutShort {
		t.Errorf("%+v", info)
	}
	damaged := []byte(trace)
	damaged[70] ^= 1
	if _, _, err := readAll(string(damaged)); errs.KindOf(err) != errs.Corrupt || !strings.Contains(err.Error(), "record 2") {
		t.Errorf("a flipped bit: %v", err)
	}
}

// A cut must never turn "131072" into a request of 13 bytes.
func TestEveryCutGivesAPrefixOfTheRequests(t *testing.T) {
	for name, text := range map[string]string{"plain": version3, "gzip": gzipped(version3), "zstd": zstded(version3)} {
		for n := range len(text) {
			got, info, err := readAll(text[:n])
			if err != nil && len(got) > 0 || !slices.Equal(got, version3Records[:len(got)]) {
				t.Fatalf("%s cut at %d: %v, %v", name, n, got, err)
			}
			if err == nil && name != "plain" && !info.CutShort {
				t.Errorf("%s cut at %d: the cut is not reported", name, n)
			}
		}
	}
}

func TestALongCompressedLogIsReadUpToItsCut(t *testing.T) {
	log := bytes.NewBufferString("fio version 3 iolog\n")
	for i := range 30_000 {
		fmt.Fprintf(log, "%d f read %d 4096\n", i, i*4096)
	}
	for name, text := range map[string]string{"gzip": gzipped(log.String()), "zstd": zstded(log.String())} {
		got, info, err := readAll(text[:len(text)*2/3])
		if n := len(got); err != nil || !info.CutShort || n < 10_000 || got[n-1] != (Record{time.Duration(n-1) * us, NoLatency, int64(n-1) * 4096, 4096, 0, OpRead}) {
			t.Errorf("%s: %d requests, %+v, %v", name, n, info, err)
		}
	}
}

func TestUnreadableInputIsRefusedWithItsCause(t *testing.T) {
	const v3, event = "fio version 3 iolog\n", "8,0 0 1 0.000000000 1 Q R 0 + 8 [a]\n"
	damaged := []byte(gzipped(version3))
	damaged[len(damaged)-6] ^= 1
	for text, want := range map[string]string{
		"":                                       "no requests",
		v3 + "1 f add\n":                         "no requests",
		"\nhello\n":                              `line 2: not a known trace format: "hello"`,
		"fio version 4 iolog\n":                  "line 1: not a known",
		v3 + "\r\n1 f raed 0 512\r\n":            `line 3: unknown action "raed"`,
		v3 + "f read 0 512\n":                    "line 2: expected a time",
		v3 + "1 f read -1 512\n":                 "line 2: expected FILE ACTION",
		v3 + "1 f read 0\n1 f close\n":           "line 2: expected FILE ACTION",
		v3 + "1 f wait 5 0\n":                    "line 2: a version 3 log has no wait",
		v3 + "1 f read 0 4294967296\n":           "line 2: a request of 4294967296 bytes",
		v3 + "1 f read 99999999999999999999 1\n": "line 2: the request ends beyond",
		v3 + "99999999999999999999 f read 0 1\n": "line 2: expected a time",
		v3 + strings.Repeat("x", maxLine):        "line 2 is longer",
		v3 + "1 f \x1b[2J 0 1\n":                 `"\x1b[2J"`,
		event + "oops\n":                         "line 2: expected DEVICE",
		event + "8,0 0 2 0.1 1 Z R 0 + 8 [a]\n":  `line 2: unknown action "Z"`,
		event + "8,0 0 2 0.1 1 Q R x + 8 [a]\n":  "line 2: expected SECTOR",
		event + "8,0 0 2 0.1 1 Q R 0 + 8\n":      "line 2: expected [PROCESS]",
		"\x07tae\x00\x00\x00\x00":                "blktrace's binary",
		"\xfd7zXZ\x00":                           "xz",
		gzipped(tarred(version3)):                "tar archive",
		gzipped(zstded(version3)):                "compressed twice",
		"\x04\x22\x4d\x18\x64":                   "lz4",
		"7z\xbc\xaf\x27\x1c":                     "7z archive",
		emptyTrace():                             "recorded no requests",
		string(damaged):                          "decompress",
	} {
		if _, _, err := readAll(text); err == nil || !strings.Contains(err.Error(), want) || errs.KindOf(err) == errs.Internal {
			t.Errorf("%.60q: got %v, want %q", text, err, want)
		}
	}
}

func TestAFailedReadIsNotACut(t *testing.T) {
	for _, text := range []string{version3[:140], strakeTrace(t)[:100]} {
		r := io.MultiReader(strings.NewReader(text), iotest.ErrReader(errs.Unavailable))
		if _, err := Read(r, "", func(Record) error { return nil }); err == nil {
			t.Errorf("%.20q: no error", text)
		}
	}
}

func TestOnlySelectsAFile(t *testing.T) {
	n := 0
	count := func(Record) error { n++; return nil }
	if _, err := Read(strings.NewReader(version3), "b", count); err != nil || n != 3 {
		t.Errorf("%d requests, %v", n, err)
	}
	if _, err := Read(strings.NewReader(version3), "c", count); errs.KindOf(err) != errs.NotFound {
		t.Errorf("an unknown file: %v", err)
	}
}

func TestARequestBeyondTheWindowStartsLate(t *testing.T) {
	var last time.Duration
	o := reorder{visit: func(r Record) error {
		if r.Start < last {
			t.Fatalf("%v after %v", r.Start, last)
		}
		last = r.Start
		return nil
	}}
	for i := range 2 * reorderWindow {
		o.add(Record{Start: time.Duration(i ^ 1)})
	}
	o.add(Record{Start: 5})
	if o.flush(); o.late != 1 || o.count != 2*reorderWindow+1 {
		t.Errorf("%d of %d are late", o.late, o.count)
	}
}

func FuzzRead(f *testing.F) {
	for _, seed := range []string{version3, gzipped(version3), zstded(version3), blockEvents, "fio version 2 iolog\nf wait 1 0\nf read 0 1\n"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		records, info, _ := readAll(text)
		var last time.Duration
		for _, r := range records {
			if r.Start < last || r.Latency < NoLatency || r.Offset < 0 || (r.Length > 0) == (r.Op == OpFlush) || int(r.File) >= len(info.Files) {
				t.Fatalf("%+v", r)
			}
			last = r.Start
		}
	})
}
