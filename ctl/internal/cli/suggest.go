package cli

import "strings"

// closest returns the names that typed most likely stands for: those that it abbreviates,
// or else those within the fewest edits, if that is few for its length.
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
