// Command api adds the tree's new exported Go names to api.txt, the list of names
// that releases promise to keep. It refuses to remove or change a line, and to add
// names to a frozen package.
//
// `make api` runs it. Its tests fail while the tree and api.txt differ.
package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const header = "# The exported Go names that strake promises to keep. `make api` adds new ones; see CONTRIBUTING.md.\n"

func main() {
	if err := accept(".", os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// accept adds the new names of the module at root to its api.txt, and prints them.
func accept(root string, out io.Writer) error {
	d, err := compare(root)
	if err != nil {
		return err
	}
	if err := d.broken(); err != nil {
		return err
	}
	if err := d.thawed(); err != nil {
		return err
	}
	for _, line := range d.added {
		fmt.Fprintln(out, "+", line)
	}
	return os.WriteFile(filepath.Join(root, "api.txt"), []byte(header+strings.Join(d.tree, "\n")+"\n"), 0o644)
}

// difference compares a module with its api.txt. Each list is sorted.
type difference struct {
	tree    []string // the module's whole API
	added   []string // only in the module
	missing []string // only in api.txt
}

func compare(root string) (difference, error) {
	text, err := os.ReadFile(filepath.Join(root, "api.txt"))
	if err != nil {
		return difference{}, fmt.Errorf("read the promised names: %w", err)
	}
	var promised []string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" && line[0] != '#' {
			promised = append(promised, line)
		}
	}
	slices.Sort(promised) // a merge can leave lines out of order
	packages, err := load(root)
	if err != nil {
		return difference{}, err
	}
	tree := describe(packages, promised)
	return difference{tree, without(tree, promised), without(promised, tree)}, nil
}

// broken returns an error if a promised name was removed or changed.
func (d difference) broken() error {
	if len(d.missing) == 0 {
		return nil
	}
	var list strings.Builder
	for _, line := range d.missing {
		fmt.Fprintf(&list, "  - %s\n", line)
		name, _, _ := strings.Cut(line, " ")
		for _, added := range d.added {
			if strings.HasPrefix(added, name+" ") {
				fmt.Fprintf(&list, "  + %s\n", added)
			}
		}
	}
	return fmt.Errorf("names in api.txt were removed or changed:\n%s"+
		"Restore them, and deprecate what is no longer needed. If a line was never released, delete it from api.txt", &list)
}

func without(lines, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		_, found := slices.BinarySearch(sorted, line)
		return found
	})
}
