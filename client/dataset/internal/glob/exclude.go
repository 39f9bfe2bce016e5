package glob

import (
	"path"
	"slices"
	"strings"

	"strake/internal/errs"
)

// This file matches the paths of a dataset against the patterns that an import excludes.

// anyDepth is the part of a pattern that matches any number of a path's parts.
const anyDepth = "**"

// Exclusions is a set of patterns. The zero value matches nothing. It is not safe for concurrent use.
type Exclusions []exclusion

type exclusion struct {
	glob    string
	parts   []string
	dirOnly bool
	matched bool // Match has seen a path that it matches.
}

// ParseExclusions checks patterns. As in a .gitignore file, one without a slash matches at any depth, one
// with a slash matches from the root, and one that ends in a slash matches only directories.
func ParseExclusions(globs []string) (list Exclusions, _ error) {
	for _, glob := range globs {
		text, dirOnly := strings.CutSuffix(glob, "/")
		parts := slices.DeleteFunc(strings.Split(strings.ReplaceAll(text, "[!", "[^"), "/"), func(s string) bool { return s == "" || s == "." })
		malformed := func(part string) bool { _, err := path.Match(part, ""); return err != nil || part == ".." }
		if len(parts) == 0 || slices.ContainsFunc(parts, malformed) {
			return nil, errs.New(errs.InvalidArgument, "", "the pattern %q is malformed", glob).
				WithHint(`write a path in the dataset, with *, ?, [a-z] and **; put \ before a literal [`)
		}
		if !strings.Contains(text, "/") {
			parts = slices.Insert(parts, 0, anyDepth)
		}
		list = append(list, exclusion{glob: glob, parts: parts, dirOnly: dirOnly})
	}
	return list, nil
}

// Match reports whether a pattern matches a clean path or a directory above it. It records every
// pattern that does, for Unmatched.
func (l Exclusions) Match(name string, isDir bool) bool {
	if len(l) == 0 || name == "" {
		return false
	}
	parts := strings.Split(name, "/")
	found := false
	for i := range l {
		if l[i].match(parts, isDir) {
			l[i].matched, found = true, true
		}
	}
	return found
}

// Unmatched returns the patterns that have matched no path so far, as they were given.
func (l Exclusions) Unmatched() (globs []string) {
	for _, p := range l {
		if !p.matched {
			globs = append(globs, p.glob)
		}
	}
	return globs
}

// match reports whether the pattern matches the first parts of a path, or all of them.
func (p exclusion) match(name []string, isDir bool) bool {
	// reached[i] says that the pattern's parts so far match name[:i].
	reached := make([]bool, len(name)+1)
	reached[0] = true
	for n, part := range p.parts {
		if part == anyDepth && n < len(p.parts)-1 { // at the end it needs one part, like *
			for i := range name {
				reached[i+1] = reached[i+1] || reached[i]
			}
			continue
		}
		for i := len(name); i > 0; i-- {
			reached[i] = reached[i-1]
			if reached[i] {
				reached[i], _ = path.Match(part, name[i-1]) // ParseExclusions has checked it
			}
		}
		reached[0] = false
	}
	return slices.Contains(reached[:len(name)], true) || reached[len(name)] && (isDir || !p.dirOnly)
}
