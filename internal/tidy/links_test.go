package tidy

import (
	"fmt"
	"go/token"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"unicode"
)

var (
	markdownLink = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	codeSpan     = regexp.MustCompile("`[^`]*`")
	heading      = regexp.MustCompile(`^#+ +(.*)`)
	// pageInComment matches a page of the manual, with an optional anchor.
	pageInComment = regexp.MustCompile(`\b(docs/[a-z/-]+|[a-z0-9/]+/(README|FORMAT))\.md(#[a-z0-9-]+)?`)
)

// TestLinksResolve checks the links of all Markdown files, and references to the manual
// in Go comments.
func TestLinksResolve(t *testing.T) {
	for _, complaint := range ruleLinksResolve(loadTree(t), os.DirFS("../..")) {
		t.Error(complaint)
	}
}

func TestBrokenLinksAreReported(t *testing.T) {
	broken := &tree{fset: token.NewFileSet(), texts: map[string]string{}}
	broken.texts["README.md"] = "[a](docs/a.md#add-a-drive) [b](docs/a.md#add-a-drive-1) [web](https://example.org/x) `[code](no)`\n" +
		"[c](docs/gone.md)\n[d](docs/a.md#comment)\n[e](#nothing)\n"
	broken.texts["docs/a.md"] = "## Add a `drive`\n```sh\n# comment\n```\n## Add a drive?\n[up](../README.md)\n"
	broken.texts["docs/README.md"] = "[a](a.md)\n"
	broken.texts["docs/orphan.md"] = "# Orphan\n"
	if err := broken.add("x/x.go", "package x // See docs/a.md#add-a-drive and docs/old.md.\n"); err != nil {
		t.Fatal(err)
	}
	files := fstest.MapFS{"README.md": {}, "docs/a.md": {}, "docs/orphan.md": {}}
	want := []string{
		"README.md:2: docs/gone.md does not exist",
		"README.md:3: docs/a.md has no heading #comment",
		"README.md:4: README.md has no heading #nothing",
		"docs/orphan.md:1: docs/README.md does not link to this page",
		"x/x.go:1: docs/old.md does not exist",
	}
	if got := ruleLinksResolve(broken, files); !slices.Equal(got, want) {
		t.Errorf("got %q\nwant %q", got, want)
	}
}

// ruleLinksResolve: relative links name existing files and headings, and the manual's index links
// to every other page of it.
func ruleLinksResolve(t *tree, files fs.FS) (bad []string) {
	const index = "docs/README.md"
	for _, page := range slices.Sorted(maps.Keys(t.texts)) {
		if path.Ext(page) != ".md" {
			continue
		}
		for i, line := range proseLines(t.texts[page]) {
			for _, m := range markdownLink.FindAllStringSubmatch(codeSpan.ReplaceAllString(line, ""), -1) {
				if err := t.resolve(files, page, m[1]); err != nil {
					bad = append(bad, fmt.Sprintf("%s:%d: %v", page, i+1, err))
				}
			}
		}
		name, inManual := strings.CutPrefix(page, "docs/")
		needsEntry := inManual && page != index
		if needsEntry && !strings.Contains(t.texts[index], "]("+name) {
			bad = append(bad, page+":1: "+index+" does not link to this page")
		}
	}
	for _, f := range t.written() {
		for _, group := range f.ast.Comments {
			for _, link := range pageInComment.FindAllString(group.Text(), -1) {
				if err := t.resolve(files, "README.md", link); err != nil {
					bad = append(bad, t.at(group, "%v", err))
				}
			}
		}
	}
	return bad
}

// resolve follows a link that appears in the page from. Links to other sites pass.
func (t *tree) resolve(files fs.FS, from, link string) error {
	u, err := url.Parse(link)
	if err != nil || u.IsAbs() {
		return err
	}
	target := from
	if u.Path != "" {
		target = path.Join(path.Dir(from), u.Path)
	}
	if _, err := fs.Stat(files, target); err != nil {
		return fmt.Errorf("%s does not exist", target)
	}
	if u.Fragment != "" && !anchors(t.texts[target])[u.Fragment] {
		return fmt.Errorf("%s has no heading #%s", target, u.Fragment)
	}
	return nil
}

// proseLines returns a page's lines, with those of fenced code blocks left empty.
func proseLines(text string) []string {
	lines, fenced := strings.Split(text, "\n"), false
	for i, line := range lines {
		if strings.HasPrefix(strings.TrimSpace(line), "```") {
			fenced = !fenced
		}
		if fenced {
			lines[i] = ""
		}
	}
	return lines
}

// anchors returns the anchors of a page's headings, formed as GitHub forms them.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, line := range proseLines(text) {
		m := heading.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		base := strings.Map(anchorRune, m[1])
		anchor := base
		for n := 1; found[anchor]; n++ {
			anchor = fmt.Sprintf("%s-%d", base, n)
		}
		found[anchor] = true
	}
	return found
}

func anchorRune(r rune) rune {
	switch {
	case r == ' ':
		return '-'
	case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
		return unicode.ToLower(r)
	}
	return -1
}
