package iofs

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"math"
	"slices"
	"testing"
	"time"
)

// memory is a Content that records the length of each read that returns data.
type memory struct {
	data  []byte
	reads []int
}

func (m *memory) Info() fs.FileInfo { return Info("f", int64(len(m.data)), 0, time.Time{}, nil) }
func (m *memory) Close() error      { return nil }

func (m *memory) ReadAt(p []byte, offset int64) (int, error) {
	n, err := bytes.NewReader(m.data).ReadAt(p, offset)
	if n > 0 {
		m.reads = append(m.reads, n)
	}
	return n, err
}

func TestCopyUsesLargeReadsWhateverItsTarget(t *testing.T) {
	for _, target := range []io.Writer{io.Discard, new(bytes.Buffer), io.MultiWriter()} {
		content := &memory{data: make([]byte, maxCopyBytes+5)}
		_, err := io.Copy(target, NewFile("f", content))
		if want := []int{maxCopyBytes, 5}; err != nil || !slices.Equal(content.reads, want) {
			t.Errorf("to a %T: got reads of %v and %v, want %v", target, content.reads, err, want)
		}
	}
}

func TestAnInvalidSeekKeepsTheOffset(t *testing.T) {
	f := NewFile("f", &memory{data: []byte("abc")})
	for whence, offset := range map[int]int64{io.SeekStart: -1, io.SeekCurrent: -1, io.SeekEnd: math.MaxInt64, 7: 1} {
		if _, err := f.Seek(offset, whence); !errors.Is(err, fs.ErrInvalid) {
			t.Errorf("Seek(%d, %d): got %v, want fs.ErrInvalid", offset, whence, err)
		}
	}
	if got, err := io.ReadAll(f); string(got) != "abc" || err != nil {
		t.Errorf("got %q and %v, want the whole file", got, err)
	}
}

func TestClosedFilesRefuseEveryCall(t *testing.T) {
	f, d := NewFile("f", &memory{}), NewDir("d", nil, nil)
	if err := errors.Join(f.Close(), d.Close()); err != nil {
		t.Fatal(err)
	}
	errorOf := func(_ any, err error) error { return err }
	for i, err := range []error{
		errorOf(f.Stat()), errorOf(f.Read(nil)), errorOf(f.Seek(0, io.SeekStart)), errorOf(f.WriteTo(io.Discard)), f.Close(),
		errorOf(d.Stat()), errorOf(d.ReadDir(1)), d.Close(),
	} {
		if !errors.Is(err, fs.ErrClosed) {
			t.Errorf("call %d: got %v, want fs.ErrClosed", i, err)
		}
	}
}

func TestAListingContinuesAfterAnErrorAndAnEmptyPage(t *testing.T) {
	outage := errors.New("outage")
	pages := []string{"ab", "!", "", "c"}
	d := NewDir("d", nil, func() (page []fs.FileInfo, more bool, _ error) {
		names := pages[0]
		pages = pages[1:]
		if names == "!" {
			return nil, false, outage
		}
		for _, name := range names {
			page = append(page, Info(string(name), 0, 0, time.Time{}, nil))
		}
		return page, len(pages) > 0, nil
	})
	for _, step := range []struct {
		n     int
		names string
		err   error
	}{{1, "a", nil}, {-1, "b", outage}, {5, "c", nil}, {1, "", io.EOF}, {0, "", nil}} {
		entries, err := d.ReadDir(step.n)
		var names string
		for _, e := range entries {
			names += e.Name()
		}
		if names != step.names || !errors.Is(err, step.err) {
			t.Fatalf("ReadDir(%d): got %q and %v, want %q and %v", step.n, names, err, step.names, step.err)
		}
	}
}
