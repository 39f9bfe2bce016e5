package dataset

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/dataset/internal/extsort"
	"strake/client/dataset/internal/glob"
	"strake/client/dataset/internal/index"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	defaultWorkers = 16
	// MaxWorkers is the limit of ImportOptions.Workers. Each worker holds up to 8 MiB.
	MaxWorkers = 256

	// checkpointBytes is how much an import appends before it records its progress.
	checkpointBytes = 64 << 20
	// sortBytes is the memory of each sorter.
	sortBytes = 32 << 20
	// stopTimeout bounds the last checkpoint of an import that failed or was canceled.
	stopTimeout = 3 * time.Second
)

// ImportOptions configure Import. The zero value works.
type ImportOptions struct {
	K, M       int    // geometry of a new volume, as in client.VolumeOptions
	Tier       string // tier of a new volume, as in client.VolumeOptions
	Class      string // QoS class of the import's I/O; "" is the volume's
	Overcommit bool   // let the volume's size exceed the cell's capacity
	Force      bool   // take the volume's lease from another writer
	// Dereference imports what the symbolic links in a directory point to, instead of the links. With
	// Index, a link stays a link if it leads to another directory of the same input, or to a file there
	// with the same kind of samples, because a copy would repeat those samples.
	Dereference bool
	// KeepLinks stores the symbolic links of the inputs that lead out of the dataset. Otherwise the import
	// refuses them, because the version would lack their data.
	KeepLinks bool
	// Base is a version, volume@tag, whose entries the new version inherits, unless an input has a file or
	// link of the same name. With a Base, the inputs may be empty. The files of a version in the same
	// volume are neither read nor written. If later imports have changed them, the volume is first rolled
	// back to Base, which gives it a new ID. A cell that is not finalized cannot do that, so the import
	// stores those files again. The new version also inherits the base's [VersionOptions].
	Base string
	// Exclude leaves out the entries of the inputs and of Base whose paths in the dataset match a
	// pattern, and everything below them. Patterns are those of path.Match, with ** for any number of
	// directories. A pattern without a slash matches at any depth, and one that ends in a slash matches
	// only directories. The import fails if a pattern was evidently meant for a path outside the dataset,
	// or leaves out a directory of both Base and the inputs without being in Remove too.
	Exclude []string
	// Remove has patterns, like those of Exclude, that apply only to Base, so that the inputs can replace
	// a directory. Each must match an entry.
	Remove []string
	// Unmatched, if not nil, is called at the end of a successful import for each pattern of Exclude
	// that matched nothing. Patterns are not tried below a local directory that was left out.
	Unmatched func(pattern string)
	// Prefix is the directory of the dataset that the inputs go into. It does not apply to the entries of Base.
	Prefix string
	// Index adds an index of the samples in the files, for [Dataset.Samples]: the WebDataset samples
	// in *.tar, and the lines that are not blank in *.jsonl, *.ndjson, *.txt, and in *.json if each
	// is an object. A tar file that is itself an input is then stored whole, as a shard. Index is
	// implied by Lines, and by a Base that has such an index, whose files are not scanned again. If a release
	// up to 0.6.0 built that index, setting Index scans them by today's rules.
	Index bool
	// Lines has patterns, like those of Exclude, for other files to index as lines of text.
	Lines []string
	// Unindexed, if not nil, is called for each file that is of an indexed kind but is stored without
	// samples, such as indented JSON. Selecting that file fails for the same reason.
	Unindexed func(name, reason string)
	// KeepBroken treats the broken files of the inputs, such as a truncated shard, in that way too.
	// Otherwise the import refuses them.
	KeepBroken bool
	// Summary, if not nil, is called at the end of a successful import with an index of samples. Its groups
	// account for every regular file of the version.
	Summary func([]FileGroup)
	// Decompress stores the files named *.gz, *.zst, *.bz2 and *.xz, including those of Base,
	// decompressed and without that suffix. It needs up to 4 GiB in TempDir, and room for the
	// largest such file that is a member of an archive.
	Decompress bool
	// KeepCompressed keeps the version from inheriting Decompress from Base.
	KeepCompressed bool
	// LargeWindow raises the limit for the windows of zstd and xz from 128 MiB to 2 GiB. Two files are then
	// decompressed at once, and each may take that much memory.
	LargeWindow bool
	// Parquet stores each file named *.parquet, including those of Base, as JSON Lines (*.jsonl), or as a
	// WebDataset shard (*.tar) if it has binary columns. It implies Index, and needs the same room in TempDir as
	// Decompress. docs/guides/parquet.md specifies the result.
	Parquet bool
	// Columns names the top-level columns that Parquet keeps, in order. If it is nil, those of Base apply.
	// If it is empty, all are kept.
	Columns []string
	// KeepParquet stores Parquet files as they are, and keeps the version from inheriting Parquet from Base.
	// An import with Index needs either Parquet or KeepParquet if an input has such a file.
	KeepParquet bool
	// Unpacking, if not nil, is called every few seconds while the import waits for a large file to be
	// decompressed or converted, with the bytes that the file has given so far.
	Unpacking func(name string, bytes int64)
	// Workers is the number of parallel file reads and volume writes; 0 means 16.
	Workers int
	// TempDir holds sorted names and indexes during the import; "" is os.TempDir.
	TempDir string
	// Progress, if not nil, is called often, from the goroutine that called Import.
	Progress func(Progress)
}

