package mounthelper

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"strake/node/remount"
)

// originalSource undoes what mount(8) does to a source that is also the name of a file in its working
// directory: it passes that file's real path. At boot, "home" thus arrives as "/home".
func originalSource(path string) (string, error) {
	dir, name := filepath.Split(path)
	entries, err := os.ReadDir(".")
	// If a link leads to the same file, the fstab line could equally have named the link.
	ambiguous := slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		return e.Type() == fs.ModeSymlink && sameFile(e.Name(), path)
	})
	if err != nil || ambiguous || !sameFile(dir, ".") {
		return "", invalid("the source %s is a local path, not the name of a file system or a dataset", path).
			WithHint("write the source as NAME:/, which mount does not take for a path")
	}
	return name, nil
}

func sameFile(a, b string) bool {
	first, firstErr := os.Stat(a)
	second, secondErr := os.Stat(b)
	return firstErr == nil && secondErr == nil && os.SameFile(first, second)
}

// isMounted reports whether source is already mounted on dir. `mount -a` checks that itself, except when it
// mistakes the source for a path.
func isMounted(source, dir string) bool {
	list, _ := remount.Mounts() // Without the table, `strake mount` refuses a directory that is mounted.
	m, found := remount.At(list, dir)
	return found && m.Name == source
}
