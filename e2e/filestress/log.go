package filestress

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	logFile = "log"
	// Each process opens the log logSessions times, and makes logSteps appends or reads each time.
	logSessions, logSteps = 3, 10
	// A record begins with its ID. maxRecord is the largest append that is certain to stay whole.
	idBytes, maxRecord = 4, 512 << 10
	// A read begins up to tailBytes before the end of the log, and asks for twice as many.
	tailBytes = 16 << 10
)

// logRecord is an append. Its content follows from its ID and its length.
type logRecord struct {
	ID           uint32
	Worker, Node int
	Flags        int // the flags of the open
	Length       int
	Time         span
	Published    int64 // when its descriptor was closed
	// KernelOffset is the offset at which the kernel believed the log to end.
	KernelOffset int

	offset int // in the final log
}

func (r logRecord) content() []byte {
	data := make([]byte, r.Length)
	var seed [32]byte
	binary.LittleEndian.PutUint32(seed[:], r.ID)
	_, _ = rand.NewChaCha8(seed).Read(data) // it never fails
	copy(data, seed[:idBytes])
	return data
}

// logTail is a read near the end of the log.
type logTail struct {
	Worker, Node int
	Opened       int64 // when the open of its descriptor began
	Direct       bool  // a mount is certain to have opened it for direct I/O
	Time         span
	Offset       int
	Data         []byte
}

// appendToLog appends and reads. In every third round, the descriptors may get O_APPEND only after their open, and the readers may
// come first, so that a mount cannot give them direct I/O.
func appendToLog(w *worker) {
	mixed := (w.Seed+w.Round)%3 == 0
	for range logSessions {
		flags := []int{unix.O_WRONLY, unix.O_RDWR}[w.rand.IntN(2)]
		if !mixed || w.rand.IntN(2) == 0 {
			flags |= unix.O_APPEND
		}
		tail, first := logTail{Worker: w.Worker, Node: w.Node, Opened: now(), Direct: !mixed && mapsDirectFiles()}, len(w.Records)
		var fd, reader int
		if !mixed || w.rand.IntN(2) == 0 {
			fd, reader = w.openFile(logFile, flags), w.openFile(logFile, unix.O_RDONLY)
		} else {
			reader, fd = w.openFile(logFile, unix.O_RDONLY), w.openFile(logFile, flags)
		}
		w.must("F_SETFL", func() error {
			_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_APPEND)
			return err
		})
		for range logSteps {
			if w.rand.IntN(3) == 0 {
				w.readTail(reader, tail)
				continue
			}
			r := logRecord{ID: uint32(w.Worker+1)<<16 | uint32(len(w.Records)), Worker: w.Worker, Node: w.Node, Flags: flags, Length: w.recordLength()}
			w.appendRecord(fd, &r)
			w.Records = append(w.Records, r)
		}
		published := w.closeFile(fd).End
		for i := range w.Records[first:] {
			w.Records[first+i].Published = published
		}
		w.closeFile(reader)
	}
}

// appendRecord writes a record, and sets its Time and its KernelOffset.
func (w *worker) appendRecord(fd int, r *logRecord) {
	data := r.content()
	r.Time = w.must("append", func() error {
		n, err := unix.Write(fd, data)
		if err == nil && n < len(data) {
			w.fault("an append of %d bytes returned %d", len(data), n)
		}
		return err
	})
	w.must("lseek", func() error {
		end, err := unix.Seek(fd, 0, unix.SEEK_CUR)
		r.KernelOffset = int(end) - r.Length
		return err
	})
}

// recordLength returns the length of a line in most cases, and otherwise up to a few pages or up to maxRecord.
func (w *worker) recordLength() int {
	longest := 200
	if n := w.rand.IntN(50); n == 0 {
		longest = maxRecord
	} else if n < 15 {
		longest = 10_000
	}
	return idBytes + w.rand.IntN(longest-idBytes+1)
}

