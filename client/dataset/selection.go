package dataset

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"path"
	"slices"
	"strings"

	"strake/client/dataset/internal/glob"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/samples"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

const (
	indexedKinds = "the index covers WebDataset shards (.tar), JSON Lines (.jsonl, .ndjson, .json), .txt files, and the files that --lines names, " +
		"but metadata such as README.txt only if --lines has its exact name"
	// selectBatch is how many files are looked up in the index of samples at once.
	selectBatch = 4096
	// maxNamedProblems is how many files with problems a selection's error names.
	maxNamedProblems = 10
	// maxLinkedDirs is how many links to directories one selection follows.
	maxLinkedDirs = 1 << 16
)

// Samples selects the samples in the files that the patterns name, or in all files if there are
// none. The dataset must have been imported with [ImportOptions.Index].
//
// A pattern is the path of a file or a directory, or has the wildcards of a shell: *, ?, [a-z], **,
// {a,b} and {000..127}. Symbolic links are followed, and a file that one pattern reaches twice counts
// once. Directories and wildcards skip the files that are no data (see [StatusNoData]) or empty. All the
// others must have samples, of one kind. The samples are in the order of the patterns, then of the files' names,
// and then of their offsets.
//
// Errors: ErrNotFound if a pattern matches no file; ErrInvalidArgument if there is no index or no
// sample, or a selected file has a problem; ErrVersion; ErrCorrupt; and those of the Source.
func (d *Dataset) Samples(ctx context.Context, patterns ...string) (*Samples, error) {
	if err := d.checkIndexed(); err != nil {
		return nil, err
	}
	s := &selector{Dataset: d, selected: &Samples{dataset: d}, files: sha256.New()}
	if err := s.loadLinks(ctx); err != nil {
		return nil, err
	}
	if len(patterns) == 0 {
		patterns = []string{""}
	}
	for _, pattern := range patterns {
		if err := s.addPattern(ctx, cleanName(pattern)); err != nil {
			return nil, err
		}
	}
	if s.selected.count == 0 {
		return nil, s.errNoSamples(patterns[0])
	}
	s.files.Sum(s.selected.files[:0])
	return s.selected, nil
}

// checkIndexed fails unless the dataset has a usable index of samples.
func (d *Dataset) checkIndexed() error {
	if d.samples != nil || d.samplesErr != nil {
		return d.wrap(d.samplesErr)
	}
	name := cmp.Or(d.name, "NAME@TAG")
	volume, _, _ := strings.Cut(name, "@")
	return d.errorf(errs.InvalidArgument, "it has no index of samples").
		WithHint("`strake dataset import %s@NEW --base %s --index` makes a version with one, and copies no data; for Parquet files, use --parquet instead", volume, name)
}

// selector turns patterns into Samples.
type selector struct {
	*Dataset
	selected   *Samples
	files      hash.Hash // becomes selected.files
	links      []string  // the names of all symbolic links, in order
	linkedDirs int

	// taken has a bit for each file whose samples the caller's current pattern has selected.
	taken map[int64]uint64

	// These concern the current pattern, whose braces are expanded.
	pending []match // not looked up yet
	matches int64
	kind    scan.Kind
	example string // a file of that kind
	indexed bool   // some match is of a kind that can have samples
	// problems describes the first matches that lack samples, and problemCount counts them all.
	problems     []string
	problemCount int
}

// match is a regular file, with the name by which it was reached.
type match struct {
	name         string
	number, size int64
	isLink       bool
}

func (s *selector) loadLinks(ctx context.Context) error {
	if s.trailer.Links == 0 {
		return nil
	}
	for r, err := range s.index.Scan(ctx, s.trailer.Nodes, 0, s.trailer.Nodes.Records) {
		if err != nil {
			return s.wrap(err)
		}
		if r.Type() == index.TypeSymlink {
			s.links = append(s.links, index.NodeName(r.Key))
		}
	}
	slices.Sort(s.links)
	return nil
}

func (s *selector) addPattern(ctx context.Context, pattern string) error {
	if len(pattern) > MaxNameBytes {
		return s.errorf(errs.InvalidArgument, "the pattern %s has more than %d bytes", quote(pattern), MaxNameBytes)
	}
	expanded := []string{pattern}
	if _, err := s.Resolve(ctx, pattern); errors.Is(err, ErrNoEntry) { // A name may contain braces.
		if expanded, err = glob.Expand(pattern); err != nil {
			return s.wrap(err)
		}
	}
	s.taken = map[int64]uint64{}
	for _, pattern := range expanded {
		s.matches, s.kind, s.indexed = 0, scan.None, false
		if err := s.find(ctx, pattern); err != nil {
			return err
		}
		if err := s.flush(ctx); err != nil {
			return err
		}
		if s.matches == 0 {
			return s.errorf(errs.NotFound, "%s selects no file", quote(pattern)).WithHint("`strake dataset ls NAME@TAG` lists the files%s", renamedHint(pattern))
		}
		if s.problemCount > 0 {
			return s.errProblems()
		}
		if !s.indexed {
			return s.errNoSamples(pattern)
		}
	}
	return nil
}

func (s *selector) errNoSamples(pattern string) error {
	return s.errorf(errs.InvalidArgument, "%s selects no samples", quote(cmp.Or(pattern, "/"))).WithHint(indexedKinds)
}

func (s *selector) errProblems() error {
	text := strings.Join(s.problems, "\n")
	if more := s.problemCount - len(s.problems); more > 0 {
		text += fmt.Sprintf("\nand %d more", more)
	}
	narrow := "select other files with a pattern"
	if s.kind != scan.None {
		narrow += ", such as **/*" + path.Ext(s.example)
	}
	name := cmp.Or(s.name, "NAME@TAG")
	return s.errorf(errs.InvalidArgument, "%s", text).
		WithHint("%s; or import a version with --base %s that corrects them, or leaves them out with --exclude; `strake dataset ls %[2]s --samples` lists every file", narrow, name)
}

