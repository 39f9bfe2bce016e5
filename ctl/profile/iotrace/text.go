package iotrace

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"strconv"

	"strake/internal/errs"
)

// maxLine is the longest line, in bytes.
const maxLine = 64 << 10

// lineFormat parses a text format. A line has no surrounding space and is not empty.
type lineFormat interface {
	// parse parses a line. An unterminated line is the last one, and may be incomplete.
	parse(line []byte, terminated bool) error
	// end passes on the requests that the format has held back.
	end() error
}

// syntaxError says why a line is not valid in its format.
type syntaxError string

func (e syntaxError) Error() string { return string(e) }

// readText reads the lines of r, which is the decoded text of the input in.
func (t *reading) readText(r io.Reader, in *input) error {
	var format lineFormat
	var split lineSplitter
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, maxLine), maxLine)
	lines.Split(split.next)
	number := 1
	for ; lines.Scan(); number++ {
		line := bytes.TrimSpace(bytes.TrimPrefix(lines.Bytes(), []byte("\ufeff"))) // concatenated files keep their byte order marks
		if len(line) == 0 || t.isComment(line) {
			continue
		}
		if !split.terminated && (in.cut || lines.Err() != nil) {
			break
		}
		if format == nil {
			format = t.detect(line)
			if format == nil {
				return errs.New(errs.InvalidArgument, "", "line %d: not a known trace format: %s", number, excerpt(line)).WithHint(formatsHint)
			}
		}
		err := format.parse(line, split.terminated)
		if _, syntax := err.(syntaxError); syntax && !split.terminated {
			t.info.CutShort = true
			t.warnf("line %d is incomplete and is left out: %s", number, excerpt(line))
		} else if err != nil {
			return t.lineError(err, number, line)
		}
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return errs.New(errs.InvalidArgument, "", "line %d is longer than %d KiB", number, maxLine>>10).WithHint(formatsHint)
	case err != nil || format == nil:
		return err
	}
	return format.end()
}

// isComment reports whether a line is a comment. In a version 2 iolog, "#x" may be a file.
func (t *reading) isComment(line []byte) bool {
	return line[0] == '#' && (t.info.Format != "fio-v2" || len(line) == 1 || isBlank(line[1]))
}

func (t *reading) detect(line []byte) lineFormat {
	if iologVersion(line) != 0 {
		return &iolog{reading: t}
	}
	if device, _ := firstField(line); isDevice(device) || blkparseRemark.Match(line) {
		t.info.Format = "blkparse"
		return &blkparse{reading: t}
	}
	return nil
}

func (t *reading) lineError(err error, number int, line []byte) error {
	if _, syntax := err.(syntaxError); !syntax {
		if kind := errs.KindOf(err); kind == errs.InvalidArgument || kind == errs.TooLarge {
			return errs.Wrap(err, "line %d", number)
		}
		return err
	}
	hint := "correct or remove the line; jobs that share a write_iolog garble it, so give each job its own"
	if t.info.Format == "blkparse" {
		hint = "correct or remove the line; run blkparse without -f and -F"
	}
	return errs.New(errs.InvalidArgument, "", "line %d: %v: %s", number, err, excerpt(line)).WithHint("%s", hint)
}

// lineSplitter splits at LF, CRLF and CR.
type lineSplitter struct {
	terminated bool // the latest line had a line end
}

func (s *lineSplitter) next(data []byte, atEOF bool) (advance int, line []byte, err error) {
	end := bytes.IndexByte(data, '\n')
	s.terminated = true
	if end >= 0 {
		if cr := bytes.IndexByte(data[:end], '\r'); cr < 0 || len(bytes.TrimLeft(data[cr:end], "\r")) == 0 {
			return end + 1, data[:end], nil
		}
	}
	if cr := bytes.IndexByte(data, '\r'); cr >= 0 && (cr+1 < len(data) || atEOF) {
		return cr + 1, data[:cr], nil
	}
	if atEOF && len(data) > 0 {
		s.terminated = false
		return len(data), data, nil
	}
	return 0, nil, nil
}

func isBlank(c byte) bool { return c == ' ' || c == '\t' }

// firstField splits the first word from text that does not start with a blank.
func firstField(text []byte) (field, rest []byte) {
	i := 0
	for i < len(text) && !isBlank(text[i]) {
		i++
	}
	for field = text[:i]; i < len(text) && isBlank(text[i]); i++ {
	}
	return field, text[i:]
}

// lastField splits the last word from text that does not end with a blank.
func lastField(text []byte) (rest, field []byte) {
	i := len(text)
	for i > 0 && !isBlank(text[i-1]) {
		i--
	}
	for field = text[i:]; i > 0 && isBlank(text[i-1]); i-- {
	}
	return text[:i], field
}

// parseNumber parses a decimal number without a sign. It returns math.MaxInt64 for a larger one.
func parseNumber(field []byte) (n int64, ok bool) {
	for _, c := range field {
		if c < '0' || c > '9' {
			return 0, false
		}
		if n > (math.MaxInt64-9)/10 {
			n = math.MaxInt64
		} else {
			n = n*10 + int64(c-'0')
		}
	}
	return n, len(field) > 0
}

// excerpt quotes the start of a line for a message.
func excerpt(line []byte) string {
	const most = 100
	if len(line) > most {
		return strconv.Quote(string(line[:most])) + "..."
	}
	return strconv.Quote(string(line))
}