// readTail completes a logTail that describes a descriptor, and records it.
func (w *worker) readTail(fd int, t logTail) {
	t.Offset = max(0, int(w.sizeOf(fd))-w.rand.IntN(tailBytes))
	t.Time.Start = now()
	t.Data = w.readAt(fd, int64(t.Offset), 2*tailBytes)
	t.Time.End = now()
	w.Tails = append(w.Tails, t)
}

func checkLog(h *history, dirs []string, excused excuses) []string {
	var log []byte
	faults := checkFinal(dirs, logFile, func(content []byte) string {
		log = content
		return placeRecords(h.Records, content)
	})
	if len(faults) > 0 { // The records have no offsets to check the reads against.
		return faults
	}
	for _, t := range h.Tails {
		if fault := t.check(h.Records, log, excused); fault != "" {
			return []string{fmt.Sprintf("the read of process %d on node %d at 0 ms: %s\n%s", t.Worker, t.Node, fault, describeLog(h, t.Time.Start))}
		}
	}
	return nil
}

// placeRecords sets the offsets of the records, which must make up the log in the order of their calls.
func placeRecords(records []logRecord, log []byte) (fault string) {
	missing := map[uint32]*logRecord{}
	for i := range records {
		missing[records[i].ID] = &records[i]
	}
	var lastStart int64
	for offset := 0; offset < len(log); {
		var r *logRecord
		if offset+idBytes <= len(log) {
			r = missing[binary.LittleEndian.Uint32(log[offset:])]
		}
		switch {
		case r == nil:
			return fmt.Sprintf("no new record begins at %d: %s", offset, describeRest(missing, log[offset:]))
		case !bytes.HasPrefix(log[offset:], r.content()):
			return fmt.Sprintf("record %x of %d bytes at %d is not whole; its flags were %#o", r.ID, r.Length, offset, r.Flags)
		case r.Time.End < lastStart:
			return fmt.Sprintf("record %x at %d follows one that was appended after it", r.ID, offset)
		}
		delete(missing, r.ID)
		r.offset, lastStart = offset, max(lastStart, r.Time.Start)
		offset += r.Length
	}
	if len(missing) > 0 {
		return fmt.Sprintf("%d records are missing", len(missing))
	}
	return ""
}

// describeRest says where records appear in the part of a log that follows a fault, which distinguishes a
// lost record from a split one.
func describeRest(missing map[uint32]*logRecord, rest []byte) string {
	var b strings.Builder
	zeros := len(rest) - len(bytes.TrimLeft(rest, "\x00"))
	fmt.Fprintf(&b, "the log has %x there, and begins with %d zeros", rest[:min(16, len(rest))], zeros)
	next := len(rest)
	for _, r := range missing {
		if at := bytes.Index(rest, r.content()); at >= 0 {
			next = min(next, at)
			continue
		}
		fmt.Fprintf(&b, "; record %x of %d bytes, with flags %#o, is nowhere whole", r.ID, r.Length, r.Flags)
	}
	fmt.Fprintf(&b, "; the next whole record follows after %d bytes", next)
	return b.String()
}

// describeLog lists the appends and reads around a time, for the report of a fault.
func describeLog(h *history, at int64) string {
	type line struct {
		time span
		text string
	}
	var lines []line
	for _, r := range h.Records {
		lines = append(lines, line{r.Time, fmt.Sprintf("process %d on node %d appends %x with flags %#o from %d to %d, for the kernel at %d",
			r.Worker, r.Node, r.ID, r.Flags, r.offset, r.offset+r.Length, r.KernelOffset)})
	}
	for _, t := range h.Tails {
		lines = append(lines, line{t.Time, fmt.Sprintf("process %d on node %d reads from %d to %d, opened at %.3f ms",
			t.Worker, t.Node, t.Offset, t.Offset+len(t.Data), float64(t.Opened-at)/1e6)})
	}
	slices.SortFunc(lines, func(a, b line) int { return cmp.Compare(a.time.End, b.time.End) })
	var b strings.Builder
	for _, l := range lines {
		if l.time.overlaps(span{at - 5e7, at + 1e7}) {
			fmt.Fprintf(&b, "%s  %s\n", l.time.relativeTo(at), l.text)
		}
	}
	return b.String()
}
