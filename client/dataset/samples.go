package dataset

import (
	"context"
	"crypto/sha256"
	"slices"
	"sort"

	"strake/client"
	"strake/client/dataset/internal/samples"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// SampleIndexVersion is the version of the index of samples that Import writes and Open reads.
const SampleIndexVersion = sampleIndexVersion

const sampleIndexVersion = samples.Version

// Samples are the lines, or the WebDataset samples, of some of a dataset's files. They are numbered
// from 0. Samples are safe for concurrent use, and take no memory for each sample.
type Samples struct {
	dataset *Dataset
	spans   []sampleSpan
	count   int64
	tar     bool
	files   [sha256.Size]byte // a hash of the selected files' numbers and sample counts, in order
}

// sampleSpan maps a range of selected samples, which begins at number start, to the samples of the index
// that begin at number first.
type sampleSpan struct{ start, first int64 }

// Sample is a line of a text file, or the members of a tar file whose paths are equal up to the
// first dot of their base names.
type Sample struct {
	File   int64 // the number of the file that holds it
	Offset int64 // where it starts in that file

	// Line has no line ending and no byte order mark. It is nil for a tar sample.
	Line []byte
	// Key is the common part of the members' paths.
	Key string
	// Fields has the members' data, keyed by the lower-case part of each base name after its first dot.
	Fields map[string][]byte
}

// Len returns the number of samples.
func (s *Samples) Len() int64 { return s.count }

// IsTar reports whether the samples come from tar files. Otherwise they are lines.
func (s *Samples) IsTar() bool { return s.tar }

// Read reads the samples with the given numbers as a batch. Errors: ErrOutOfRange, ErrCorrupt, and
// those of the Source.
func (s *Samples) Read(ctx context.Context, numbers []int64) ([]Sample, error) {
	locations, err := s.Locate(ctx, numbers)
	if err != nil {
		return nil, err
	}
	data, ranges := make([][]byte, len(locations)), make([]client.Range, 0, len(locations))
	for i, l := range locations {
		data[i] = make([]byte, l.Size)
		ranges = l.AppendRanges(ranges, data[i])
	}
	for batch := range slices.Chunk(ranges, client.MaxBatchRanges) {
		if err := s.dataset.src.ReadBatch(ctx, batch); err != nil {
			return nil, s.dataset.wrap(err)
		}
	}
	result := make([]Sample, len(locations))
	for i, l := range locations {
		if result[i], err = s.decode(l, data[i]); err != nil {
			return nil, s.dataset.wrap(err)
		}
	}
	return result, nil
}

func (s *Samples) decode(l SampleLocation, data []byte) (Sample, error) {
	if !s.tar {
		return Sample{File: l.File, Offset: l.Offset, Line: data}, nil
	}
	fields := map[string][]byte{}
	key, err := l.Fields(data, func(name string, start, end int64) { fields[name] = data[start:end:end] })
	return Sample{File: l.File, Offset: l.Offset, Key: key, Fields: fields}, err
}

// SampleLocation says where a sample lies, for a caller that reads it into a buffer of its own.
type SampleLocation struct {
	File   int64 // the number of the file that holds it
	Offset int64 // where it starts in that file
	Size   int64 // the buffer size that it needs, which for a tar sample includes the headers

	fileOffset int64
	sample     scan.Sample
}

// Locate finds samples without reading them. It loads the index pages that they need in batches.
// Errors are those of Read.
func (s *Samples) Locate(ctx context.Context, numbers []int64) ([]SampleLocation, error) {
	indexed := make([]int64, len(numbers))
	for i, n := range numbers {
		if n < 0 || n >= s.count {
			return nil, s.dataset.errorf(errs.OutOfRange, "there is no sample number %d: the files have %d samples", n, s.count)
		}
		span := s.spans[sort.Search(len(s.spans), func(i int) bool { return s.spans[i].start > n })-1]
		indexed[i] = span.first + n - span.start
	}
	found, err := s.dataset.samples.Locate(ctx, indexed)
	if err != nil {
		return nil, s.dataset.wrap(err)
	}
	locations := make([]SampleLocation, len(found))
	for i, l := range found {
		locations[i] = SampleLocation{File: l.File, Offset: l.Offset, Size: l.Size(), fileOffset: l.FileOffset, sample: l.Sample}
	}
	return locations, nil
}

// AppendRanges appends the reads of the dataset's Source that put the sample into buf, which must
// have at least Size bytes. That is one read, and another for each tar member that is a link.
func (l SampleLocation) AppendRanges(ranges []client.Range, buf []byte) []client.Range {
	add := func(e scan.Extent) {
		if e.Length > 0 {
			ranges = append(ranges, client.Range{Offset: l.fileOffset + e.Offset, Buf: buf[:e.Length:e.Length]})
			buf = buf[e.Length:]
		}
	}
	add(l.sample.Extent)
	for _, link := range l.sample.Links {
		add(link)
	}
	return ranges
}

// Fields takes the Size bytes of a tar sample, and returns its key. It calls visit for each field,
// whose content is data[start:end]. Errors: ErrCorrupt.
func (l SampleLocation) Fields(data []byte, visit func(name string, start, end int64)) (key string, _ error) {
	key, fields, ok := l.sample.Fields(data)
	if !ok {
		return "", samples.Damaged("file %d has no tar sample at offset %d", l.File, l.Offset)
	}
	for _, f := range fields {
		visit(f.Name, f.Offset, f.Offset+f.Length)
	}
	return key, nil
}
