package agent

import (
	"encoding/binary"

	"strake/internal/errs"
)

// Version is the protocol version that hello exchanges.
const Version = 1

// Sizes of the fixed parts of messages, in bytes.
const (
	RequestSize = 32
	ReplySize   = 24
	RangeSize   = 24
)

// Limits of one message.
const (
	MaxRequestBody = 1 << 20
	MaxReplyBody   = 16 << 20
	MaxBatch       = 16384   // ranges or samples
	MaxBatchBytes  = 4 << 30 // total data of those ranges or samples
	MaxPage        = 10000   // entries or names in a result
)

// Op is the operation of a request. The numbers are frozen.
type Op uint16

// The operations.
const (
	OpCall Op = iota + 1
	OpRegister
	OpUnregister
	OpRead
	OpReadSamples
	OpWrite
	OpFlush
)

// Flags modify a request.
type Flags uint16

const (
	// Concurrent lets the agent start later requests before this one finishes.
	Concurrent Flags = 1 << iota
	// Stall adds the request's duration to the job's stall time.
	Stall
	// ExcludeLimit stops the clock of TimeoutMS while the request waits for the volume's rate limit.
	ExcludeLimit
)

// Classes returns the QoS classes that every connection starts with, indexed by their
// numbers in a Request. The empty name stands for the handle's class.
func Classes() []string { return []string{"", "inference", "training", "checkpoint", "background"} }

// Request is the header of a request.
type Request struct {
	Length    uint32 // of the body
	ID        uint32
	Op        Op
	Flags     Flags
	Handle    uint32
	Buffer    uint32
	Class     uint32
	TimeoutMS uint32 // 0 means no deadline
}

// Append appends the encoded header to b.
func (r Request) Append(b []byte) []byte {
	for _, word := range [...]uint32{r.Length, r.ID, uint32(r.Op) | uint32(r.Flags)<<16, r.Handle, r.Buffer, r.Class, r.TimeoutMS, 0} {
		b = binary.LittleEndian.AppendUint32(b, word)
	}
	return b
}

// DecodeRequest decodes a request header. After an error the stream cannot be trusted,
// but the result still has the ID to reply to.
func DecodeRequest(b []byte) (Request, error) {
	if len(b) != RequestSize {
		return Request{}, invalid("a request header has %d bytes, not %d", len(b), RequestSize)
	}
	le := binary.LittleEndian
	r := Request{Length: le.Uint32(b), ID: le.Uint32(b[4:]), Op: Op(le.Uint16(b[8:])), Flags: Flags(le.Uint16(b[10:])),
		Handle: le.Uint32(b[12:]), Buffer: le.Uint32(b[16:]), Class: le.Uint32(b[20:]), TimeoutMS: le.Uint32(b[24:])}
	switch {
	case le.Uint32(b[28:]) != 0:
		return r, invalid("the reserved field of the request header is not 0")
	case r.Length > MaxRequestBody:
		return r, errs.New(errs.TooLarge, "", "the request body has %d bytes; the limit is %d", r.Length, MaxRequestBody).WithHint("split the request")
	}
	return r, nil
}

// Reply is the header of a reply.
type Reply struct {
	Length uint32 // of the body
	ID     uint32
	Status errs.Kind
	Value  uint64
}

// Append appends the encoded header to b.
func (r Reply) Append(b []byte) []byte {
	for _, word := range [...]uint32{r.Length, r.ID, uint32(r.Status), 0} {
		b = binary.LittleEndian.AppendUint32(b, word)
	}
	return binary.LittleEndian.AppendUint64(b, r.Value)
}

// DecodeReply decodes a reply header.
func DecodeReply(b []byte) (Reply, error) {
	if len(b) != ReplySize {
		return Reply{}, invalid("a reply header has %d bytes, not %d", len(b), ReplySize)
	}
	le := binary.LittleEndian
	r := Reply{Length: le.Uint32(b), ID: le.Uint32(b[4:]), Status: errs.Kind(le.Uint16(b[8:])), Value: le.Uint64(b[16:])}
	if r.Length > MaxReplyBody || le.Uint16(b[10:]) != 0 || le.Uint32(b[12:]) != 0 {
		return r, invalid("malformed reply header %x", b)
	}
	return r, nil
}

// Range pairs Length bytes at Offset of a volume with the bytes at At of a buffer.
type Range struct{ Offset, Length, At uint64 }

// Append appends the encoded range to b.
func (r Range) Append(b []byte) []byte { return AppendNumbers(b, r.Offset, r.Length, r.At) }

// DecodeRanges appends the ranges in the body of a read or a write to into.
func DecodeRanges(b []byte, into []Range) ([]Range, error) {
	if len(b)%RangeSize != 0 {
		return into, invalid("a body of %d bytes is not a list of %d-byte ranges", len(b), RangeSize)
	}
	if err := checkBatch(len(b)/RangeSize, "ranges"); err != nil {
		return into, err
	}
	for le := binary.LittleEndian; len(b) > 0; b = b[RangeSize:] {
		into = append(into, Range{le.Uint64(b), le.Uint64(b[8:]), le.Uint64(b[16:])})
	}
	return into, nil
}

// Samples is the body of OpReadSamples.
type Samples struct {
	At, Capacity uint64 // the part of the buffer to fill
	Numbers      []uint64
}

// Append appends the encoded body to b.
func (s Samples) Append(b []byte) []byte {
	return AppendNumbers(AppendNumbers(b, s.At, s.Capacity), s.Numbers...)
}

// DecodeSamples decodes the body of OpReadSamples.
func DecodeSamples(b []byte) (Samples, error) {
	if len(b) < 16 {
		return Samples{}, invalid("a body of %d bytes is too short for a list of samples", len(b))
	}
	if err := checkBatch(len(b)/8-2, "samples"); err != nil {
		return Samples{}, err
	}
	all, err := DecodeNumbers(b)
	if err != nil {
		return Samples{}, err
	}
	return Samples{At: all[0], Capacity: all[1], Numbers: all[2:]}, nil
}

// AppendNumbers appends 64-bit numbers to b, such as the lengths of samples.
func AppendNumbers(b []byte, numbers ...uint64) []byte {
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

// DecodeNumbers is the inverse of AppendNumbers.
func DecodeNumbers(b []byte) ([]uint64, error) {
	if len(b)%8 != 0 {
		return nil, invalid("a body of %d bytes is not a list of 8-byte numbers", len(b))
	}
	numbers := make([]uint64, len(b)/8)
	for i := range numbers {
		numbers[i] = binary.LittleEndian.Uint64(b[8*i:])
	}
	return numbers, nil
}

func checkBatch(n int, what string) error {
	if n > MaxBatch {
		return errs.New(errs.TooLarge, "", "the request has %d %s; the limit is %d", n, what, MaxBatch).WithHint("split the batch")
	}
	return nil
}

func invalid(format string, args ...any) error {
	return errs.New(errs.InvalidArgument, "", format, args...)
}
