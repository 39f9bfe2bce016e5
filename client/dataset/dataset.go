package dataset

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"strake/client"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/samples"
	"strake/internal/errs"
)

// FormatVersion is the version of the index that Import writes and Open reads.
const FormatVersion = formatVersion

const formatVersion = index.Version

// Limits of a dataset.
const (
	MaxEntries        = 1 << 30 // files, directories and symbolic links
	MaxNameBytes      = 4095    // length of a path, and of a symbolic link's target
	MaxComponentBytes = 255     // length of each path component
)

const defaultCacheBytes = 256 << 20

// Source is the content of a tag. [client.Volume] implements it.
type Source interface {
	Size() int64
	// ReadBatch fills every range, or fails.
	ReadBatch(ctx context.Context, ranges []client.Range) error
}

// Options configure Open.
type Options struct {
	// Name identifies the dataset in errors.
	Name string
	// CacheBytes limits the cache of index pages, which fills on demand. The default
	// of 256 MiB holds the index of about ten million files. The index of samples has a second
	// cache of this size, which holds about 100 million samples.
	CacheBytes int64
}

// Dataset is an open dataset. It is valid as long as its Source, and needs no Close.
type Dataset struct {
	name    string
	src     Source
	trailer index.Trailer
	index   *index.Reader
	// samples is nil if there is no index of samples, or if samplesErr says why it is unusable.
	samples    *samples.Reader
	samplesErr error
}

// Info summarizes a dataset.
type Info struct {
	Files         int64 `json:"files"`
	Directories   int64 `json:"directories"` // excluding the root
	Symlinks      int64 `json:"symlinks"`
	Bytes         int64 `json:"bytes"`     // sum of the files' sizes
	TarBytes      int64 `json:"tar_bytes"` // including headers and padding
	IndexBytes    int64 `json:"index_bytes"`
	FormatVersion int   `json:"format_version"`

	// These are 0 unless the dataset has an index of samples.
	Samples            int64 `json:"samples,omitempty"`
	SampleIndexBytes   int64 `json:"sample_index_bytes,omitempty"`
	SampleIndexVersion int   `json:"sample_index_version,omitempty"`
}

// Entry describes a regular file, a directory or a symbolic link.
type Entry struct {
	Name    string // the full path, without a leading slash; "" is the root
	Mode    fs.FileMode
	ModTime time.Time
	Size    int64 // length of a file's data
	Offset  int64 // where a file's data starts in the Source
	// Number is a file's number. The files at any depth below a directory have the
	// numbers from Number up to but excluding Number+Files.
	Number, Files int64
	Target        string // a symbolic link's target
	// ID identifies the entry within this version of the dataset. The root has RootID.
	ID uint64

	direct int64 // files in the directory itself
}

// RootID is the ID of the root directory.
const RootID = 1

// Open opens the dataset in src with one read. Errors: ErrInvalidArgument if src is not
// a dataset, ErrVersion, ErrCorrupt, and those of src.
func Open(ctx context.Context, src Source, o Options) (*Dataset, error) {
	if o.CacheBytes <= 0 {
		o.CacheBytes = defaultCacheBytes
	}
	op := "open dataset"
	if o.Name != "" {
		op += " " + o.Name
	}
	t, found, err := readTrailer(ctx, src, src.Size()-index.TrailerSize)
	switch {
	case err != nil:
		return nil, errs.Wrap(err, "%s", op)
	case !found:
		return nil, errs.New(errs.InvalidArgument, op, "it is not a dataset: it has no index").
			WithHint("create a dataset with `strake dataset import NAME@TAG SOURCE`, or read these bytes with `strake volume export`")
	case t.State != index.Complete:
		return nil, errs.New(errs.InvalidArgument, op, "it is not a dataset: it holds an unfinished import").
			WithHint("run the same `strake dataset import` again to finish it")
	}
	d := &Dataset{name: o.Name, src: src, trailer: t, index: index.NewReader(fetchPages(src, t.Offset), t.Pages, o.CacheBytes)}
	if t.Samples.Version != 0 {
		d.samples, d.samplesErr = samples.NewReader(t, src.Size()-index.TrailerSize, fetchPages(src, t.SamplesOffset()), o.CacheBytes)
	}
	return d, nil
}

func readAt(ctx context.Context, src Source, p []byte, offset int64) error {
	return src.ReadBatch(ctx, []client.Range{{Offset: offset, Buf: p}})
}

func readTrailer(ctx context.Context, src Source, offset int64) (_ index.Trailer, found bool, _ error) {
	if offset < 0 {
		return index.Trailer{}, false, nil
	}
	p := make([]byte, index.TrailerSize)
	if err := readAt(ctx, src, p, offset); err != nil {
		return index.Trailer{}, false, err
	}
	t, err := index.DecodeTrailer(p, offset)
	if errors.Is(err, errs.NotFound) {
		return t, false, nil
	}
	return t, err == nil, err
}

// fetchPages reads the pages of an index that starts at offset.
func fetchPages(src Source, offset int64) index.Fetch {
	return func(ctx context.Context, pages []int64, bufs [][]byte) error {
		ranges := make([]client.Range, len(pages))
		for i, n := range pages {
			ranges[i] = client.Range{Offset: offset + n*int64(len(bufs[i])), Buf: bufs[i]}
		}
		return src.ReadBatch(ctx, ranges)
	}
}