func (o *ImportOptions) newSorter() *extsort.Sorter { return extsort.New(o.TempDir, sortBytes) }

// Phase is what an import is doing.
type Phase string

// The phases, in order.
const (
	PhaseScan  Phase = "scan"  // listing what an interrupted import has stored
	PhaseCopy  Phase = "copy"  // reading the inputs
	PhaseIndex Phase = "index" // writing the index and the padding
)

// Progress reports how far an import has got.
type Progress struct {
	Phase Phase
	Files int64 // regular files found in the inputs
	Bytes int64 // how much of the volume this phase has covered
}

// ImportResult describes a completed import.
type ImportResult struct {
	Name string `json:"name"`
	Info
	// WrittenBytes is the data that the import sent to the cell, including headers and the index.
	WrittenBytes int64 `json:"written_bytes"`
	// ComparedWith is the base, or else the volume's newest version, if there is one. The counts are
	// of regular files. A file was replaced if its bytes differ, whatever its mode and time.
	ComparedWith  string `json:"compared_with,omitempty"`
	AddedFiles    int64  `json:"added_files"`
	ReplacedFiles int64  `json:"replaced_files"`
	RemovedFiles  int64  `json:"removed_files"`
	// KeptFiles counts the files that kept their place in the volume.
	KeptFiles int64 `json:"kept_files"`
	// Skipped counts devices, FIFOs and sockets, which a dataset cannot hold.
	Skipped int64 `json:"skipped"`
	// Excluded counts the entries that were left out. Those below a local directory that was left out do not count.
	Excluded int64 `json:"excluded"`
	// ExcludedFromInputs counts those of them that are not entries of the base.
	ExcludedFromInputs int64 `json:"excluded_from_sources"`
	// ExternalSymlinks counts the symbolic links that point out of the dataset.
	ExternalSymlinks int64 `json:"external_symlinks"`
	// Resumed reports that the volume held an unfinished import.
	Resumed bool `json:"resumed"`
	// DecompressedFiles counts the files that were stored decompressed.
	DecompressedFiles int64 `json:"decompressed_files,omitempty"`
	// ConvertedFiles counts the Parquet files that were stored as JSON Lines or as shards.
	ConvertedFiles int64 `json:"converted_files,omitempty"`
	// ColumnsDiffer reports that the base's Parquet files were converted with other columns.
	ColumnsDiffer bool `json:"columns_differ,omitempty"`
	// ScannedFiles counts the files that were scanned for samples.
	ScannedFiles int64 `json:"scanned_files,omitempty"`
	// UnindexedFiles counts the files that should have samples, but could not be indexed.
	UnindexedFiles int64 `json:"unindexed_files,omitempty"`
}

// importer is the state of one import. Only the goroutine that called Import uses it.
type importer struct {
	o         *ImportOptions
	target    *target
	copier    *copier
	previous  *localIndex
	base      *base // may be nil
	exclude   *exclusions
	stored    index.Options
	topModes  map[string]int64 // the permissions of the directories that inputs go into
	links     *extsort.Sorter  // the inputs' symbolic links that may lead out of the dataset
	refused   refusals
	entries   *extsort.Sorter // by catalog key
	indexer   *indexer        // may be nil
	unpacking []unpacking     // oldest first
	latest    *base           // the newest version, if there is no base; may be nil
	changes   changes
	// replacedParquet has the Parquet files of the base for which an input has one of the same name.
	replacedParquet map[string]bool

	end          int64 // where the next new member goes
	checkpointed int64 // the FilesEnd that is durable
	count        int64 // the number of entries
	hardLinks    int64
	header       []byte
	progress     Progress
	result       ImportResult
}

