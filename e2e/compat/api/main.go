// Command api adds the tree's new exported Go names to the lists in the folder api, which hold the
// names that releases promise to keep. It refuses to remove or change a line, and to add names to a
// frozen package.
//
// `make api` runs it. Its tests fail while the tree and the lists differ.
package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

func main() {
	if err := accept(".", os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// accept adds the new names of the module at root to its lists, and prints them.
func accept(root string, out io.Writer) error {
	d, err := compare(root)
	if err != nil {
		return err
	}
	if err := d.broken(); err != nil {
		return err
	}
	if err := d.checkFrozen(); err != nil {
		return err
	}
	for _, line := range d.added {
		fmt.Fprintln(out, "+", line)
	}
	return writeLists(root, d.tree)
}

// difference compares a module with its lists. Each field is sorted.
type difference struct {
	tree    []string // the module's whole API
	added   []string // only in the module
	missing []string // only in the lists
}

func compare(root string) (difference, error) {
	promised, err := readLists(root)
	if err != nil {
		return difference{}, err
	}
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
	return fmt.Errorf("promised names were removed or changed:\n%s"+
		"Restore them, and deprecate what is no longer needed. If a line was never released, delete it from its list in api/", &list)
}

func without(lines, sorted []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool {
		_, found := slices.BinarySearch(sorted, line)
		return found
	})
}
