package iotrace

import (
	"iter"
	"math"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Op is the type of a request.
type Op uint8

// The types of request.
const (
	OpRead Op = iota
	OpWrite
	OpFlush
	OpDiscard
)

// NoLatency is the Latency of a request whose completion is not in the trace.
const NoLatency time.Duration = -1

// Limits of a trace.
const (
	MaxFiles  = 250_000
	MaxLength = math.MaxUint32 // of a read or a write, in bytes

	maxNameBytes = 24 << 20 // of all file names together
	maxTime      = 100 * 365 * 24 * time.Hour
)

// Record is one request.
type Record struct {
	Start   time.Duration // since the first request; 0 in a trace without times
	Latency time.Duration // or NoLatency
	Offset  int64         // 0 for a flush
	Length  int64         // positive, but 0 for a flush
	File    int32         // index in Info.Files
	Op      Op
}

// GroupBytes is the size of a group of 64 blocks.
const GroupBytes = 64 * layout.BlockSize

// Blocks yields the blocks that a read or write touches: the number of each group, and a bit for
// each block in it.
func (r Record) Blocks() iter.Seq2[int64, uint64] {
	return func(yield func(int64, uint64) bool) {
		for at, end := r.Offset/layout.BlockSize, int64(layout.Blocks(r.Offset+r.Length)); at < end; {
			n := min(end-at, 64-at%64)
			if !yield(at/64, uint64(math.MaxUint64)>>(64-n)<<(at%64)) {
				return
			}
			at += n
		}
	}
}

// Info describes a trace that has been read.
type Info struct {
	Format   string   // strake, fio-v2, fio-v3 or blkparse
	Files    []string // files, devices or volumes, as the trace names them
	Failed   int64    // requests that ended with an error; they are not visited
	CutShort bool
	Warnings []string
}

// fileTable numbers the files of a trace.
type fileTable struct {
	names   []string
	numbers map[string]int32
	bytes   int
}

func (t *fileTable) number(name []byte) (int32, error) {
	if n, ok := t.numbers[string(name)]; ok {
		return n, nil
	}
	t.bytes += len(name)
	if len(t.names) == MaxFiles || t.bytes > maxNameBytes {
		return 0, errs.New(errs.TooLarge, "", "the trace has more than %d files, or more than %d MiB of file names", MaxFiles, maxNameBytes>>20).
			WithHint("use a part of the trace")
	}
	if t.numbers == nil {
		t.numbers = map[string]int32{}
	}
	n, own := int32(len(t.names)), string(name)
	t.names, t.numbers[own] = append(t.names, own), n
	return n, nil
}

// checkRange refuses a request that no volume could serve.
func checkRange(op Op, offset, length int64) error {
	if op != OpDiscard && length > MaxLength {
		return errs.New(errs.InvalidArgument, "", "a request of %d bytes is 4 GiB or longer", length)
	}
	if length > layout.MaxVolumeBytes-offset {
		return errs.New(errs.InvalidArgument, "", "the request ends beyond 1 EiB")
	}
	return nil
}