// find adds the files of a pattern without braces.
func (s *selector) find(ctx context.Context, pattern string) error {
	top, below := pattern, glob.All()
	e, err := s.Resolve(ctx, pattern)
	if err == nil && e.Mode.IsRegular() {
		return s.add(ctx, match{pattern, e.Number, e.Size, path.Base(pattern) != path.Base(e.Name)})
	}
	if errors.Is(err, ErrNoEntry) {
		if top, below, err = glob.Parse(pattern); err != nil {
			return s.wrap(err)
		}
		e, err = s.Resolve(ctx, top)
	}
	if errors.Is(err, ErrNoEntry) {
		return nil
	} else if err != nil {
		return err
	}
	prefix := dirPrefix(top)
	return s.walk(ctx, e, prefix, nil, func(name string) bool { return below.Match(name[len(prefix):]) })
}

// dirPrefix returns what the paths below a directory start with.
func dirPrefix(dir string) string { return strings.TrimPrefix(dir+"/", "/") }

// walk adds the wanted files below a directory, with shown in place of the directory's own prefix.
// via has the links that led to the directory.
func (s *selector) walk(ctx context.Context, dir Entry, shown string, via []string, wanted func(string) bool) error {
	prefix := dirPrefix(dir.Name)
	next, _ := slices.BinarySearch(s.links, prefix)
	followUpTo := func(name string) (err error) {
		for ; err == nil && next < len(s.links) && s.links[next] < name; next++ {
			link := s.links[next]
			err = s.follow(ctx, shown+strings.TrimPrefix(link, prefix), append(slices.Clip(via), link), wanted)
		}
		return err
	}
	for e, err := range s.Range(ctx, dir.Number, dir.Number+dir.Files) {
		if err == nil {
			err = followUpTo(e.Name)
		}
		if name := shown + strings.TrimPrefix(e.Name, prefix); err == nil && wanted(name) {
			err = s.add(ctx, match{name, e.Number, e.Size, false})
		}
		if err != nil {
			return err
		}
	}
	return followUpTo(prefix + "\xff") // No name in UTF-8 has that byte.
}

// follow adds what the last link of via leads to, under the given name.
func (s *selector) follow(ctx context.Context, name string, via []string, wanted func(string) bool) error {
	target, err := s.Resolve(ctx, via[len(via)-1])
	isDangling := errors.Is(err, errs.NotFound) || errors.Is(err, errs.InvalidArgument)
	containsLink := func(link string) bool { return strings.HasPrefix(link, dirPrefix(target.Name)) }
	switch {
	case isDangling && (!wanted(name) || scan.IsMetadata(name)):
		return nil
	case err != nil:
		return errs.Wrap(err, "follow %s", quote(name))
	case target.Mode.IsRegular() && wanted(name):
		return s.add(ctx, match{name, target.Number, target.Size, true})
	case target.Mode.IsRegular() || slices.ContainsFunc(via, containsLink): // That would be a loop.
		return nil
	case s.linkedDirs == maxLinkedDirs:
		return s.errorf(errs.TooLarge, "the selection follows more than %d symbolic links to directories", maxLinkedDirs)
	}
	s.linkedDirs++
	return s.walk(ctx, target, name+"/", via, wanted)
}

func (s *selector) add(ctx context.Context, m match) error {
	s.matches++
	s.pending = append(s.pending, m)
	if len(s.pending) < selectBatch {
		return nil
	}
	return s.flush(ctx)
}

// flush selects the samples of the pending files.
func (s *selector) flush(ctx context.Context) error {
	numbers := make([]int64, len(s.pending))
	for i, m := range s.pending {
		numbers[i] = m.number
	}
	files, err := s.samples.Files(ctx, numbers...)
	if err != nil {
		return s.wrap(err)
	}
	for i, f := range files {
		if err := s.addSamples(s.pending[i], f); err != nil {
			return err
		}
	}
	s.pending = s.pending[:0]
	return s.wrap(ctx.Err())
}

func (s *selector) addSamples(m match, f samples.File) error {
	all, name := s.selected, m.name
	s.indexed = s.indexed || f.Kind != scan.None
	status, problem := statusOf(name, m.size, f)
	word, bit := m.number/64, uint64(1)<<(m.number%64)
	switch {
	case status == StatusProblem:
		if m.isLink && f.Kind == scan.None && scan.KindOf(name) != scan.None {
			problem = "it is a symbolic link to a file of another type; import with --dereference to store the files that links point to"
		}
		s.problemCount++
		if s.problemCount <= maxNamedProblems {
			s.problems = append(s.problems, fmt.Sprintf("%s is not indexed: %s", quote(name), problem))
		}
		return nil
	case status != StatusSamples || s.taken[word]&bit != 0:
		return nil
	case s.kind != scan.None && s.kind != f.Kind, all.count > 0 && all.tar != (f.Kind == scan.Tar):
		return s.errorf(errs.InvalidArgument, "%s and %s hold different kinds of samples", quote(s.example), quote(name)).
			WithHint("select one kind with a pattern, such as **/*%s or **/*%s", path.Ext(s.example), path.Ext(name))
	}
	s.kind, s.example, all.tar = f.Kind, name, f.Kind == scan.Tar
	if last := len(all.spans) - 1; last < 0 || all.spans[last].first+all.count-all.spans[last].start != f.First {
		all.spans = append(all.spans, sampleSpan{start: all.count, first: f.First})
	}
	all.count += f.Count
	s.taken[word] |= bit
	hashFields(s.files, "", m.number, f.Count)
	return nil
}
