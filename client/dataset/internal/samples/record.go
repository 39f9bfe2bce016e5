package samples

import (
	"encoding/binary"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// The records consist of unsigned varints:
//
//	tree    key                     value
//	files   file's number           | kind | first sample | samples | problem ... |
//	runs    first sample's number   | file's number | file's offset | samples | sample ... |
//
//	sample: | length<<2 + flags | gap, if newGap | links, if hasLinks | offset, length of each link |
//
// A gap is the distance from the end of the run's previous sample, or from the start of the file.
// It is stored only if it differs from the previous gap, so most lines take one or two bytes.
const (
	// Version is the format version of the index of samples.
	Version = 1

	newGap   = 1
	hasLinks = 2
	flagBits = 2

	// A run ends at either limit. Longer runs take less space, and more time to search.
	runSamples = 128
	runBytes   = 400

	maxProblemBytes = 2000
	// maxNumber keeps sums of decoded numbers from overflowing.
	maxNumber = 1 << 60
)

// File describes the samples of a regular file.
type File struct {
	Kind         scan.Kind
	First, Count int64
	// Problem, if not empty, says why the file could not be indexed.
	Problem string
}

func (f File) append(p []byte) []byte {
	if f.Kind == scan.None {
		return p
	}
	return append(appendNumbers(p, int64(f.Kind), f.First, f.Count), f.Problem[:min(len(f.Problem), maxProblemBytes)]...)
}

func decodeFile(p []byte) (File, error) {
	if len(p) == 0 {
		return File{}, nil
	}
	d := decoder{rest: p}
	f := File{Kind: scan.Kind(d.number()), First: d.number(), Count: d.number()}
	f.Problem = string(d.rest)
	if d.bad || f.Kind == scan.None || f.Kind > scan.JSON {
		return File{}, Damaged("the record of a file is malformed")
	}
	return f, nil
}

// runEncoder encodes the samples of a run.
type runEncoder struct {
	data     []byte
	count    int64
	end, gap int64 // the end of the last sample, and the gap before it
}

func (e *runEncoder) add(s scan.Sample) {
	head, gap := s.Length<<flagBits, s.Offset-e.end
	if gap != e.gap {
		head |= newGap
	}
	if len(s.Links) > 0 {
		head |= hasLinks
	}
	e.data = appendNumbers(e.data, head)
	if head&newGap != 0 {
		e.data = appendNumbers(e.data, gap)
	}
	if head&hasLinks != 0 {
		e.data = appendNumbers(e.data, int64(len(s.Links)))
	}
	for _, link := range s.Links {
		e.data = appendNumbers(e.data, link.Offset, link.Length)
	}
	e.count++
	e.end, e.gap = s.Offset+s.Length, gap
}

func (e *runEncoder) full() bool { return e.count == runSamples || len(e.data) >= runBytes }

// run decodes a record of the tree of runs.
type run struct {
	decoder
	first, count     int64
	file, fileOffset int64
	end, gap         int64 // the end of the last decoded sample, and the gap before it
}

func decodeRun(record index.Raw) (run, error) {
	r := run{decoder: decoder{rest: record.Value}, first: record.Key}
	r.file, r.fileOffset, r.count = r.number(), r.number(), r.number()
	if r.bad || r.count == 0 || r.count > runSamples || r.first < 0 {
		return run{}, r.malformed()
	}
	return r, nil
}

// next decodes a sample. It sets bad unless the sample lies in the first size bytes of the file.
func (r *run) next(size int64) (s scan.Sample) {
	head := r.number()
	if head&newGap != 0 {
		r.gap = r.number()
	}
	s.Offset, s.Length = r.end+r.gap, head>>flagBits
	r.end = s.Offset + s.Length
	if head&hasLinks != 0 {
		s.Links = r.links(size)
	}
	r.bad = r.bad || r.end > size || s.Size() > scan.MaxSampleBytes
	return s
}

func (r *run) links(size int64) []scan.Extent {
	count := r.number()
	if count > scan.MaxLinks {
		r.bad = true
		return nil
	}
	links := make([]scan.Extent, count)
	for i := range links {
		link := scan.Extent{Offset: r.number(), Length: r.number()}
		r.bad = r.bad || link.Offset+link.Length > size || link.Length > scan.MaxSampleBytes
		links[i] = link
	}
	return links
}

func (r *run) malformed() error { return Damaged("the run at sample %d is malformed", r.first) }

// decoder decodes varints. After an error, bad stays set.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) number() int64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 || v > maxNumber {
		d.bad = true
		return 0
	}
	d.rest = d.rest[n:]
	return int64(v)
}

func appendNumbers(p []byte, numbers ...int64) []byte {
	for _, n := range numbers {
		p = binary.AppendUvarint(p, uint64(n))
	}
	return p
}

// Damaged returns the error for an index of samples that is corrupt.
func Damaged(format string, args ...any) error {
	return errs.New(errs.Corrupt, "", "the index of samples is corrupt: "+format, args...).
		WithHint("the files do not depend on it: `strake dataset import NAME@NEW --base NAME@TAG --index` builds another")
}
