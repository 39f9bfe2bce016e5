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
}

// VersionOptions returns the options that built the version. It does no I/O.
func (d *Dataset) VersionOptions() VersionOptions {
	stored := &d.trailer.Options
	return VersionOptions{Index: d.trailer.Samples.Version != 0, Lines: linePatterns(*stored), Decompress: stored.Decompress, LargeWindow: stored.LargeWindow}
}

func linePatterns(stored index.Options) []string {
	return strings.FieldsFunc(string(stored.Lines[:]), func(r rune) bool { return r == 0 })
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
	o.Index = o.Index || len(o.Lines) > 0 || old.Index
	o.Decompress = o.Decompress || old.Decompress && !o.KeepCompressed
	o.LargeWindow = o.LargeWindow || old.LargeWindow

	stored := index.Options{Decompress: o.Decompress, LargeWindow: o.LargeWindow, Checked: checked}
	lines := strings.Join(slices.Compact(slices.Sorted(slices.Values(append(old.Lines, o.Lines...)))), "\x00")
	if len(lines) >= len(stored.Lines) {
		return stored, errs.New(errs.TooLarge, "", "the patterns of --lines, with those of the base, take %d bytes, and the limit is %d", len(lines)+1, len(stored.Lines)).
			WithHint("name the files with wildcards")
	}
	copy(stored.Lines[:], lines)
	return stored, nil
}
