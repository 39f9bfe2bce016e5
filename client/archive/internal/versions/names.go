package versions

import (
	"fmt"
	"slices"
	"strings"

	"strake/client/archive/internal/format"
	"strake/internal/layout"
)

// stemBytes is how much of a name remains when the longest suffix shortens it.
const stemBytes = 32

// WithID returns NAME.ID. It shortens the name as far as necessary.
func WithID(name string, id uint64) string { return withSuffix(name, fmt.Sprint(".", id)) }

func withSuffix(name, suffix string) string {
	return fmt.Sprintf("%.*s%s", layout.MaxName-len(suffix), name, suffix)
}

// Free returns an unused name. It appends the suffix to name, and also a counter if the result is taken.
func Free(name, suffix string, taken map[string]bool) string {
	free := withSuffix(name, "."+suffix)
	for count := 2; taken[free]; count++ {
		free = withSuffix(name, fmt.Sprintf(".%s.%d", suffix, count))
	}
	return free
}

// Stem returns the part of a name that no suffix changes. Only archives with the same stem can compete for a name.
func Stem(name string) string {
	stem, _, _ := strings.Cut(name, ".")
	return stem[:min(len(stem), stemBytes)]
}

// MayStore reports whether an archive with a stored name can belong to a version with the given name.
func MayStore(stored, name string) bool {
	rest, extends := strings.CutPrefix(stored, name)
	mayBeShortened := len(stored) == layout.MaxName && len(name) > stemBytes && Stem(stored) == Stem(name)
	return extends && (rest == "" || rest[0] == '.') || mayBeShortened
}

// Filed resolves a name for listings and removals. It returns the index of the archive whose Stored or
// Listed name it is, or -1. NAME.ID always works, so that a name from a listing stays valid. The list is
// from ResolveDirectory.
func Filed(list []Version, name string) int {
	if i := slices.IndexFunc(list, func(v Version) bool { return v.Stored == name || v.Listed == name }); i >= 0 {
		return i
	}
	return slices.IndexFunc(list, func(v Version) bool {
		return v.Kind != format.KindCheckpoint && WithID(v.Stored, v.Origin.Snapshot) == name
	})
}

// Meant resolves a name for reading. It returns the index of the version that has that name in the source
// cell, or had it last, or -1. If the version that now has the name has no archive, Meant returns the
// result of Filed, for which IsReplacedAs is then true.
func Meant(list []Version, name string) int {
	if i := slices.IndexFunc(list, func(v Version) bool { return v.Name == name }); i >= 0 {
		return i
	}
	return Filed(list, name)
}

// IsReplacedAs reports whether the version has lost the given name to another version.
func (v Version) IsReplacedAs(name string) bool { return v.Source == name && v.Name != name }
