package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// These two lists hold the promised names.
const (
	usersList  = "api/users.txt"
	frozenList = "api/frozen.txt"
)

// headers holds the comment that begins each list.
var headers = map[string]string{
	usersList: "# The exported Go names of the packages for users, which strake promises to keep.\n" +
		"# `make api` adds new ones; see CONTRIBUTING.md.\n",
	frozenList: "# The exported Go names of strake's own servers and tools. They stay because they were released,\n" +
		"# but new programs should use only those in users.txt.\n",
}

// listOf returns the list in which a line belongs.
func listOf(line string) string {
	pkg, _, _ := strings.Cut(line, ".")
	if slices.Contains(forUsers, pkg) {
		return usersList
	}
	return frozenList
}

// readLists returns the lines of both lists of the module at root, sorted.
func readLists(root string) (lines []string, _ error) {
	for list := range headers {
		text, err := os.ReadFile(filepath.Join(root, list))
		if err != nil {
			return nil, fmt.Errorf("read the promised names: %w", err)
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			if line != "" && line[0] != '#' {
				lines = append(lines, line)
			}
		}
	}
	slices.Sort(lines)
	return lines, nil
}

// writeLists replaces both lists of the module at root.
func writeLists(root string, lines []string) error {
	for list, header := range headers {
		text := []byte(header)
		for _, line := range lines {
			if listOf(line) == list {
				text = fmt.Appendln(text, line)
			}
		}
		if err := os.WriteFile(filepath.Join(root, list), text, 0o644); err != nil {
			return err
		}
	}
	return nil
}
