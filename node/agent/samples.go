package agent

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"

	"strake/client"
	"strake/client/dataset"
	"strake/internal/errs"
	wire "strake/proto/agent"
)

// keptSelections is how many selections of samples an open dataset remembers.
const keptSelections = 64

// sampleMethods returns the methods that serve the samples in a dataset's sample index: lines of text, or
// tar samples.
func sampleMethods() methods {
	return methods{"samples.open": method(openSamples), "samples.locate": method(locateSample)}
}

// selections remembers a dataset's latest selections, so that the workers of a data loader do not
// each match the patterns against all names again.
type selections struct {
	mu     sync.Mutex
	latest []selection // guarded by mu; oldest first
}

type selection struct {
	patterns []string
	samples  *dataset.Samples
}

func (s *selections) get(ctx context.Context, d *dataset.Dataset, patterns []string) (*dataset.Samples, error) {
	if known := s.find(patterns); known != nil {
		return known, nil
	}
	samples, err := d.Samples(ctx, patterns...)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.latest) == keptSelections {
		s.latest = slices.Delete(s.latest, 0, 1)
	}
	s.latest = append(s.latest, selection{patterns, samples})
	return samples, nil
}

func (s *selections) find(patterns []string) *dataset.Samples {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, known := range s.latest {
		if slices.Equal(known.patterns, patterns) {
			return known.samples
		}
	}
	return nil
}

type samplesHandle struct {
	wire.Handle
	Tar bool `json:"tar"`
}

// openSamples opens a dataset with a handle on which READ_SAMPLES reads the selected samples
// instead of whole files.
func openSamples(ctx context.Context, c *session, p struct {
	Name, Class string
	ExpectID    string `json:"expect_id"`
	Patterns    []string
}) (samplesHandle, error) {
	v, err := c.openVolume(ctx, wire.Open{Name: p.Name, Class: p.Class, ExpectID: p.ExpectID, Dataset: true})
	if err != nil {
		return samplesHandle{}, err
	}
	if v.samples, err = v.dataset.selections.get(ctx, v.dataset.Dataset, p.Patterns); err != nil {
		return samplesHandle{}, errors.Join(err, v.close(ctx))
	}
	number, err := c.hold(v)
	if err != nil {
		return samplesHandle{}, err
	}
	return samplesHandle{v.describe(number), v.samples.IsTar()}, nil
}

type samplePlace struct {
	Path   string `json:"path"`
	Offset int64  `json:"offset"`
	Size   int64  `json:"size"`
}

func locateSample(ctx context.Context, c *session, p struct {
	Handle uint32
	Sample int64
}) (samplePlace, error) {
	v, err := held[*volume](c, p.Handle)
	if err != nil {
		return samplePlace{}, err
	}
	if v.samples == nil {
		return samplePlace{}, errs.New(errs.InvalidArgument, "", "%s was not opened with samples.open", v.Name())
	}
	found, err := v.samples.Locate(ctx, []int64{p.Sample})
	if err != nil {
		return samplePlace{}, err
	}
	file, err := v.dataset.File(ctx, found[0].File)
	return samplePlace{file.Name, found[0].Offset, found[0].Size}, err
}

// readIndexed serves READ_SAMPLES on a handle of samples.open. It lays the samples out back to back
// in buf. The result has the lengths of lines, or else the layout of tar samples.
func (r *request) readIndexed(ctx context.Context, t target, numbers []int64, buf []byte) error {
	locations, err := t.volume.samples.Locate(ctx, numbers)
	if err != nil {
		return err
	}
	for _, l := range locations {
		r.value += uint64(l.Size)
	}
	if err := r.checkRoom(buf); err != nil {
		return err
	}
	r.batch, r.result = r.batch[:0], make([]byte, 0, 8*len(locations))
	free := buf
	for _, l := range locations {
		r.batch, free = l.AppendRanges(r.batch, free), free[l.Size:]
		r.result = wire.AppendNumbers(r.result, uint64(l.Size))
	}
	for batch := range slices.Chunk(r.batch, client.MaxBatchRanges) { // Each link in a tar adds a range.
		if err := t.volume.reader.ReadBatchIn(ctx, t.class, batch); err != nil {
			return err
		}
	}
	if t.volume.samples.IsTar() {
		r.result, err = tarLayout(ctx, t.volume.dataset.Dataset, locations, buf)
	}
	return err
}

// tarLayout describes the tar samples in buf:
//
//	| count of numbers | numbers | strings, each ended by a zero byte |
//
// A sample's numbers are its count of fields, and the start and the end of each in buf. Its strings
// are the path of its file, its key, and the name of each field.
func tarLayout(ctx context.Context, d *dataset.Dataset, locations []dataset.SampleLocation, buf []byte) ([]byte, error) {
	fileNumbers := make([]int64, len(locations))
	for i, l := range locations {
		fileNumbers[i] = l.File
	}
	files, err := d.Files(ctx, fileNumbers)
	if err != nil {
		return nil, err
	}
	var numbers []uint64
	var text []byte
	var at int64
	for i, l := range locations {
		var names []string
		var bounds []uint64
		key, err := l.Fields(buf[at:at+l.Size], func(name string, start, end int64) {
			names, bounds = append(names, name), append(bounds, uint64(at+start), uint64(at+end))
		})
		if err != nil {
			return nil, errs.Wrap(err, "read %s", files[i].Name)
		}
		numbers = append(append(numbers, uint64(len(names))), bounds...)
		text = append(text, files[i].Name+"\x00"+key+"\x00"+strings.Join(names, "\x00")+"\x00"...)
		if 8*(1+len(numbers))+len(text) > wire.MaxReplyBody {
			return nil, errs.New(errs.TooLarge, "", "the names of the samples have more than %d bytes", wire.MaxReplyBody).WithHint("split the batch")
		}
		at += l.Size
	}
	return slices.Concat(wire.AppendNumbers(nil, uint64(len(numbers))), wire.AppendNumbers(nil, numbers...), text), nil
}
