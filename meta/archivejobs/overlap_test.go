package archivejobs

import (
	"path"
	"slices"
	"testing"
)

// words returns all texts of up to n characters of an alphabet.
func words(alphabet string, n int) []string {
	list := []string{""}
	for i := 0; len(list[i]) < n; i++ {
		for _, c := range alphabet {
			list = append(list, list[i]+string(c))
		}
	}
	return list
}

func TestPatternsOverlapExactlyIfSomeNameMatchesBoth(t *testing.T) {
	patterns, names := words("ab*?", 3), words("ab", 6)
	for _, a := range patterns {
		for _, b := range patterns {
			want := slices.ContainsFunc(names, func(name string) bool {
				first, _ := path.Match(a, name)
				second, _ := path.Match(b, name)
				return first && second
			})
			if got := overlap(a, b); got != want {
				t.Errorf("overlap(%q, %q) = %v, want %v", a, b, got, want)
			}
		}
	}
}
