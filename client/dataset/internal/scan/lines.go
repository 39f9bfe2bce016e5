package scan

import (
	"bytes"
	"errors"
	"fmt"
)

const byteOrderMark = "\xef\xbb\xbf"

// scanLines finds the lines that are not blank. It leaves out their endings, and a byte order mark
// at the start of any line, because files that have one get concatenated.
func scanLines(in *input, kind Kind, found func(Sample)) error {
	hasSamples := false
	for in.fill() {
		l := readLine(in)
		switch {
		case l.first == 0:
			continue
		case l.firstReturn >= 0 && l.firstReturn < l.end && in.ended:
			return errors.New("its lines end in a carriage return alone; convert it with `tr '\\r' '\\n'`")
		case kind == JSON && (l.first != '{' || l.last != '}'):
			if !hasSamples {
				return ErrDocument
			}
			return fmt.Errorf("it starts as JSON Lines, but the line at byte %d is not an object; get an intact copy, or name it *.jsonl", l.start)
		case kind == JSONLines && !hasSamples && l.leavesValueOpen():
			return errors.New("its first JSON value spans several lines; put each on one line with `jq -c .`, or `jq -c '.[]'` for an array")
		case l.end-l.start > MaxSampleBytes:
			return errTooLarge
		}
		hasSamples = true
		found(Sample{Extent: Extent{l.start, l.end - l.start}})
	}
	return nil
}

// line summarizes a line, which may arrive in several pieces.
type line struct {
	start, end  int64 // without the byte order mark and the ending
	first, last byte  // not counting white space; 0 in a blank line
	// firstReturn is the offset of the first carriage return in the file's first line, or else -1.
	firstReturn int64
}

// leavesValueOpen reports whether the line looks like the first of an indented object or array.
func (l *line) leavesValueOpen() bool {
	return (l.first == '{' || l.first == '[') && (l.last == '{' || l.last == '[' || l.last == ',')
}

// readLine consumes a line and its ending.
func readLine(in *input) line {
	l := line{start: in.offset, end: in.offset, firstReturn: -1}
	isFirst := in.offset == 0
	l.skipMark(in)
	for complete := false; !complete && in.fill(); {
		piece := in.unread
		if n := bytes.IndexByte(piece, '\n'); n >= 0 {
			piece, complete = piece[:n], true
		}
		if isFirst && l.firstReturn < 0 {
			if n := bytes.IndexByte(piece, '\r'); n >= 0 {
				l.firstReturn = in.offset + int64(n)
			}
		}
		l.add(piece, in.offset)
		in.take(len(piece) + 1)
	}
	return l
}

func (l *line) skipMark(in *input) {
	n := 0
	for n < len(byteOrderMark) && in.fill() && in.unread[0] == byteOrderMark[n] {
		in.take(1)
		n++
	}
	if n == len(byteOrderMark) {
		l.start = in.offset
	} else if n > 0 { // Another character starts with the same bytes.
		l.add([]byte(byteOrderMark[:n]), l.start)
	}
}

// add extends the line by a piece that lies at the given offset.
func (l *line) add(piece []byte, offset int64) {
	piece = bytes.TrimRight(piece, "\r")
	if len(piece) > 0 {
		l.end = offset + int64(len(piece))
	}
	for len(piece) > 0 && isSpace(piece[len(piece)-1]) {
		piece = piece[:len(piece)-1]
	}
	if len(piece) == 0 {
		return
	}
	l.last = piece[len(piece)-1]
	for i := 0; l.first == 0; i++ {
		if !isSpace(piece[i]) {
			l.first = piece[i]
		}
	}
}

// isSpace reports whether a byte is a space or a control character, such as a tab or the Ctrl-Z
// with which some Windows programs end a file.
func isSpace(b byte) bool { return b <= ' ' }
