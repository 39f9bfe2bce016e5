package dataset

import (
	"path"
	"path/filepath"
	"strings"

	"strake/client/dataset/internal/glob"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

// exclusions applies ImportOptions.Exclude and Remove, and notices the patterns that did not do what
// they were meant to do.
type exclusions struct {
	rules     []*exclusion
	remove    glob.Exclusions
	hasInputs bool
}

// exclusion is a pattern of Exclude, and what it has matched so far.
type exclusion struct {
	text     string
	pattern  glob.Exclusions
	anchored bool // it matches from the root, and not at any depth

	inInputs, inBase bool
	// emptiesBase says that it matches a directory of the base, or the files in one by a wildcard.
	emptiesBase bool
	// sourcePaths has other names for the top of the current input, which the pattern may start with by mistake.
	sourcePaths []string
	missed      string // an entry that it matches only under such a name
}

func newExclusions(o *ImportOptions) (*exclusions, error) {
	remove, err := glob.ParseExclusions(o.Remove)
	if err != nil {
		return nil, err
	}
	x := &exclusions{remove: remove}
	for _, text := range o.Exclude {
		pattern, err := glob.ParseExclusions([]string{text})
		if err != nil {
			return nil, err
		}
		anchored := strings.Contains(strings.TrimSuffix(text, "/"), "/") && !strings.HasPrefix(text, "**/")
		x.rules = append(x.rules, &exclusion{text: text, pattern: pattern, anchored: anchored})
	}
	return x, nil
}

// match reports whether Exclude leaves out an entry.
func (x *exclusions) match(name string, isDir, fromBase bool) (found bool) {
	for _, r := range x.rules {
		if !r.pattern.Match(name, isDir) {
			continue
		}
		found = true
		if !fromBase {
			r.inInputs = true
			continue
		}
		isClutter := scan.IsHidden(name) || strings.Contains("/"+name, "/__") // such as .git, __MACOSX and __pycache__
		r.inBase = true
		r.emptiesBase = r.emptiesBase || !isClutter && (isDir || r.anchored && strings.ContainsAny(r.text, "*?["))
	}
	return found
}

// beginInput prepares noteKept for the input with the given label.
func (x *exclusions) beginInput(label string) {
	x.hasInputs = true
	absolute, _ := filepath.Abs(label) // Without it, one form of mistake goes unnoticed.
	for _, r := range x.rules {
		r.sourcePaths = nil
		for _, top := range []string{"", path.Base(label), label, absolute} {
			top = cleanName(top)
			if r.anchored && !r.pattern.Match(top, true) {
				r.sourcePaths = append(r.sourcePaths, top)
			}
		}
	}
}

// noteKept is given the name that an entry has within the current input.
func (x *exclusions) noteKept(name string, isDir bool) {
	for _, r := range x.rules {
		for _, top := range r.sourcePaths {
			if r.missed == "" && !r.inInputs && r.pattern.Match(joinName(top, name), isDir) {
				r.missed = cleanName(name)
			}
		}
	}
}

// check fails if the version would have files that it should lack, or lack files that it should have.
func (x *exclusions) check() error {
	const pathsHint = "patterns have no braces, and apply to paths in the dataset, not on this machine; correct it, and the import resumes"
	if unmatched := x.remove.Unmatched(); len(unmatched) > 0 {
		return errs.New(errs.InvalidArgument, "", "--remove matched nothing in the base for %q", unmatched[0]).WithHint("%s%s", pathsHint, renamedHint(unmatched[0]))
	}
	for _, r := range x.rules {
		switch {
		case r.inInputs && r.emptiesBase:
			return errs.New(errs.InvalidArgument, "", "--exclude %q matches files of the base, and also the files of the sources that would replace them", r.text).
				WithHint("to replace them, use --remove %[1]q instead; to leave out both, add --remove %[1]q", r.text)
		case r.inInputs || r.inBase:
		case r.missed != "":
			return errs.New(errs.InvalidArgument, "", "--exclude %q does not match %s, which has another path in the dataset", r.text, quote(r.missed)).WithHint(pathsHint)
		case !x.hasInputs:
			return errs.New(errs.InvalidArgument, "", "--exclude matched nothing in the base for %q", r.text).WithHint("%s%s", pathsHint, renamedHint(r.text))
		}
	}
	return nil
}

func (x *exclusions) unmatched() (patterns []string) {
	for _, r := range x.rules {
		if !r.inInputs && !r.inBase {
			patterns = append(patterns, r.text)
		}
	}
	return patterns
}
