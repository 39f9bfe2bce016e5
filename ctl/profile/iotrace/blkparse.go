package iotrace

import (
	"bytes"
	"regexp"
	"slices"
	"strings"
	"time"

	"strake/internal/layout"
)

const sectorBytes = 512

// blkparseRemark matches the lines that blktrace and blkparse print around the events.
var blkparseRemark = regexp.MustCompile(`^(` + strings.Join([]string{
	`(CPU\s*\d+|Total|Events)\s*(\(.*\))?:`,
	`(PC\s+)?Reads?\s+(Queued|Dispatches|Disp\.|Requeued|Req\.|Completed|Compl\.|Merges|depth):`,
	`(IO\s+unplugs|(Allocation|Dispatch|Completion)\s+wait|Skips|Throughput\s+\(R/W\)):`,
	`Input\s+file\s.*\sadded$`, `Trace\s+started\s+at\s`, `===\s.*\s===$`,
	`.{1,32}\s\(\d+(,\s+\.\.\.)?\)$`, // the heading of a process, with -s
}, "|") + `)`)

// blkparse parses the events that blkparse prints by default:
//
//	MAJOR,MINOR CPU SEQUENCE SECONDS PID ACTION RWBS [SECTOR [+ COUNT]] ... [PROCESS or ERROR]
type blkparse struct {
	*reading
	requests pairing
	restarts int           // counts clock restarts: each capture in a concatenated file has its own clock
	base     time.Duration // when the current capture began
	latest   time.Duration // the time of the capture's latest event, by its own clock
}

// event is one line of blkparse.
type event struct {
	at             time.Duration
	device         int32
	op             Op
	preflush       bool  // a flush precedes the data
	offset, length int64 // for a split, length is that of the first part
	failed         bool
}

func isDevice(field []byte) bool {
	major, minor, _ := bytes.Cut(field, []byte(","))
	_, majorOK := parseNumber(major)
	_, minorOK := parseNumber(minor)
	return majorOK && minorOK
}

func (b *blkparse) parse(line []byte, _ bool) (err error) {
	var head [7][]byte
	rest := line
	for i := range head {
		head[i], rest = firstField(rest)
	}
	device, action, rwbs := head[0], head[5], head[6]
	if !isDevice(device) && blkparseRemark.Match(line) {
		return nil
	}
	at, ok := parseSeconds(head[3])
	for _, field := range [][]byte{head[1], head[2], head[4]} {
		_, isNumber := parseNumber(field)
		ok = ok && isNumber
	}
	if !ok || !isDevice(device) || len(rwbs) == 0 {
		return syntaxError("expected DEVICE CPU SEQUENCE TIME PID ACTION RWBS, or a line of the summary")
	}
	if err := b.advance(at); err != nil {
		return err
	}
	switch string(action) {
	case "Q", "D", "C", "X":
	case "A", "B", "F", "G", "I", "M", "P", "R", "S", "T", "U", "UT", "m":
		return nil
	default:
		return syntaxError("unknown action " + excerpt(action))
	}
	e := event{at: min(b.base+at, maxTime)}
	if wanted, err := e.parseRequest(action[0], rwbs, rest); err != nil || !wanted {
		return err
	}
	if e.device, err = b.files.number(device); err != nil {
		return err
	}
	b.requests.handle(action[0], e)
	return b.requests.release(b.emit, false)
}

// advance moves the clock to an event, and ends the capture if the clock has started again.
// A small step back is not a restart: live output from several CPUs is not quite in order.
func (b *blkparse) advance(at time.Duration) error {
	if restarted := at < b.latest/2 && (at == 0 || b.latest-at > time.Second); !restarted {
		b.latest = max(b.latest, at)
		return nil
	}
	b.restarts++
	b.base, b.latest = min(b.base+b.latest, maxTime), at
	return b.endCapture()
}

// parseRequest parses what follows the action. Commands that pass through to the drive, and the
// flushes that the kernel itself sends, are not wanted.
func (e *event) parseRequest(action byte, rwbs, rest []byte) (wanted bool, err error) {
	open := bytes.IndexByte(rest, '[')
	if open < 0 || rest[len(rest)-1] != ']' {
		return false, syntaxError("expected [PROCESS] or [ERROR] at the end")
	}
	e.failed = action == 'C' && string(rest[open:]) != "[0]"
	e.preflush = rwbs[0] == 'F'
	kind := bytes.TrimPrefix(rwbs, []byte("F"))
	switch {
	case len(kind) == 0 || kind[0] == 'N':
		e.op = OpFlush
		return e.preflush && action == 'Q', nil
	case kind[0] == 'R':
		e.op = OpRead
	case kind[0] == 'W':
		e.op = OpWrite
	case kind[0] == 'D':
		e.op = OpDiscard
	default:
		return false, syntaxError("unknown RWBS " + excerpt(rwbs))
	}
	first, rest := firstField(rest[:open])
	sign, rest := firstField(rest)
	second, _ := firstField(rest)
	sector, sectorOK := parseNumber(first)
	count, countOK := parseNumber(second)
	switch {
	case len(first) == 0 || first[0] == '(' || sectorOK && (len(sign) == 0 || sign[0] == '(') || sectorOK && countOK && count == 0:
		// No data. The end of a write with FUA looks alike, but has the write's sector.
		wanted = e.op == OpWrite && (e.preflush || action == 'C' && (sector == 0 || sector > layout.MaxVolumeBytes))
		e.op = OpFlush
		return wanted, nil
	case sectorOK && countOK && action == 'X' && string(sign) == "/":
		count = max(0, count-sector)
	case !sectorOK || !countOK || string(sign) != "+":
		return false, syntaxError("expected SECTOR + COUNT")
	}
	const most = layout.MaxVolumeBytes/sectorBytes + 1
	e.offset, e.length = min(sector, most)*sectorBytes, min(count, most)*sectorBytes
	return true, checkRange(e.op, e.offset, e.length)
}

// parseSeconds parses SECONDS.FRACTION.
func parseSeconds(field []byte) (time.Duration, bool) {
	whole, fraction, _ := bytes.Cut(field, []byte("."))
	s, wholeOK := parseNumber(whole)
	ns, fractionOK := parseNumber(fraction)
	if !wholeOK || !fractionOK || len(fraction) > 9 || s > int64(maxTime/time.Second) {
		return 0, false
	}
	for range 9 - len(fraction) {
		ns *= 10
	}
	return time.Duration(s)*time.Second + time.Duration(ns), true
}

// endCapture passes on all requests, so that none is completed by an event of the next capture.
func (b *blkparse) endCapture() error {
	warning := map[byte]string{
		'D': "the trace has no Q events, so sizes and latencies are those at the drive (D to C)",
		'C': "the trace has no Q or D events, so each request counts when it completed",
	}[b.requests.startsAt]
	if warning != "" && !slices.Contains(b.info.Warnings, warning) {
		b.warnf("%s", warning)
	}
	err := b.requests.release(b.emit, true)
	b.requests = pairing{}
	return err
}

func (b *blkparse) end() error {
	if b.restarts > 0 {
		b.warnf("the file holds %d captures; they count as running one after another", b.restarts+1)
	}
	return b.endCapture()
}