// Import stores the union of the inputs as the dataset name, which is volume@tag. It creates
// and grows the volume. If the volume holds an earlier version or an unfinished import, only
// the differences are written. A failed import creates no tag and affects no existing tag.
// If it created the volume and stored no file, it removes the volume, unless it was canceled.
//
// Errors: ErrExists (the tag), ErrConflict (the volume holds other data, or a file changed
// while it was read), ErrInvalidArgument and ErrTooLarge (an input or a name in it),
// ErrCorrupt (an archive or a broken file), ErrNotFound (an input), ErrLeaseHeld, ErrNoSpace. If it refuses
// several files, the error lists them and has the kind of the first.
func Import(ctx context.Context, cell *client.Cell, name string, o ImportOptions, inputs ...Input) (ImportResult, error) {
	result, err := importDataset(ctx, cell, name, &o, inputs)
	var host *fs.PathError
	switch {
	case err == nil:
		return result, nil
	case ctx.Err() != nil:
		err = &errs.Error{Kind: errs.KindOf(ctx.Err()), Cause: ctx.Err(), Hint: "run the same import again to resume it"}
	case errs.KindOf(err) == errs.Internal && errors.As(err, &host): // errors of inputs have a kind
		err = &errs.Error{Op: "use a temporary file", Kind: errs.KindOf(hostError(err)), Cause: err,
			Hint: "set TMPDIR to a writable directory with about 200 bytes free for each file, 8 for each sample, and 4 GiB for --decompress or --parquet"}
	}
	return ImportResult{}, errs.Wrap(err, "import %s", name)
}

func importDataset(ctx context.Context, cell *client.Cell, name string, o *ImportOptions, inputs []Input) (ImportResult, error) {
	n, err := checkImport(ctx, cell, name, o, inputs)
	if err != nil {
		return ImportResult{}, err
	}
	if err := cell.CheckImport(ctx, layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume}.In(cell.Tenant())); errs.KindOf(err) == errs.NoSpace {
		return ImportResult{}, err // fail now, rather than have the tag refused after all the work
	}
	patterns, err := newExclusions(o)
	if err != nil {
		return ImportResult{}, err
	}
	from, err := openBase(ctx, cell, o)
	if err != nil {
		return ImportResult{}, err
	}
	defer from.close(ctx)
	stored, err := o.inherit(from)
	if err != nil {
		return ImportResult{}, err
	}
	if err := checkSources(ctx, o, from, inputs); err != nil {
		return ImportResult{}, err
	}
	t, err := openTarget(ctx, cell, layout.VolumeName{Tenant: n.Tenant, Volume: n.Volume}.In(cell.Tenant()), o)
	if err != nil {
		return ImportResult{}, err
	}
	im := &importer{o: o, target: t, base: from, exclude: patterns, stored: stored, topModes: map[string]int64{},
		entries: o.newSorter(), links: o.newSorter(), replacedParquet: map[string]bool{}, result: ImportResult{Name: n.String()}}
	im.result.ColumnsDiffer = from != nil && from.trailer.Options.Parquet && o.Parquet && stored.Columns != from.trailer.Options.Columns
	im.copier = &copier{target: t, workers: o.Workers, retired: im.retired}
	defer im.close(ctx)
	if err = im.begin(ctx, n.Snapshot); err == nil {
		err = im.run(ctx, inputs)
	}
	if err == nil {
		_, err = cell.CreateTags(ctx, name)
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	if err == nil {
		stop = ctx // sealing may take longer
	}
	// A failure to close is not an error: the tag is durable, and the cell recovers the volume.
	closed := t.vol.CloseContext(stop) == nil
	storedNothing := im.progress.Files == 0 || t.written.Load() == 0
	if err != nil && ctx.Err() == nil && t.created && storedNothing && closed && !errors.Is(err, errs.LeaseLost) {
		_ = cell.RemoveVolume(stop, t.vol.Name(), true) // err says why the import failed
	}
	if err == nil && o.Summary != nil && im.indexer != nil {
		o.Summary(im.indexer.tally.sorted())
	}
	if err == nil && o.Unmatched != nil {
		for _, pattern := range patterns.unmatched() {
			o.Unmatched(pattern)
		}
	}
	im.result.Info, im.result.WrittenBytes = infoOf(t.trailer), t.written.Load()
	im.changes.report(&im.result)
	return im.result, err
}

// close frees the import's temporary files and goroutines.
func (im *importer) close(ctx context.Context) {
	im.latest.close(ctx)
	for _, u := range im.unpacking {
		u.content.Close()
	}
	if im.indexer != nil {
		im.indexer.Close()
	}
	im.previous.close()
	im.entries.Close()
	im.links.Close()
}

