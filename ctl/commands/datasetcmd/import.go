package datasetcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/dataset"
	"strake/client/dataset/s3input"
	"strake/client/s3"
	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/internal/errs"
	"strake/internal/tarzip"
)

// maxShards bounds the expansion of one range.
const maxShards = 1 << 20

const importHelp = `Store the union of the sources as one version of a dataset. A source is a directory, whose
contents are imported; a zip file or a tar file, plain or compressed with gzip, zstd, bzip2 or xz,
whose members are imported; any other file, which is stored under its name; or - for an archive on
standard input. s3://BUCKET/KEY is a file if an object has that key, and otherwise the objects below
it. strakefs://NAME[@SNAPSHOT]/PATH is a file or a directory in a file system of the cell; --tenant
names its tenant.
A range in braces, such as train-{000..127}.tar, names several files.

The volume is created and grown as needed; one that holds other data is refused. If it holds an
earlier version, only the differences are written. Files that the sources lack are not in the new
version, unless --base has them. To replace a directory of the base, add --remove DIR. To resume an
import that was interrupted or refused, run the same command again.

--index records where each sample lies, so that strake.torch.Samples can read it by its number: the
WebDataset samples in *.tar, and the lines in *.jsonl, *.ndjson, *.txt, and *.json with an object on
each line. A tar file that is a source is then stored whole, as a shard. The import refuses broken
files, and ends with a summary that accounts for all the others.

--parquet turns the rows of each *.parquet file into samples. a.parquet becomes a.jsonl, with an object
for each row. If it has binary columns, it becomes the shard a.tar, where a row's binary values are
members named after their columns, and the rest is its member json.

A version remembers --index, --lines, --decompress, --large-window, --parquet and --columns, and
--base applies them again.`

// maxUnindexedNotes is the maximum number of notes about individual files that cannot be indexed.
const maxUnindexedNotes = 10

func (a *app) importCommand() *cobra.Command {
	var o dataset.ImportOptions
	var from sources
	var tier cli.Tier
	c := &cobra.Command{
		Use: "import NAME@TAG SOURCE...", Short: "create a version of a dataset from files, directories, archives, S3 or standard input", Long: importHelp,
		Example: "  strake dataset import imagenet@v1 /data/imagenet\n  strake dataset import laion@v1 shards/*.tar --index\n" +
			"  strake dataset import coco@v1 s3://datasets/coco\n" +
			"  strake dataset import corpus@v1 /data/corpus --index --decompress\n" +
			"  strake dataset import web@v1 s3://datasets/web --parquet --columns text,url\n" +
			"  strake dataset import corpus@v2 --base corpus@v1 --prefix train fixed.jsonl\n" +
			"  strake dataset import corpus@v3 --base corpus@v2 --remove /web --prefix web /data/web\n" +
			"  strake dataset import tuned@v1 strakefs://runs/final\n" +
			"  strake dataset import llama@v1 model.safetensors config.json\n" +
			"  strake dataset import imagenet@v2 --base imagenet@v1 more.zip --exclude __MACOSX",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 || len(args) == 1 && o.Base == "" {
				return cli.Usagef("expected NAME@TAG and at least one SOURCE")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			name, err := wholeName(args[0])
			if err != nil {
				return err
			}
			if cmd.Flags().Changed("base") {
				o.Base, err = baseName(o.Base, name)
				if err != nil {
					return err
				}
			}
			if o.Workers < 1 || o.Workers > dataset.MaxWorkers {
				return cli.Usagef("--workers must be 1 to %d", dataset.MaxWorkers)
			}
			o.Tier = tier.String()
			o.KeepCompressed = cmd.Flags().Changed("decompress") && !o.Decompress
			o.KeepParquet = cmd.Flags().Changed("parquet") && !o.Parquet
			if len(o.Columns) > 0 && !o.Parquet && (o.Base == "" || o.KeepParquet) {
				return cli.Usagef("--columns needs --parquet")
			}
			var stdin io.Reader
			if slices.Contains(args[1:], "-") {
				source, err := hostio.OpenSource(cmd.Context(), "-", hostio.SourceOptions{Stdin: cmd.InOrStdin(), Note: a.NewNotes().Add})
				if err != nil {
					return err
				}
				defer source.Close()
				stdin = source.Reader(cmd.Context())
			}
			inputs, err := from.parse(cmd.Context(), args[1:], stdin)
			if err != nil {
				return err
			}
			return a.WithVolume(cmd.Context(), "create dataset", name, func(ctx context.Context, cell *client.Cell) error {
				defer from.shared.close(ctx)
				if err := from.shared.open(ctx, cell, o.Class); err != nil {
					return err
				}
				return a.runImport(ctx, cell, name, o, inputs, args[1:])
			})
		},
	}
	addImportFlags(c, &o, &from, &tier)
	return a.WithMetrics(c)
}

