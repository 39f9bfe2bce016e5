package dataset

import (
	"cmp"
	"path"
	"slices"

	"strake/client/dataset/internal/glob"
	"strake/client/dataset/internal/packed"
	"strake/client/dataset/internal/samples"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// fileKinds decides from a file's name how an import indexes it.
type fileKinds struct {
	given []string // the patterns of ImportOptions.Lines
	texts []string // those, and the base's
	lines glob.Exclusions
}

func newFileKinds(given, all []string) (*fileKinds, error) {
	lines, err := glob.ParseExclusions(all)
	return &fileKinds{given: given, texts: all, lines: lines}, err
}

// describe returns a file's kind, and its problem if it is compressed. inBase is the kind of the base's
// file of that name. A metadata file has a kind only if a pattern spells out its name.
func (k *fileKinds) describe(name string, inBase scan.Kind) samples.File {
	plain, compressed := packed.PlainName(name)
	f := samples.File{Kind: cmp.Or(inBase, scan.KindOf(name))}
	isLines := k.lines.Match(plain, false)
	if isLines {
		f.Kind = scan.Text
	}
	spellsOut := func(pattern string) bool { return path.Base(pattern) == path.Base(plain) }
	if f.Kind == scan.None || scan.IsMetadata(plain) && !(isLines && slices.ContainsFunc(k.texts, spellsOut)) {
		return samples.File{}
	}
	if compressed {
		f.Problem = "it is compressed; `strake dataset import --decompress` stores it unpacked"
	}
	return f
}

// checkMatched fails if one of the given patterns has matched no file.
func (k *fileKinds) checkMatched() error {
	for _, pattern := range k.lines.Unmatched() {
		if slices.Contains(k.given, pattern) {
			return errs.New(errs.InvalidArgument, "", "--lines matched nothing for %q", pattern).
				WithHint("patterns apply to paths in the dataset, without a suffix such as .gz; correct it, and the import resumes")
		}
	}
	return nil
}
