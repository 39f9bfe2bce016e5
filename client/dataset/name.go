package dataset

import (
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"strake/internal/errs"
)

// cleanName removes empty and "." parts from a path.
func cleanName(name string) string {
	redundant := func(part string) bool { return part == "" || part == "." }
	for part := range strings.SplitSeq(name, "/") {
		if redundant(part) {
			return strings.Join(slices.DeleteFunc(strings.Split(name, "/"), redundant), "/")
		}
	}
	return name
}

// checkName reports why a clean path cannot be in a dataset.
func checkName(name string) error {
	if err := checkText("name", name); err != nil {
		return err
	}
	for part := range strings.SplitSeq(name, "/") {
		switch {
		case part == "..":
			return errs.New(errs.InvalidArgument, "", `the name %s contains ".."`, quote(name)).
				WithHint("create the archive from a directory that contains all of its files")
		case len(part) > MaxComponentBytes:
			return errs.New(errs.TooLarge, "", "the name %s has a part of %d bytes, and the limit is %d", quote(name), len(part), MaxComponentBytes).
				WithHint("shorten the name")
		}
	}
	return nil
}

// checkText checks the length and encoding of a name or a link's target.
func checkText(what, s string) error {
	switch {
	case s == "":
		return errs.New(errs.InvalidArgument, "", "the %s is empty", what)
	case len(s) > MaxNameBytes:
		return errs.New(errs.TooLarge, "", "the %s %s has %d bytes, and the limit is %d", what, quote(s), len(s), MaxNameBytes).
			WithHint("shorten the %s", what)
	case !utf8.ValidString(s) || strings.Contains(s, "\x00"):
		return errs.New(errs.InvalidArgument, "", "the %s %s is not valid UTF-8 text", what, quote(s)).
			WithHint("rename the file; `convmv` converts the names in a directory tree")
	}
	return nil
}

// quote quotes a name for an error message, without the middle of a long one.
func quote(name string) string {
	const keep = 80
	if len(name) > 2*keep {
		name = name[:keep] + "..." + name[len(name)-keep:]
	}
	return strconv.Quote(name)
}