func addImportFlags(c *cobra.Command, o *dataset.ImportOptions, from *sources, tier *cli.Tier) {
	f := c.Flags()
	f.BoolVarP(&o.Dereference, "dereference", "L", false, "import what the symbolic links in a directory point to, instead of the links")
	f.BoolVar(&o.KeepLinks, "keep-links", false, "store symbolic links that lead out of the dataset, instead of refusing them")
	f.StringVar(&o.Base, "base", "", "NAME@TAG: keep the files of this version, unless a source has the same name; SOURCE is then optional")
	f.StringArrayVar(&o.Exclude, "exclude", nil, "leave out the paths that match this pattern, as in .gitignore; may be repeated")
	f.StringArrayVar(&o.Remove, "remove", nil, "like --exclude, but only for the files of the base; may be repeated")
	f.StringVar(&o.Prefix, "prefix", "", "put the sources in this directory of the dataset")
	f.BoolVar(&o.Index, "index", false, "index the samples in tar shards and the lines in JSONL and text files")
	f.StringArrayVar(&o.Lines, "lines", nil, "also index the lines of the files that match this pattern; implies --index; may be repeated")
	f.BoolVar(&o.KeepBroken, "keep-broken", false, "store files that the index finds broken, without samples, instead of refusing them")
	f.BoolVar(&o.Decompress, "decompress", false, "store *.gz, *.zst, *.bz2 and *.xz files decompressed, without that suffix (default: as the base did)")
	f.BoolVar(&o.LargeWindow, "large-window", false, "allow zstd and xz windows of up to 2 GiB, as zstd --long=31 writes; needs that much memory for two files")
	f.BoolVar(&o.Parquet, "parquet", false, "store *.parquet files as JSONL, or as tar shards if they have binary columns; implies --index (default: as the base did)")
	f.StringSliceVar(&o.Columns, "columns", nil, `with --parquet, read and keep only these top-level columns, or all for "" (default: as the base did)`)
	f.BoolVar(&from.subdirs, "subdirs", false, "put each directory or archive in a directory named after it, without the archive's suffix")
	f.IntVar(&o.Workers, "workers", 16, "number of parallel file reads and volume writes")
	f.IntVar(&o.K, "k", 0, "data shards of a new volume (default: as for volume create)")
	f.IntVar(&o.M, "m", 0, "parity shards of a new volume")
	f.Var(tier, "tier", "devices to store a new volume on: hot or warm")
	cli.JobFlag(c)
	f.StringVar(&o.Class, "class", "", "class of its reads and writes (default: the volume's)")
	f.BoolVar(&o.Overcommit, "overcommit", false, "let the volume's size exceed the capacity of the cell")
	f.BoolVar(&o.Force, "force", false, "take the volume over from a live writer, which is fenced")
	cli.S3Flags(c, &from.store)
}

var (
	shardRange   = regexp.MustCompile(`^(.*)\{(\d{1,9})\.\.(\d{1,9})\}(.*)$`)
	otherArchive = regexp.MustCompile(`(?i)\.(7z|rar|z\d\d+|(zip|7z)\.\d+)$`)
)

