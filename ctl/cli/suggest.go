package cli

import (
	"slices"
	"strings"

	"strake/internal/errs"
)

// closest returns the names that typed most likely stands for: those that it abbreviates,
// or else those with the smallest edit distance, if that distance is small for the length of typed.
func closest(typed string, names []string) (best []string) {
	typed = strings.ReplaceAll(strings.ToLower(typed), "_", "-")
	limit := min(2, (len(typed)+1)/3)
	for _, name := range names {
		d := editDistance(typed, name)
		if d > 1 && (typed != "" && strings.HasPrefix(name, typed) || len(typed) > 2 && strings.HasSuffix(name, "-"+typed)) {
			d = min(1, limit)
		}
		switch {
		case d < limit:
			best, limit = []string{name}, d
		case d == limit:
			best = append(best, name)
		}
	}
	return best
}

// editDistance counts the insertions, deletions, substitutions and swaps of neighbours
// that turn a into b.
func editDistance(a, b string) int {
	var before, last []int // the two rows above row
	for i := range len(a) + 1 {
		row := make([]int, len(b)+1)
		for j := range row {
			switch {
			case i == 0 || j == 0:
				row[j] = i + j
			case a[i-1] == b[j-1]:
				row[j] = last[j-1]
			default:
				row[j] = 1 + min(last[j], row[j-1], last[j-1])
				if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
					row[j] = min(row[j], 1+before[j-2])
				}
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}

// didYouMean phrases one or more suggestions as a hint.
func didYouMean(suggestions []string) string {
	return "did you mean " + strings.Join(suggestions, " or ") + "?"
}

// CheckTenants refuses an unknown tenant name that is one typo away from an existing tenant, and suggests that one.
// A cell with TLS refuses the other unknown names itself.
func CheckTenants(names, existing []string) error {
	for _, name := range names {
		if slices.Contains(existing, name) {
			continue
		}
		if i := slices.IndexFunc(existing, func(meant string) bool { return mistyped(name, meant) }); i >= 0 {
			return errs.New(errs.NotFound, "", "there is no tenant %s", name).
				WithHint("did you mean %s? Otherwise run first: strake tenant create %s", existing[i], name)
		}
	}
	return nil
}

// mistyped reports whether name looks like a typo of meant. It is false for short names, and for names in a
// series such as team-a and team-b.
func mistyped(name, meant string) bool {
	n := len(name)
	series := n > 0 && n == len(meant) && (name[1:] == meant[1:] || name[:n-1] == meant[:n-1]) || strings.ContainsAny(name+meant, "0123456789")
	return len(meant) > 4 && !series && editDistance(name, meant) == 1
}
