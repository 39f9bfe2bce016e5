package scan

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"

	"strake/client/dataset/internal/packed"
)

const (
	// MaxSampleBytes is the size of the largest sample, which is also that of the largest read.
	MaxSampleBytes = 4 << 30
	// headBytes is how much of a file's start is examined to recognize content of another kind.
	headBytes = 512
)

// Kind says how a file holds its samples. The values are stored.
type Kind int64

// The kinds of files.
const (
	None      Kind = 0 // The file holds no samples.
	Tar       Kind = 1
	JSONLines Kind = 2
	Text      Kind = 3
	// JSON is a file named *.json. Many corpora give that name to JSON Lines, so it has samples if
	// each of its lines is an object.
	JSON Kind = 4
)

// Extent is a range of bytes in a file.
type Extent struct{ Offset, Length int64 }

// Sample says where a sample lies. Its own extent is a line without its ending, or consecutive
// members of a tar with their headers.
type Sample struct {
	Extent
	// Links has the data of each field that is a link to another member, in the order of the fields.
	Links []Extent
	// HasParquet says that a member is a Parquet file. The index does not record that.
	HasParquet bool
}

// ErrDocument is the result for a file of the kind JSON that is one document, and not JSON Lines.
var ErrDocument = errors.New("it does not have a JSON object on each line; convert an array with `jq -c '.[]'`, or indented objects with `jq -c .`")

// ErrNoSamples is the result for a tar file with members, none of which belongs to a sample.
var ErrNoSamples = errors.New("none of its members belongs to a sample; name them KEY.FIELD, as in 001.jpg and 001.cls")

// BrokenError is the result for a file that is damaged or incomplete. Other errors concern intact files
// whose form cannot be indexed.
type BrokenError struct{ reason string }

func (e *BrokenError) Error() string { return e.reason }

func broken(format string, args ...any) error { return &BrokenError{fmt.Sprintf(format, args...)} }

var errTooLarge = errors.New("it has a sample of more than 4 GiB")

// Scanner scans one file, whose bytes are passed to Feed. It must be closed.
//
// archive/tar pulls its input, whereas an import pushes it, so the scan runs as a coroutine.
type Scanner struct {
	input
	kind   Kind
	head   []byte
	resume func() (struct{}, bool)
	stop   func()
	err    error
}

// New returns a scanner that calls found for each sample, in order, during Feed and Close.
func New(kind Kind, found func(Sample)) *Scanner {
	s := &Scanner{kind: kind}
	s.resume, s.stop = iter.Pull(func(yield func(struct{}) bool) {
		s.wait = yield
		if kind == Tar {
			s.err = scanTar(&s.input, found)
		} else {
			s.err = scanLines(&s.input, kind, found)
		}
		if s.err != nil || kind != Tar {
			s.explain(kind)
		}
	})
	s.resume()
	return s
}

// Feed scans the next bytes of the file. It does not keep p.
func (s *Scanner) Feed(p []byte) {
	s.head = append(s.head, p[:min(len(p), headBytes-len(s.head))]...)
	if s.kind == Tar {
		s.zeros.add(p)
	} else {
		s.zeros.addText(p)
	}
	s.unread = p
	s.resume()
}

// Close ends the file. An error says why the file cannot be indexed, and what to do about that.
// The samples that were found are then invalid.
func (s *Scanner) Close() error {
	s.stop()
	return s.err
}

// explain replaces the result if the file's first bytes show that its content does not match its name.
func (s *Scanner) explain(kind Kind) {
	for len(s.head) < headBytes && s.fill() {
		s.take(len(s.unread))
	}
	starts := func(prefix string) bool { return bytes.HasPrefix(s.head, []byte(prefix)) }
	switch {
	case packed.IsCompressed(s.head):
		s.err = errors.New("it is compressed, although its name does not say so; add a suffix such as .gz, and import it with --decompress")
	case starts("version https://git-lfs."):
		s.err = broken("it is a Git LFS pointer; fetch the data with `git lfs pull`")
	case kind == Tar:
	case starts("\xff\xfe"), starts("\xfe\xff"):
		s.err = errors.New("it is encoded in UTF-16 or UTF-32; convert it to UTF-8, for example with `iconv`")
	case len(s.head) > 0 && len(bytes.TrimLeft(s.head, "\x00")) == 0:
		s.err = broken("it starts with zeros, as an unfinished download does; get a complete copy")
	case bytes.IndexByte(bytes.TrimRight(s.head, "\x00"), 0) >= 0: // scanLines reports zeros at the end.
		s.err = errors.New("it has zero bytes, so it is binary or UTF-16; convert it to UTF-8 text")
	}
}

// input is the file as the coroutine sees it.
type input struct {
	unread []byte              // the rest of what Feed was given
	offset int64               // the file offset at which unread starts
	wait   func(struct{}) bool // waits for the next Feed, and returns false after Close
	ended  bool
	zeros  zeros
}

// fill waits until there are unread bytes, and returns false at the end of the file.
func (in *input) fill() bool {
	for len(in.unread) == 0 && !in.ended {
		in.ended = !in.wait(struct{}{})
	}
	return !in.ended
}

// take consumes up to n of the unread bytes.
func (in *input) take(n int) []byte {
	p := in.unread[:min(n, len(in.unread))]
	in.unread = in.unread[len(p):]
	in.offset += int64(len(p))
	return p
}

func (in *input) Read(p []byte) (int, error) {
	if !in.fill() {
		return 0, io.EOF
	}
	return copy(p, in.take(len(p))), nil
}

// Seek lets archive/tar skip a member's data without copying it. It only moves forward.
func (in *input) Seek(n int64, whence int) (int64, error) {
	if whence != io.SeekCurrent || n < 0 {
		return 0, errors.ErrUnsupported
	}
	for n > 0 && in.fill() {
		n -= int64(len(in.take(int(n))))
	}
	return in.offset, nil
}
