package dataset

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/parquet"
	"strake/client/dataset/internal/samples"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// Status says what a regular file is to the index of samples.
type Status string

const (
	// StatusSamples means that the file has samples.
	StatusSamples Status = "samples"
	// StatusProblem means that the file may hold data, but has no samples. Selecting it fails.
	StatusProblem Status = "problem"
	// StatusEmpty means that the file is of an indexed kind, and has no members or only blank lines.
	StatusEmpty Status = "empty"
	// StatusNoData means that the file is hidden, or has one of the names of metadata that
	// docs/guides/samples.md lists. Directories and wildcards pass over it.
	StatusNoData Status = "no-data"
)

// FileStatus accounts for one regular file.
type FileStatus struct {
	Entry
	Status  Status
	Samples int64
	Problem string // the reason for StatusProblem, and what to do about it
}

// Statuses is like [Dataset.Range], and also says what each file is to the index of samples.
// Errors: those of Range, and those of [Dataset.Samples] for a missing or unusable index.
func (d *Dataset) Statuses(ctx context.Context, from, to int64) iter.Seq2[FileStatus, error] {
	return func(yield func(FileStatus, error) bool) {
		if err := d.checkIndexed(); err != nil {
			yield(FileStatus{}, err)
			return
		}
		for e, err := range d.Range(ctx, from, to) {
			var files []samples.File
			if err == nil {
				files, err = d.samples.Files(ctx, e.Number)
				err = d.wrap(err)
			}
			if err != nil {
				yield(FileStatus{}, err)
				return
			}
			status, problem := statusInTree(e.Name, e.Size, files[0])
			if !yield(FileStatus{e, status, files[0].Count, problem}, nil) {
				return
			}
		}
	}
}

// statusOf returns the status and the problem of a file that a pattern has matched. f is its record in the index.
func statusOf(name string, size int64, f samples.File) (_ Status, problem string) {
	plain, _ := packed.PlainName(name)
	switch {
	case f.Count > 0:
		return StatusSamples, ""
	case scan.IsMetadata(plain):
		return StatusNoData, ""
	case f.Problem != "":
		return StatusProblem, f.Problem
	case f.Kind == scan.None && parquet.Match(name):
		return StatusProblem, "it is a Parquet file; `strake dataset import --parquet` stores its rows as samples"
	case f.Kind == scan.None:
		return StatusProblem, "files of its type have no samples; convert it to JSON Lines or a tar shard, or name it with --lines if it is text"
	// Release 0.6.0 recorded no problem for the next two.
	case f.Kind == scan.JSON && size > 0:
		return StatusProblem, scan.ErrDocument.Error()
	case f.Kind == scan.Tar && size > scan.EmptyTarBytes:
		return StatusProblem, scan.ErrNoSamples.Error()
	}
	return StatusEmpty, ""
}

// statusInTree is statusOf for a file as the selection of the whole dataset sees it.
func statusInTree(name string, size int64, f samples.File) (_ Status, problem string) {
	if scan.IsHidden(name) {
		return StatusNoData, ""
	}
	return statusOf(name, size, f)
}

// FileGroup sums up the files that have one status and one suffix.
type FileGroup struct {
	Status Status `json:"status"`
	// Suffix is like ".jsonl" or ".jsonl.gz", or is empty for names without one. It is "*" for any suffix: in
	// the group of files that are no data, and if there are too many groups to tell apart.
	Suffix  string `json:"suffix"`
	Files   int64  `json:"files"`
	Bytes   int64  `json:"bytes"`
	Samples int64  `json:"samples"`
}

// maxGroups is how many groups of files have a suffix of their own.
const maxGroups = 24

// tally sums up an import's files.
type tally struct {
	groups []FileGroup
	// These describe the first file with a problem that is of an indexed kind, and the first that is not.
	firstUnindexed, firstOther string
}

func (t *tally) add(name string, size int64, f samples.File) (_ Status, problem string) {
	status, problem := statusInTree(name, size, f)
	first := &t.firstUnindexed
	if f.Kind == scan.None {
		first = &t.firstOther
	}
	if status == StatusProblem && *first == "" {
		*first = fmt.Sprintf(": %s cannot be indexed: %s", quote(name), problem)
	}
	suffix := scan.Suffix(name)
	if plain, compressed := packed.PlainName(name); compressed {
		suffix = scan.Suffix(plain) + suffix
	}
	g := t.group(status, suffix)
	g.Files, g.Bytes, g.Samples = g.Files+1, g.Bytes+size, g.Samples+f.Count
	return status, problem
}

func (t *tally) group(status Status, suffix string) *FileGroup {
	find := func() int {
		return slices.IndexFunc(t.groups, func(g FileGroup) bool { return g.Status == status && g.Suffix == suffix })
	}
	i := find()
	if i < 0 && (status == StatusNoData || len(t.groups) >= maxGroups) {
		suffix = "*"
		i = find()
	}
	if i < 0 {
		i, t.groups = len(t.groups), append(t.groups, FileGroup{Status: status, Suffix: suffix})
	}
	return &t.groups[i]
}

// sorted returns the groups by status, and the largest first.
func (t *tally) sorted() []FileGroup {
	order := []Status{StatusSamples, StatusProblem, StatusEmpty, StatusNoData}
	slices.SortFunc(t.groups, func(a, b FileGroup) int {
		return cmp.Or(slices.Index(order, a.Status)-slices.Index(order, b.Status), cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Suffix, b.Suffix))
	})
	return t.groups
}

func (t *tally) errNoSamples() error {
	return errs.New(errs.InvalidArgument, "", "there are no samples to index%s", cmp.Or(t.firstUnindexed, t.firstOther)).
		WithHint("%s; if each file is a sample, import without --index", indexedKinds)
}