// sources turns arguments into inputs.
type sources struct {
	subdirs bool
	store   s3.Config
	buckets map[string]*s3.Bucket // by name, so that shards share connections
	shared  sharedSources
}

func (s *sources) parse(ctx context.Context, args []string, stdin io.Reader) (inputs []dataset.Input, _ error) {
	for i, arg := range args {
		if arg == "-" {
			if s.subdirs || slices.Index(args, "-") != i {
				return nil, cli.Usagef("standard input can be a source only once, and not with --subdirs")
			}
			inputs = append(inputs, dataset.Tar("standard input", stdin))
			continue
		}
		paths, err := expandRange(arg)
		if err != nil {
			return nil, err
		}
		for _, path := range paths {
			in, err := s.input(ctx, path)
			if err != nil {
				return nil, err
			}
			if abs, err := filepath.Abs(path); s.subdirs && err == nil {
				in = in.Under(tarzip.Trim(filepath.Base(abs)))
			}
			inputs = append(inputs, in)
		}
	}
	return inputs, nil
}

func (s *sources) input(ctx context.Context, path string) (dataset.Input, error) {
	if strings.HasPrefix(path, fileSystemScheme) {
		return s.shared.input(path)
	}
	if !s3.IsURL(path) {
		return dataset.Path(path), nil
	}
	u, err := s3.ParseURL(path)
	if s.buckets == nil {
		s.buckets = map[string]*s3.Bucket{}
	}
	if err == nil && s.buckets[u.Bucket] == nil {
		s.buckets[u.Bucket], err = s3.Open(u.Bucket, s.store)
	}
	if err != nil {
		return dataset.Input{}, cli.InvalidAsUsage(err)
	}
	return s3input.New(ctx, s.buckets[u.Bucket], u.Key)
}

// expandRange expands WebDataset's notation for shards, unless a file has that very name.
func expandRange(arg string) (paths []string, _ error) {
	m := shardRange.FindStringSubmatch(arg)
	if _, err := os.Lstat(arg); m == nil || err == nil {
		return []string{arg}, nil
	}
	first, _ := strconv.Atoi(m[2])
	last, _ := strconv.Atoi(m[3])
	if last < first || last-first >= maxShards {
		return nil, cli.Usagef("the range in %q must ascend and have at most %d files", arg, maxShards)
	}
	for n := first; n <= last; n++ {
		paths = append(paths, fmt.Sprintf("%s%0*d%s", m[1], len(m[2]), n, m[4]))
	}
	return paths, nil
}

