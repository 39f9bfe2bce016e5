package iotrace

import (
	"bytes"
	"strings"
	"time"
)

// iolog parses fio's I/O logs. After the header, each line is one of
//
//	[TIME] FILE add|open|close
//	[TIME] FILE read|write|trim|sync|datasync|sync_file_range OFFSET LENGTH
//	FILE wait MICROSECONDS 0
//
// Version 3 has TIME, in microseconds, and no wait. fio does not quote FILE, so lines are
// parsed from their end.
type iolog struct {
	*reading
	version    int
	logs       int           // headers so far: fio appends to a log that exists
	base       time.Duration // when the current log began
	now        time.Duration // the time of the latest line
	lastLength int64
}

// iologVersion returns the version that a header line names, or 0.
func iologVersion(line []byte) int {
	if line[0]|0x20 != 'f' || !bytes.EqualFold(line[max(0, len(line)-5):], []byte("iolog")) {
		return 0
	}
	switch strings.ToLower(strings.Join(strings.Fields(string(line)), " ")) {
	case "fio version 2 iolog":
		return 2
	case "fio version 3 iolog":
		return 3
	}
	return 0
}

func (l *iolog) parse(line []byte, terminated bool) error {
	if v := iologVersion(line); v != 0 {
		l.version, l.base, l.info.Format = v, l.now, "fio-v"+string(rune('0'+v))
		l.logs++
		return nil
	}
	if l.version == 3 {
		field, rest := firstField(line)
		if err := l.advance(l.base, field); err != nil {
			return err
		}
		line = rest
	}
	rest, last := lastField(line)
	switch string(last) {
	case "add", "open", "close":
		if len(rest) == 0 {
			return syntaxError("the file name is missing")
		}
		_, err := l.files.number(rest)
		return err
	}
	rest, offset := lastField(rest)
	name, action := lastField(rest)
	return l.request(name, action, offset, last, terminated)
}

// advance sets the time to a number of microseconds after from.
func (l *iolog) advance(from time.Duration, field []byte) error {
	us, ok := parseNumber(field)
	if !ok || us > (maxTime-from).Microseconds() {
		return syntaxError("expected a time in microseconds")
	}
	l.now = from + time.Duration(us)*time.Microsecond
	return nil
}

func (l *iolog) request(name, action, offset, length []byte, terminated bool) (err error) {
	r := Record{Start: l.now, Latency: NoLatency}
	var offsetOK, lengthOK bool
	r.Offset, offsetOK = parseNumber(offset)
	r.Length, lengthOK = parseNumber(length)
	if len(name) == 0 || !offsetOK || !lengthOK {
		return syntaxError("expected FILE ACTION OFFSET LENGTH, or FILE add, open or close")
	}
	switch string(action) {
	case "read":
		r.Op = OpRead
	case "write":
		r.Op = OpWrite
	case "trim":
		r.Op = OpDiscard
	case "sync", "datasync", "sync_file_range":
		r.Op, r.Offset, r.Length = OpFlush, 0, 0
	case "wait":
		if l.version == 3 {
			return syntaxError("a version 3 log has no wait")
		}
		return l.advance(l.now, offset)
	default:
		return syntaxError("unknown action " + excerpt(action))
	}
	// Truncation can leave the first digits of a length, which are rarely whole sectors.
	if !terminated && r.Length%sectorBytes != 0 && r.Length != l.lastLength {
		return syntaxError("the length is incomplete")
	}
	l.lastLength = r.Length
	if err := checkRange(r.Op, r.Offset, r.Length); err != nil {
		return err
	}
	if r.File, err = l.files.number(name); err != nil {
		return err
	}
	return l.emit(r, false)
}

func (l *iolog) end() error {
	if l.logs > 1 {
		l.warnf("the file holds %d logs, because fio appends to an existing one; they count as running one after another", l.logs)
	}
	return nil
}
