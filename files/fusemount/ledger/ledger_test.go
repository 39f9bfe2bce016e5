package ledger

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newLedger(t *testing.T) *Ledger {
	var files []*os.File
	for _, name := range []string{"first", "second"} {
		file, err := os.Create(filepath.Join(t.TempDir(), name))
		must(t, err)
		t.Cleanup(func() { file.Close() })
		files = append(files, file)
	}
	l, err := Open(files[0], files[1])
	must(t, err)
	return l
}

func reopen(t *testing.T, l *Ledger) *Ledger {
	next, err := Open(l.spare.File, l.log.File)
	must(t, err)
	return next
}

func TestTheNextProcessFindsTheLastValuesAndTheLogStaysShort(t *testing.T) {
	l, want, random := newLedger(t), map[string][]byte{}, rand.New(rand.NewPCG(1, 1))
	for i := range 5000 {
		key, value := fmt.Sprint(random.IntN(20)), bytes.Repeat([]byte{byte(i)}, 1000*random.IntN(4))
		kept := len(want[key]) * random.IntN(2)
		value = append(want[key][:kept:kept], value...)
		must(t, l.Extend(key, value, kept))
		want[key] = value
		if len(value) == 0 {
			delete(want, key)
		}
		if l.log.end > 2*slack {
			t.Fatalf("the log has %d bytes", l.log.end)
		}
		if i%1700 == 1699 {
			l = reopen(t, l)
		}
		if !maps.EqualFunc(l.values, want, bytes.Equal) {
			t.Fatalf("the values are wrong after %d changes", i)
		}
	}
}

func TestARecordThatACrashHasCutIsIgnored(t *testing.T) {
	for missing := 1; missing <= 2*lengthBytes+len("key"+"new"); missing++ {
		l := newLedger(t)
		must(t, l.Put("key", []byte("old")))
		must(t, l.Put("key", []byte("new")))
		must(t, l.log.Truncate(int64(l.log.end-missing)))
		l = reopen(t, l)
		must(t, l.Put("other", []byte("value")))
		if l = reopen(t, l); string(l.Get("key")) != "old" || string(l.Get("other")) != "value" {
			t.Errorf("without its last %d bytes, the ledger has %q", missing, l.values)
		}
	}
}

func TestARewriteThatACrashHasCutIsIgnored(t *testing.T) {
	l := newLedger(t)
	must(t, l.Put("key", []byte("value")))
	must(t, l.spare.restart())
	must(t, l.spare.add("some", []byte("values")))
	if keys := reopen(t, l).Keys(""); len(keys) != 1 || keys[0] != "key" {
		t.Errorf("the ledger has the keys %q", keys)
	}
}

func TestALedgerGrowsForALargeValueAndShrinksAfterIt(t *testing.T) {
	l, large := newLedger(t), bytes.Repeat([]byte("value"), usualBytes)
	must(t, l.Put("key", large))
	l = reopen(t, l)
	if !bytes.Equal(l.Get("key"), large) {
		t.Error("the value has changed")
	}
	must(t, l.Put("key", nil))
	for _, file := range l.Files() {
		info, err := file.Stat()
		must(t, err)
		if info.Size() > usualBytes {
			t.Errorf("a file still has %d bytes", info.Size())
		}
	}
}

// BenchmarkTheRedoLogOfASmallFile is what a mount records when a program saves 110 KB.
func BenchmarkTheRedoLogOfASmallFile(b *testing.B) {
	var files [2]*os.File
	for i := range files {
		fd, err := unix.MemfdCreate("ledger", unix.MFD_CLOEXEC)
		must(b, err)
		files[i] = os.NewFile(uintptr(fd), "ledger")
		defer files[i].Close()
	}
	l, err := Open(files[0], files[1])
	must(b, err)
	value := make([]byte, 110_000)
	b.ReportAllocs()
	for b.Loop() {
		must(b, l.Put("redo", value))
		must(b, l.Put("redo", nil))
	}
}
