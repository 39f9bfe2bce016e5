package glob

import (
	"errors"
	"strings"
	"testing"

	"strake/internal/errs"
)

func TestMatch(t *testing.T) {
	for _, c := range []struct{ glob, matches, others string }{ // a final slash marks a directory
		{".git", ".git/ .git/config a/.git a/.git/b/c", ".github a.git"},
		{"*.tmp", "a.tmp x/y/.b.tmp a.tmp/b", "a.tmpx tmp"},
		{"train/*.jpg", "train/a.jpg", "train/cat/a.jpg x/train/a.jpg train/"},
		{"train/**/*.jpg", "train/a.jpg train/cat/deep/a.jpg", "a.jpg val/a.jpg"},
		{"**/cache", "cache a/b/cache/c", "cached"},
		{"logs/**", "logs/a logs/a/b", "logs/ logs"},
		{"/README", "README", "docs/README"},
		{"./raw/", "raw/ raw/a", "raw a/raw/b"},
		{"tmp/", "tmp/ a/tmp/b", "tmp a/tmp"},
		{"[!a]?", "bb", "ab b"},
	} {
		list, err := ParseExclusions([]string{c.glob})
		if err != nil {
			t.Fatal(err)
		}
		for want, names := range map[bool]string{true: c.matches, false: c.others} {
			for name := range strings.FieldsSeq(names) {
				if got := list.Match(strings.CutSuffix(name, "/")); got != want {
					t.Errorf("%q on %q: got %v", c.glob, name, got)
				}
			}
		}
	}
}

func TestMalformedPatternsAreRefused(t *testing.T) {
	for _, glob := range []string{"", "/", ".", "[a", "a/[", "../a", `a\`} {
		if _, err := ParseExclusions([]string{glob}); !errors.Is(err, errs.InvalidArgument) {
			t.Errorf("%q: got %v", glob, err)
		}
	}
}
