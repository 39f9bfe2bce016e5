package glob

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"strake/internal/errs"
)

// These bound the number and the total size of the patterns that braces expand to.
const (
	maxExpansion      = 1 << 20
	maxExpansionBytes = 128 << 20
)

var braces = regexp.MustCompile(`\{(?:(\d{1,9})\.\.(\d{1,9})|([^{}]*,[^{}]*))\}`)

// Expand returns the patterns that the braces in a pattern stand for, in order.
func Expand(pattern string) ([]string, error) {
	e := expansion{limit: min(maxExpansion, maxExpansionBytes/(len(pattern)+1)), seen: map[string]bool{}}
	err := e.add(pattern)
	return e.patterns, err
}

type expansion struct {
	patterns []string
	seen     map[string]bool // Nested braces lead to the same pattern more than once.
	limit    int
}

func (e *expansion) add(pattern string) error {
	if e.seen[pattern] {
		return nil
	}
	if len(e.seen) > e.limit {
		return e.errTooMany()
	}
	e.seen[pattern] = true
	match := braces.FindStringSubmatch(pattern)
	if match == nil {
		e.patterns = append(e.patterns, pattern)
		return nil
	}
	choices, err := e.choices(match[1], match[2], match[3])
	for i := 0; err == nil && i < len(choices); i++ {
		err = e.add(strings.Replace(pattern, match[0], choices[i], 1))
	}
	return err
}

// choices returns the parts of a list, or else the numbers of a range.
func (e *expansion) choices(from, to, list string) (choices []string, _ error) {
	if list != "" {
		return strings.Split(list, ","), nil
	}
	first, _ := strconv.Atoi(from) // Both have at most nine digits.
	last, _ := strconv.Atoi(to)
	if last < first {
		return nil, errs.New(errs.InvalidArgument, "", "the range {%s..%s} does not ascend", from, to)
	}
	if last-first >= e.limit {
		return nil, e.errTooMany()
	}
	for n := first; n <= last; n++ {
		choices = append(choices, fmt.Sprintf("%0*d", len(from), n))
	}
	return choices, nil
}

func (e *expansion) errTooMany() error {
	return errs.New(errs.InvalidArgument, "", "the braces stand for more than %d names", e.limit).WithHint("use * instead")
}

// Pattern matches paths below a directory.
type Pattern struct{ parts []string }

// Parse splits a clean pattern without braces into the directory that precedes its first wildcard,
// and the pattern for the paths below that directory.
func Parse(pattern string) (dir string, _ Pattern, _ error) {
	literal := pattern
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		literal = pattern[:i]
	}
	dir, _ = path.Split(literal)
	parts := strings.Split(strings.ReplaceAll(pattern[len(dir):], "[!", "[^"), "/")
	for _, part := range parts {
		if _, err := path.Match(part, ""); err != nil {
			return "", Pattern{}, errs.New(errs.InvalidArgument, "", "the pattern %q is malformed", pattern).
				WithHint(`write a path in the dataset, with *, ?, [a-z] and **; put \ before a literal [`)
		}
	}
	if parts[len(parts)-1] == "**" {
		parts = append(parts, "*")
	}
	return strings.TrimSuffix(dir, "/"), Pattern{parts}, nil
}

// All returns the pattern for every path.
func All() Pattern { return Pattern{[]string{"**", "*"}} }

// Match reports whether the pattern matches a relative path. No pattern matches a hidden file, or
// a file in a hidden directory.
func (p Pattern) Match(name string) bool {
	if strings.HasPrefix(name, ".") || strings.Contains(name, "/.") {
		return false
	}
	parts := strings.Split(name, "/")
	// reached[i] says that the pattern's parts so far match parts[:i].
	reached := make([]bool, len(parts)+1)
	reached[0] = true
	for _, pattern := range p.parts {
		if pattern == "**" {
			for i := range parts {
				reached[i+1] = reached[i+1] || reached[i]
			}
			continue
		}
		for i, part := range slices.Backward(parts) {
			reached[i+1] = reached[i] && matchName(pattern, part)
		}
		reached[0] = false
	}
	return reached[len(parts)]
}

func matchName(pattern, name string) bool {
	matched, _ := path.Match(pattern, name) // Parse has checked the pattern.
	return matched
}
