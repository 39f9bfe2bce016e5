package scan

import (
	"bytes"
	"errors"
)

const byteOrderMark = "\xef\xbb\xbf"

var errReturns = errors.New("its lines end in a carriage return alone; convert it with `tr '\\r' '\\n'`")

// scanLines finds the lines that are not blank. It leaves out their endings, and a byte order mark
// at the start of any line, because files that have one get concatenated.
func scanLines(in *input, kind Kind, found func(Sample)) error {
	var count int64
	var first line // that of the first sample
	for number := int64(1); in.fill(); number++ {
		l := readLine(in)
		switch {
		case l.hasZeros() && (kind != Text || in.ended):
			return broken("line %d starts or ends with zero bytes, as in an unfinished download; get a complete copy", number)
		case l.first == 0:
			continue
		case l.hasReturn() && (kind != Text || in.ended):
			return errReturns
		case kind == JSON && (l.first != '{' || l.last != '}'):
			if count == 0 {
				return ErrDocument
			}
			return broken("it starts as JSON Lines, but line %d, at byte %d, is not an object; get an intact copy, or name it *.jsonl if its lines are other JSON values", number, l.start)
		case kind == JSONLines && !l.looksLikeJSON():
			if count == 0 && l.leavesValueOpen() && !in.ended {
				return errors.New("its first JSON value spans several lines; put each on one line with `jq -c .`, or `jq -c '.[]'` for an array")
			}
			return broken("line %d, at byte %d, does not begin and end as a JSON value does; get an intact copy, or use --lines if it is plain text", number, l.start)
		case l.end-l.start > MaxSampleBytes:
			return errTooLarge
		}
		if count == 0 {
			first = l
		}
		count++
		found(Sample{Extent: Extent{l.start, l.end - l.start}})
	}
	switch {
	case in.zeros.hole > 0:
		return broken("it has a run of zeros at byte %d, as an unfinished download does; get a complete copy", in.zeros.hole)
	case count == 1 && first.hasReturn():
		return errReturns
	case count == 1 && kind == JSONLines && first.first == '[':
		return errors.New("it is one JSON array; put each element on a line with `jq -c '.[]'`, or use --lines if the array is one sample")
	}
	return nil
}

// line summarizes a line, which may arrive in several pieces.
type line struct {
	start, end  int64 // without the byte order mark and the ending
	first, last byte  // not counting white space; 0 in a blank line
	// These say whether the white space before first, and after last, has a zero byte.
	zerosBefore, zerosAfter bool
	// firstReturn is the offset of the first carriage return in the file's first line, or else -1.
	firstReturn int64
}

func (l *line) hasZeros() bool { return l.zerosBefore || l.zerosAfter }

// hasReturn reports whether this is the file's first line, and has a carriage return before its ending.
func (l *line) hasReturn() bool { return l.firstReturn >= 0 && l.firstReturn < l.end }

// looksLikeJSON reports whether the line begins and ends as a JSON value does. It also accepts the
// NaN and Infinity that Python writes.
func (l *line) looksLikeJSON() bool {
	switch l.first {
	case '{':
		return l.last == '}'
	case '[':
		return l.last == ']'
	case '"':
		return l.last == '"' && l.end-l.start > 1
	}
	isDigit := func(b byte) bool { return '0' <= b && b <= '9' }
	if (isDigit(l.first) || l.first == '-') && isDigit(l.last) {
		return true
	}
	for _, word := range []string{"true", "false", "null", "NaN", "Infinity", "-Infinity"} {
		if l.first == word[0] && l.last == word[len(word)-1] {
			return true
		}
	}
	return false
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
	zeros := false
	for len(piece) > 0 && isSpace(piece[len(piece)-1]) {
		zeros = zeros || piece[len(piece)-1] == 0
		piece = piece[:len(piece)-1]
	}
	if len(piece) == 0 {
		l.zerosAfter = l.zerosAfter || zeros
		return
	}
	if l.first == 0 {
		l.zerosBefore = l.zerosAfter // The earlier pieces were blank.
	}
	l.last, l.zerosAfter = piece[len(piece)-1], zeros
	for i := 0; l.first == 0; i++ {
		l.zerosBefore = l.zerosBefore || piece[i] == 0
		if !isSpace(piece[i]) {
			l.first = piece[i]
		}
	}
}

// isSpace reports whether a byte is a space or a control character, such as a tab or the Ctrl-Z
// with which some Windows programs end a file.
func isSpace(b byte) bool { return b <= ' ' }