// Len returns the number of regular files.
func (d *Dataset) Len() int64 { return d.trailer.Files.Records }

// Info returns the dataset's totals. It does no I/O.
func (d *Dataset) Info() Info { return infoOf(d.trailer) }

// MembersEnd returns the offset at which the tar's last member ends, and its end marker starts.
func (d *Dataset) MembersEnd() int64 { return d.trailer.MembersEnd }

func infoOf(t index.Trailer) Info {
	return Info{Files: t.Files.Records, Directories: t.Nodes.Records - t.Links - 1, Symlinks: t.Links, Bytes: t.Bytes,
		TarBytes: t.Offset, IndexBytes: t.Pages * index.PageSize, FormatVersion: FormatVersion,
		Samples: t.Samples.Count, SampleIndexBytes: t.Samples.Pages * index.SamplePageSize, SampleIndexVersion: int(t.Samples.Version)}
}

// ReadFiles reads the data of files[i] into the start of bufs[i], in one batch of at most
// [client.MaxBatchRanges] files. Errors: ErrInvalidArgument if an entry is not a regular
// file or its buffer is too short, and those of the Source.
func (d *Dataset) ReadFiles(ctx context.Context, files []Entry, bufs [][]byte) error {
	if len(files) != len(bufs) {
		return d.errorf(errs.InvalidArgument, "%d files need as many buffers, not %d", len(files), len(bufs))
	}
	ranges := make([]client.Range, 0, len(files))
	for i, e := range files {
		switch {
		case !e.Mode.IsRegular():
			return d.notRegular(e)
		case int64(len(bufs[i])) < e.Size:
			return d.errorf(errs.InvalidArgument, "%q has %d bytes, but its buffer holds %d", e.Name, e.Size, len(bufs[i]))
		case e.Size > 0:
			ranges = append(ranges, client.Range{Offset: e.Offset, Buf: bufs[i][:e.Size]})
		}
	}
	if len(ranges) == 0 {
		return nil
	}
	return d.wrap(d.src.ReadBatch(ctx, ranges))
}

// ReadAt reads a file's data from offset into p, and returns the number of bytes read. That
// is less than len(p) only at the end of the file, which is not an error.
func (d *Dataset) ReadAt(ctx context.Context, file Entry, p []byte, offset int64) (int, error) {
	switch {
	case !file.Mode.IsRegular():
		return 0, d.notRegular(file)
	case offset < 0:
		return 0, d.errorf(errs.OutOfRange, "the offset %d is negative", offset)
	case offset >= file.Size || len(p) == 0:
		return 0, nil
	}
	p = p[:min(int64(len(p)), file.Size-offset)]
	if err := readAt(ctx, d.src, p, file.Offset+offset); err != nil {
		return 0, d.wrap(err)
	}
	return len(p), nil
}

func (d *Dataset) notRegular(e Entry) error {
	err := d.errorf(errs.InvalidArgument, "%q is not a regular file", "/"+e.Name).WithHint("`strake dataset ls NAME@TAG` lists the files")
	return errs.NotAFile.Mark(err)
}

func (d *Dataset) op() string {
	if d.name == "" {
		return "read dataset"
	}
	return "read dataset " + d.name
}

func (d *Dataset) errorf(kind errs.Kind, format string, args ...any) *errs.Error {
	return errs.New(kind, d.op(), format, args...)
}

func (d *Dataset) wrap(err error) error {
	if err == nil {
		return nil
	}
	return errs.Wrap(err, "%s", d.op())
}

// fileEntry converts a record of the tree of files.
func (d *Dataset) fileEntry(r index.Record, err error) (Entry, error) {
	if err == nil && (r.Type() != index.TypeFile || r.Offset+r.Size > d.trailer.FilesEnd) {
		err = index.Damaged("file %d lies outside the tar", r.Number)
	}
	if err != nil {
		return Entry{}, d.wrap(err)
	}
	return Entry{Name: r.Key, Mode: fs.FileMode(r.Mode).Perm(), ModTime: time.Unix(r.Time, 0), Size: r.Size, Offset: r.Offset,
		Number: r.Number, ID: uint64(RootID + d.trailer.Nodes.Records + r.Number)}, nil
}

// nodeEntry converts a record of the tree of directories and symbolic links.
func (d *Dataset) nodeEntry(r index.Record, err error) (Entry, error) {
	if err == nil && (r.Type() == index.TypeFile || r.First+r.Files > d.Len()) {
		err = index.Damaged("directory %d is malformed", r.Number)
	}
	if err != nil {
		return Entry{}, d.wrap(err)
	}
	mode := fs.ModeDir
	if r.Type() == index.TypeSymlink {
		mode = fs.ModeSymlink
	}
	return Entry{Name: index.NodeName(r.Key), Mode: mode | fs.FileMode(r.Mode).Perm(), ModTime: time.Unix(r.Time, 0),
		Number: r.First, Files: r.Files, direct: r.Direct, Target: r.Target, ID: uint64(RootID + r.Number)}, nil
}
