package stats

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"math"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// A trace is a header followed by fixed-length records. This is version 1, which is little-endian and frozen:
//
//	 0  8  magic "STRKTRAC"
//	 8  4  version (1)
//	12  8  when the trace began, ns since 1970
//	20  4  CRC32C of the 20 bytes before
//
// and for each operation that ended, in that order:
//
//	 0  8  when it began, ns since the trace did
//	 8  8  volume
//	16  8  offset in bytes
//	24  4  length in bytes, saturating
//	28  4  how long it took, in 100 ns, saturating
//	32  1  what it was: Op
//	33  1  class
//	34  2  errs.Kind of its error, or 0
//	36  4  CRC32C of the 36 bytes before
const (
	traceMagic   = "STRKTRAC"
	traceVersion = 1
	traceHeader  = 24
	traceRecord  = 40
	traceBuffer  = 1 << 20
	traceTick    = 100 * time.Nanosecond
)

// Op is the type of a traced operation. Its values never change.
type Op uint8

// Operations.
const (
	Read  Op = 1
	Write Op = 2
	Flush Op = 3
	Clear Op = 4 // discard, or zeroes without payload
)

// Record is one operation of a trace.
type Record struct {
	Began  time.Duration // since the trace began
	Took   time.Duration
	Volume uint64
	Offset int64
	Length int64
	Op     Op
	Class  uint8
	Error  errorKind // a client.Kind; 0 if the operation succeeded
}

// Trace records every operation on a cell's volumes (see client.Config.Trace). It is safe for
// concurrent use. Call Close to write the last records.
type Trace struct {
	begin time.Time

	mu  sync.Mutex // guards all below
	out *bufio.Writer
	err error // the first write error; nothing is recorded after it
	one [traceRecord]byte
}

// NewTrace starts a trace that writes to w.
func NewTrace(w io.Writer) *Trace {
	t := &Trace{begin: time.Now(), out: bufio.NewWriterSize(w, traceBuffer)}
	b := append(make([]byte, 0, traceHeader), traceMagic...)
	b = binary.LittleEndian.AppendUint32(b, traceVersion)
	b = binary.LittleEndian.AppendUint64(b, uint64(t.begin.UnixNano()))
	_, t.err = t.out.Write(binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, stripe.Castagnoli)))
	return t
}

// Close flushes the trace and returns the first write error.
func (t *Trace) Close() error { return t.Flush() }

// Flush writes the records so far and returns the first write error. Recording continues.
func (t *Trace) Flush() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err == nil {
		t.err = t.out.Flush()
	}
	return errs.As(t.err, errs.Unavailable, "write a trace")
}

// record appends an operation that has ended. A nil Trace records nothing.
func (t *Trace) record(volume layout.VolumeID, class layout.Class, op Op, off int64, n int, began time.Time, err error) {
	if t == nil {
		return
	}
	took := time.Since(began)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.err != nil {
		return
	}
	encodeTrace(&t.one, Record{Began: began.Sub(t.begin), Took: took, Volume: uint64(volume), Offset: off, Length: int64(n), Op: op,
		Class: uint8(class), Error: kindOfEnd(err)})
	_, t.err = t.out.Write(t.one[:])
}

// kindOfEnd returns the kind of an error. io.EOF is not a failure.
func kindOfEnd(err error) errs.Kind {
	if err == nil || err == io.EOF {
		return errs.OK
	}
	return errs.KindOf(err)
}

func encodeTrace(b *[traceRecord]byte, r Record) {
	le := binary.LittleEndian
	le.PutUint64(b[0:], uint64(max(0, r.Began)))
	le.PutUint64(b[8:], r.Volume)
	le.PutUint64(b[16:], uint64(r.Offset))
	le.PutUint32(b[24:], uint32(min(max(0, r.Length), math.MaxUint32)))
	le.PutUint32(b[28:], uint32(min(max(0, r.Took/traceTick), math.MaxUint32)))
	b[32], b[33] = byte(r.Op), r.Class
	le.PutUint16(b[34:], uint16(r.Error))
	le.PutUint32(b[36:], crc32.Checksum(b[:36], stripe.Castagnoli))
}

// decodeTrace reads one record. Error: Corrupt.
func decodeTrace(b *[traceRecord]byte) (Record, error) {
	le := binary.LittleEndian
	r := Record{Began: time.Duration(le.Uint64(b[0:])), Volume: le.Uint64(b[8:]), Offset: int64(le.Uint64(b[16:])), Length: int64(le.Uint32(b[24:])),
		Took: time.Duration(le.Uint32(b[28:])) * traceTick, Op: Op(b[32]), Class: b[33], Error: errs.Kind(le.Uint16(b[34:]))}
	if le.Uint32(b[36:]) != crc32.Checksum(b[:36], stripe.Castagnoli) || r.Began < 0 || r.Op < Read || r.Op > Clear || r.Offset < 0 ||
		r.Offset > layout.MaxVolumeBytes {
		return r, errs.New(errs.Corrupt, "read a trace", "a record is corrupt")
	}
	return r, nil
}

// ReadTrace calls visit for each record of a trace, in order of completion, until visit
// returns an error. Errors: ErrCorrupt for a corrupt or truncated record, ErrVersion,
// and those of visit.
func ReadTrace(r io.Reader, visit func(Record) error) (began time.Time, err error) {
	in := bufio.NewReaderSize(r, traceBuffer)
	var head [traceHeader]byte
	if _, err := io.ReadFull(in, head[:]); err != nil {
		return began, errs.As(err, errs.Corrupt, "read a trace")
	}
	le := binary.LittleEndian
	if string(head[:8]) != traceMagic || le.Uint32(head[20:]) != crc32.Checksum(head[:20], stripe.Castagnoli) {
		return began, errs.New(errs.Corrupt, "read a trace", "not a trace file, or its header is corrupt")
	}
	if v := le.Uint32(head[8:]); v != traceVersion {
		return began, errs.New(errs.Version, "read a trace", "unsupported version %d (this program reads version %d)", v, traceVersion)
	}
	began = time.Unix(0, int64(le.Uint64(head[12:])))
	for {
		var b [traceRecord]byte
		if _, err := io.ReadFull(in, b[:]); err == io.EOF {
			return began, nil
		} else if err != nil {
			return began, errs.As(err, errs.Corrupt, "read a trace")
		}
		record, err := decodeTrace(&b)
		if err != nil {
			return began, err
		}
		if err := visit(record); err != nil {
			return began, err
		}
	}
}
