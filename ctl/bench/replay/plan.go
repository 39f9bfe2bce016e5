package replay

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"iter"
	"maps"
	"math/bits"
	"os"
	"slices"
	"time"

	"strake/ctl/profile/iotrace"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// fileAlignment is where files begin in the volume, so that requests keep their alignment.
	fileAlignment = 4 << 20
	// maxGroups bounds the memory of a plan, to about 200 MiB.
	maxGroups = 1 << 22
	// spooledBytes is the size of a request in the temporary file.
	spooledBytes = 32

	shorterHint = "replay the start of the trace with --requests, or one file of it with --only"
)

// Plan is a trace that is ready to be replayed. Close it.
type Plan struct {
	spool    *os.File
	out      *bufio.Writer
	requests int64
	limit    int64 // upper bound of touched
	touched  int64 // bytes of the distinct blocks that are read or written
	groups   map[group]blocks
	ends     []int64 // the end offset of each file
	longest  int64   // length of the longest read or write
}

// group is 64 blocks of a file.
type group struct {
	number int64
	file   int32
}

// blocks has a bit for each block of a group.
type blocks struct{ touched, read uint64 }

// NewPlan returns an empty plan with its temporary file in dir. It will refuse a trace that
// touches more than limit bytes.
func NewPlan(dir string, limit int64) (*Plan, error) {
	f, err := os.CreateTemp(dir, "strake-replay-")
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "create a temporary file")
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(errs.As(err, errs.Unavailable, "create a temporary file"), f.Close())
	}
	return &Plan{spool: f, out: bufio.NewWriterSize(f, 1<<20), limit: limit, groups: map[group]blocks{}}, nil
}

// Close releases the temporary file.
func (p *Plan) Close() { _ = p.spool.Close() }

// Requests is the number of requests.
func (p *Plan) Requests() int64 { return p.requests }

// Add appends a request. Errors: OutOfRange, Unavailable.
func (p *Plan) Add(r iotrace.Record) error {
	for int(r.File) >= len(p.ends) {
		p.ends = append(p.ends, 0)
	}
	p.ends[r.File] = max(p.ends[r.File], r.Offset+r.Length)
	if r.Op == iotrace.OpRead || r.Op == iotrace.OpWrite {
		p.touch(r)
	}
	switch {
	case p.touched > p.limit:
		return errs.New(errs.OutOfRange, "", "up to request %d it touches more than %s, which the replay would have to store", p.requests+1, layout.SizeText(uint64(p.limit))).
			WithHint("raise --size if the cell has room, or %s", shorterHint)
	case len(p.groups) > maxGroups:
		return errs.New(errs.OutOfRange, "", "up to request %d it is spread over more than 1 TiB", p.requests+1).WithHint(shorterHint)
	}
	p.requests++
	b := p.out.AvailableBuffer()
	for _, v := range [...]int64{int64(r.Start), r.Offset, r.Length, int64(r.File)<<8 | int64(r.Op)} {
		b = binary.LittleEndian.AppendUint64(b, uint64(v))
	}
	_, err := p.out.Write(b)
	return errs.As(err, errs.Unavailable, "write a temporary file")
}

func (p *Plan) touch(r iotrace.Record) {
	p.longest = max(p.longest, r.Length)
	for number, mask := range r.Blocks() {
		key := group{number, r.File}
		b := p.groups[key]
		p.touched += int64(bits.OnesCount64(mask&^b.touched)) * layout.BlockSize
		b.touched |= mask
		if r.Op == iotrace.OpRead {
			b.read |= mask
		}
		p.groups[key] = b
	}
}

// placement returns where each file begins in the volume, and the volume's size.
func (p *Plan) placement() (bases []int64, size int64, err error) {
	for _, end := range p.ends {
		bases = append(bases, size)
		size += (end + fileAlignment - 1) / fileAlignment * fileAlignment
		if size > layout.MaxVolumeBytes {
			return nil, 0, errs.New(errs.OutOfRange, "replay", "the trace's files are together larger than a volume can be").WithHint(shorterHint)
		}
	}
	return bases, max(size, fileAlignment), nil
}

// readRanges yields the offset and length of each run of blocks that the trace reads, in the
// volume's order. A run is at most fileAlignment bytes long.
func (p *Plan) readRanges(bases []int64) iter.Seq2[int64, int64] {
	return func(yield func(int64, int64) bool) {
		var start, end int64
		for _, g := range slices.SortedFunc(maps.Keys(p.groups), func(a, b group) int { return cmp.Or(cmp.Compare(a.file, b.file), cmp.Compare(a.number, b.number)) }) {
			for mask := p.groups[g].read; mask != 0; mask &= mask - 1 {
				at := bases[g.file] + g.number*iotrace.GroupBytes + int64(bits.TrailingZeros64(mask))*layout.BlockSize
				if at != end || at%fileAlignment == 0 {
					if end > start && !yield(start, end-start) {
						return
					}
					start = at
				}
				end = at + layout.BlockSize
			}
		}
		if end > start {
			yield(start, end-start)
		}
	}
}

// each visits the requests in order, with their offsets in the volume.
func (p *Plan) each(bases []int64, visit func(iotrace.Record) error) error {
	if err := p.out.Flush(); err != nil {
		return errs.As(err, errs.Unavailable, "write a temporary file")
	}
	in := bufio.NewReaderSize(io.NewSectionReader(p.spool, 0, p.requests*spooledBytes), 1<<20)
	var b [spooledBytes]byte
	field := func(i int) int64 { return int64(binary.LittleEndian.Uint64(b[8*i:])) }
	for range p.requests {
		if _, err := io.ReadFull(in, b[:]); err != nil {
			return errs.As(err, errs.Unavailable, "read a temporary file")
		}
		if err := visit(iotrace.Record{Start: time.Duration(field(0)), Offset: bases[field(3)>>8] + field(1), Length: field(2), Op: iotrace.Op(field(3))}); err != nil {
			return err
		}
	}
	return nil
}