// checkImport does all the validation that is possible before a volume is created.
func checkImport(ctx context.Context, cell *client.Cell, name string, o *ImportOptions, inputs []Input) (n layout.VolumeName, err error) {
	if n, err = layout.ParseVolumeNameIn(cell.Tenant(), name); err != nil {
		return n, errs.As(err, errs.InvalidArgument, "")
	}
	o.Workers = cmp.Or(o.Workers, defaultWorkers)
	switch {
	case n.Snapshot == "" || len(n.Snapshot) > layout.MaxName: // a longer name is a digest
		return n, errs.New(errs.InvalidArgument, "", "the name has no tag").WithHint("name the version, as in %s@v1", n.Volume)
	case len(inputs) == 0 && o.Base == "":
		return n, errs.New(errs.InvalidArgument, "", "there is nothing to import")
	case len(o.Remove) > 0 && o.Base == "":
		return n, errs.New(errs.InvalidArgument, "", "--remove needs --base").WithHint("--exclude leaves out files of the sources")
	case o.Workers < 0 || o.Workers > MaxWorkers:
		return n, errs.New(errs.InvalidArgument, "", "the number of workers must be 1 to %d, not %d", MaxWorkers, o.Workers)
	}
	if base, err := layout.ParseVolumeNameIn(cell.Tenant(), o.Base); err == nil { // openBase reports a malformed name.
		if err := layout.CheckCopyName(cell.Tenant(), base.Tenant, name); err != nil {
			return n, err
		}
	}
	if _, err := glob.ParseExclusions(o.Lines); err != nil {
		return n, err
	}
	if err := checkPrefix(o.Prefix, inputs); err != nil {
		return n, err
	}
	for _, in := range inputs {
		if err := in.check(); err != nil {
			return n, err
		}
	}
	switch _, err := cell.Snapshot(ctx, name); {
	case err == nil:
		return n, errs.New(errs.AlreadyExists, "", "the tag exists, and a version never changes").
			WithHint("import under a new tag, or first remove this one with `strake dataset rm %s`", name)
	case !errors.Is(err, errs.NotFound):
		return n, err
	}
	return n, nil
}

func checkPrefix(prefix string, inputs []Input) error {
	prefix = cleanName(prefix)
	switch {
	case prefix == "":
		return nil
	case len(inputs) == 0:
		return errs.New(errs.InvalidArgument, "", "a prefix needs a source").WithHint("it does not move the files of the base")
	case slices.Contains(strings.Split(prefix, "/"), ".."):
		return errs.New(errs.InvalidArgument, "", `the prefix %s contains ".."`, quote(prefix)).WithHint("name a directory in the dataset, such as train/cats")
	}
	return errs.Wrap(checkName(prefix), "the prefix")
}

// begin finds out what the volume holds, and marks it as being imported.
func (im *importer) begin(ctx context.Context, tag string) (err error) {
	t := im.target
	if err := t.inspect(ctx); err != nil {
		return err
	}
	if im.base == nil {
		im.latest = openLatest(ctx, t, im.o.Class)
	} else if err := im.alignWithBase(ctx, tag); err != nil {
		return err
	}
	im.changes.earlier = cmp.Or(im.base, im.latest)
	im.result.Resumed = t.trailer.State != index.Complete && t.trailer.FilesEnd > 0
	if im.previous, err = im.loadPrevious(ctx); err != nil {
		return err
	}
	if im.indexer, err = im.newIndexer(ctx); err != nil {
		return err
	}
	im.end, im.checkpointed = t.trailer.FilesEnd, t.trailer.FilesEnd
	if t.trailer.State == index.Indexed { // partial padding would break a later scan of the headers
		im.report(PhaseScan)
		if err := im.pad(ctx, im.previous); err != nil {
			im.copier.abandon()
			return err
		}
	}
	t.trailer = index.Trailer{State: index.Copying, FilesEnd: im.end}
	copy(t.trailer.Tag[:], tag)
	return t.save(ctx)
}

// run writes the new version. After an error it records how far the copy got.
func (im *importer) run(ctx context.Context, inputs []Input) error {
	err := im.copyInputs(ctx, inputs)
	if err == nil {
		defer im.copier.abandon()
		return im.finish(ctx)
	}
	stop, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()
	_ = im.copier.wait(stop) // err is the first error
	im.copier.abandon()
	_ = im.target.save(stop)
	return err
}

// retired accounts for a completed batch, and takes a checkpoint when one is due.
func (im *importer) retired(ctx context.Context, b *batch) error {
	im.progress.Bytes += int64(len(b.buf))
	im.report(im.progress.Phase)
	if b.filesEnd == 0 {
		return nil
	}
	im.target.trailer.FilesEnd = b.filesEnd
	if b.filesEnd-im.checkpointed < checkpointBytes { // a large file counts from its start
		return nil
	}
	im.checkpointed = b.filesEnd
	if err := im.target.save(ctx); err != nil {
		return err
	}
	return im.target.vol.Flush(ctx)
}

func (im *importer) report(phase Phase) {
	if phase != im.progress.Phase {
		im.progress.Phase, im.progress.Bytes = phase, 0
	}
	if im.o.Progress != nil {
		im.o.Progress(im.progress)
	}
}
