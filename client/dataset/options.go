package dataset

import (
	"slices"
	"strings"

	"strake/client/dataset/internal/index"
	"strake/internal/errs"
)

// VersionOptions are the [ImportOptions] that a version remembers, and that apply to each import with
// that version as its base. Releases up to 0.6.0 recorded only Index.
type VersionOptions struct {
	Index       bool     `json:"index"`
	Lines       []string `json:"lines,omitempty"`
	Decompress  bool     `json:"decompress"`
	LargeWindow bool     `json:"large_window"`
	Parquet     bool     `json:"parquet"`
	Columns     []string `json:"columns,omitempty"`
}

// VersionOptions returns the options that built the version. It does no I/O.
func (d *Dataset) VersionOptions() VersionOptions {
	stored := &d.trailer.Options
	return VersionOptions{Index: d.trailer.Samples.Version != 0, Lines: splitList(stored.Lines[:]), Decompress: stored.Decompress, LargeWindow: stored.LargeWindow,
		Parquet: stored.Parquet, Columns: splitList(stored.Columns[:])}
}

// splitList returns the strings in a field of the trailer.
func splitList(field []byte) []string {
	return strings.FieldsFunc(string(field), func(r rune) bool { return r == 0 })
}

// inherit adds the options of the base, which may be nil, and returns those that the new version stores.
// It leaves Lines as it is, because only those patterns must match a file.
func (o *ImportOptions) inherit(from *base) (index.Options, error) {
	var old VersionOptions
	checked := true
	if from != nil {
		old = from.VersionOptions()
		checked = o.Index || !old.Index || from.trailer.Options.Checked
	}
	o.Parquet = o.Parquet || old.Parquet && !o.KeepParquet
	if o.Parquet && o.Columns == nil {
		o.Columns = old.Columns
	}
	o.Index = o.Index || len(o.Lines) > 0 || o.Parquet || old.Index
	o.Decompress = o.Decompress || old.Decompress && !o.KeepCompressed
	o.LargeWindow = o.LargeWindow || old.LargeWindow

	stored := index.Options{Decompress: o.Decompress, LargeWindow: o.LargeWindow, Checked: checked, Parquet: o.Parquet}
	lines := strings.Join(slices.Compact(slices.Sorted(slices.Values(append(old.Lines, o.Lines...)))), "\x00")
	if len(lines) >= len(stored.Lines) {
		return stored, errs.New(errs.TooLarge, "", "the patterns of --lines, with those of the base, take %d bytes, and the limit is %d", len(lines)+1, len(stored.Lines)).
			WithHint("name the files with wildcards")
	}
	copy(stored.Lines[:], lines)
	copy(stored.Columns[:], strings.Join(o.Columns, "\x00"))
	return stored, o.checkColumns()
}

func (o *ImportOptions) checkColumns() error {
	if len(o.Columns) > 0 && !o.Parquet {
		return errs.New(errs.InvalidArgument, "", "--columns needs --parquet")
	}
	size := 0
	for i, name := range o.Columns {
		if name == "" || strings.Contains(name, "\x00") || slices.Contains(o.Columns[:i], name) {
			return errs.New(errs.InvalidArgument, "", "--columns has an empty, invalid or repeated name, %q", name)
		}
		size += len(name) + 1
	}
	if size > index.MaxColumnsBytes {
		return errs.New(errs.TooLarge, "", "the names of --columns take %d bytes, and the limit is %d", size, index.MaxColumnsBytes).
			WithHint("name fewer columns, or keep them all")
	}
	return nil
}