func (a *app) runImport(ctx context.Context, cell *client.Cell, name string, o dataset.ImportOptions, inputs []dataset.Input, sources []string) error {
	begun, progress := time.Now(), &importProgress{app: a}
	o.Progress = progress.update
	o.Unpacking = func(name string, bytes int64) { a.Status(fmt.Sprintf("unpacking %q: %s", name, sizeText(bytes))) }
	var unmatched []string
	o.Unmatched = func(pattern string) { unmatched = append(unmatched, pattern) }
	var groups []dataset.FileGroup
	o.Summary = func(all []dataset.FileGroup) { groups = all }
	notes := a.NewNotes()
	var unindexed int64
	o.Unindexed = func(name, reason string) {
		unindexed++
		if unindexed <= maxUnindexedNotes {
			notes.Add(fmt.Sprintf("%q is not indexed: %s", name, reason))
		}
	}
	r, err := dataset.Import(ctx, cell, name, o, inputs...)
	progress.endBar()
	if errors.Is(err, errs.LeaseHeld) {
		return cli.TakeOverHint(err, "dataset import "+name+" SOURCE...")
	} else if err != nil {
		return err
	}
	if unindexed > maxUnindexedNotes {
		notes.Add(fmt.Sprintf("%s in all could not be indexed", count(unindexed, "file")))
	}
	if r.ColumnsDiffer {
		notes.Add("--columns differs from that of " + o.Base + ", whose converted files keep their columns")
	}
	if r.Skipped > 0 {
		notes.Add(fmt.Sprintf("skipped %s that a dataset cannot hold (devices, FIFOs or sockets)", count(r.Skipped, "file")))
	}
	if i := slices.IndexFunc(sources, holdsOnlyArchives); i >= 0 && r.Samples == 0 {
		notes.Add(fmt.Sprintf("%s holds only archives, which were stored as they are; to import their members, use a new tag and the source %s",
			sources[i], filepath.Join(sources[i], "*")))
	}
	if i := slices.IndexFunc(sources, otherArchive.MatchString); i >= 0 {
		notes.Add(sources[i] + " was stored as it is; to import its members, unpack it first")
	}
	for _, pattern := range unmatched {
		notes.Add(fmt.Sprintf("--exclude matched nothing for %q; patterns apply to paths in the dataset, not on this machine", pattern))
	}
	result := struct {
		dataset.ImportResult
		Groups  []dataset.FileGroup `json:"file_groups,omitempty"`
		Seconds float64             `json:"seconds"`
		Notes   []string            `json:"notes,omitempty"`
	}{r, groups, time.Since(begun).Seconds(), notes.All()}
	return a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "imported %s: %s, %s, in %.1f s\n", r.Name, count(r.Files, "file"), sizeText(r.Bytes), result.Seconds)
		if r.KeptFiles > 0 {
			fmt.Fprintf(w, "wrote %s; %s stayed in place\n", sizeText(r.WrittenBytes), count(r.KeptFiles, "file"))
		}
		if r.ComparedWith != "" {
			fmt.Fprintf(w, "compared with %s: %s added, %d replaced, %d removed\n", r.ComparedWith, count(r.AddedFiles, "file"), r.ReplacedFiles, r.RemovedFiles)
		}
		if r.ExcludedFromInputs > 0 {
			fmt.Fprintf(w, "--exclude left out %s of the sources\n", count(r.ExcludedFromInputs, "path"))
		}
		if r.ExternalSymlinks > 0 {
			fmt.Fprintf(w, "kept %s to paths outside the dataset\n", count(r.ExternalSymlinks, "symbolic link"))
		}
		if r.ConvertedFiles > 0 {
			fmt.Fprintf(w, "converted %s\n", count(r.ConvertedFiles, "Parquet file"))
		}
		if r.SampleIndexVersion != 0 {
			fmt.Fprintf(w, "indexed %s in %s; scanned %s\n", count(r.Samples, "sample"), sizeText(r.SampleIndexBytes), count(r.ScannedFiles, "file"))
			printGroups(w, r.Name, groups)
		}
	})
}

// holdsOnlyArchives reports whether a source is a directory of archives. It ignores hidden files.
func holdsOnlyArchives(source string) (found bool) {
	if info, err := os.Stat(source); source == "-" || err != nil || !info.IsDir() {
		return false // opening a FIFO would block
	}
	dir, err := os.Open(source)
	if err != nil {
		return false
	}
	defer dir.Close()
	for {
		entries, err := dir.ReadDir(256)
		if err != nil {
			return found && errors.Is(err, io.EOF)
		}
		for _, e := range entries {
			if e.Name()[0] == '.' {
				continue
			}
			if e.IsDir() || !tarzip.Match(e.Name()) {
				return false
			}
			found = true
		}
	}
}

func count(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// importProgress shows a bar for each phase.
type importProgress struct {
	app  *app
	bar  *cli.Progress
	last dataset.Progress
}

func (p *importProgress) update(now dataset.Progress) {
	if now.Phase != p.last.Phase {
		what := "importing"
		switch now.Phase {
		case dataset.PhaseScan:
			what = "scanning the interrupted import"
		case dataset.PhaseIndex:
			what = "indexing " + count(now.Files, "file")
		}
		p.endBar()
		p.bar, p.last.Bytes = p.app.NewProgress(what, 0), 0
	}
	if now.Bytes > p.last.Bytes {
		p.bar.Add(now.Bytes - p.last.Bytes)
	}
	p.last = now
}

func (p *importProgress) endBar() {
	if p.bar != nil {
		p.bar.Finish()
		p.bar = nil
	}
}
