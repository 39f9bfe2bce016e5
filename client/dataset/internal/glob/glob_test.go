package glob

import (
	"strings"
	"testing"
)

func TestBracesExpandAsInAShell(t *testing.T) {
	for pattern, want := range map[string]string{
		"{x}": "{x}", "{b,a}-{09..10}": "b-09 b-10 a-09 a-10", "{a,{b,c}}": "a b c", "a{,b}": "a ab",
		"{2..1}": "", "{0..999999999}": "",
	} {
		if got, err := Expand(pattern); strings.Join(got, " ") != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", pattern, got, err, want)
		}
	}
}

func TestWildcardsMatchBelowTheirDirectory(t *testing.T) {
	for pattern, want := range map[string]string{
		"d/*": "a.x b.y", "d/**": "a.x b.y e/a.x e/f/a.x", "d/**/*.x": "a.x e/a.x e/f/a.x", "d/?/a.x": "e/a.x", "d/[!a].?": "b.y",
	} {
		dir, p, err := Parse(pattern)
		var got []string
		for _, name := range []string{".a.x", "a.x", "b.y", "e/.f/a.x", "e/a.x", "e/f/a.x"} {
			if p.Match(name) {
				got = append(got, name)
			}
		}
		if err != nil || dir != "d" || strings.Join(got, " ") != want {
			t.Errorf("%s: got %q below %q, %v; want %q", pattern, got, dir, err, want)
		}
	}
}
