package ctl

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
)

// commandInManual matches a strake command at the start of a line, of a code span or of a
// pipeline stage, up to the end of that.
var commandInManual = regexp.MustCompile("(?m)(?:^ *|`|\\| |&& )(?:sudo )?(?:bin/)?strake ([a-z][^`|#&;\n]*)")

// TestTheManualNamesOnlyCommandsAndFlagsThatExist covers the examples that no test can run.
func TestTheManualNamesOnlyCommandsAndFlagsThatExist(t *testing.T) {
	var pages []string
	patterns := []string{"../README.md", "../CONTRIBUTING.md", "../*/*.md", "../*/*/*.md", "../*/*/*/*.md"}
	for _, pattern := range patterns {
		matches, err := filepath.Glob(pattern)
		must(t, err)
		pages = append(pages, matches...)
	}
	root, checked := Tree(), 0
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		if filepath.Base(page) == "commands.md" { // generated from the command tree
			continue
		}
		for _, line := range commandsInManual(string(text)) {
			checked++
			if err := checkCommandLine(root, line); err != nil {
				t.Errorf("%s: strake %s: %v", page, line, err)
			}
		}
	}
	if checked < 100 {
		t.Errorf("found only %d commands in the manual", checked)
	}
}

func TestWrongCommandsInTheManualAreFound(t *testing.T) {
	const page = "strake is a service. Run `strake volume show x`, `strake volume shwo x` or `strake stats`.\n" +
		"```sh\ntar c . | strake volume import x - \\\n  --froce # comment\nstrake status -o json --help\n```\n"
	var wrong []string
	for _, line := range commandsInManual(page) {
		if checkCommandLine(Tree(), line) != nil {
			wrong = append(wrong, strings.Join(strings.Fields(line), " "))
		}
	}
	if want := []string{"volume shwo x", "stats", "volume import x - --froce"}; !slices.Equal(wrong, want) {
		t.Errorf("got %q, want %q", wrong, want)
	}
}

// commandsInManual returns the arguments of the strake commands in a page's shell blocks
// and code spans.
func commandsInManual(page string) (lines []string) {
	for i, part := range strings.Split(strings.ReplaceAll(page, "\\\n", ""), "```") {
		fenced := i%2 == 1
		if fenced && !strings.HasPrefix(part, "sh\n") {
			continue
		}
		for _, m := range commandInManual.FindAllStringSubmatch(part, -1) {
			if fenced || m[0][0] == '`' {
				lines = append(lines, m[1])
			}
		}
	}
	return lines
}

func checkCommandLine(root *cobra.Command, line string) error {
	c, words := root, strings.Fields(line)
	for len(words) > 0 && cli.Child(c, words[0]) != nil {
		c, words = cli.Child(c, words[0]), words[1:]
	}
	takesOnlyVerbs := c == root || c.Annotations[cli.NounAnnotation] != ""
	if takesOnlyVerbs && len(words) > 0 && !strings.HasPrefix(words[0], "-") {
		return fmt.Errorf("%q has no command %q", c.CommandPath(), words[0])
	}
	for _, word := range words {
		name, isFlag := strings.CutPrefix(word, "--")
		name, _, _ = strings.Cut(name, "=")
		if isFlag && name != "help" && c.Flag(name) == nil {
			return fmt.Errorf("%q has no flag --%s", c.CommandPath(), name)
		}
	}
	return nil
}
