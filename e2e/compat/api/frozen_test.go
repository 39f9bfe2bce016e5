package main

import (
	"go/build"
	"go/parser"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// forUsers are the packages that docs/go-client.md offers to programs.
var forUsers = []string{
	"strake/client",
	"strake/client/admin",
	"strake/client/archive",
	"strake/client/checkpoint",
	"strake/client/dataset",
	"strake/client/dataset/s3input",
	"strake/client/filesys",
	"strake/client/metrics",
	"strake/client/s3",
	"strake/client/stats",
}

const frozenMarker = "This package is frozen and not for users"

func TestAPublicPackageIsForUsersOrMarkedFrozen(t *testing.T) {
	dirs, err := promisedPackages(root)
	must(t, err)
	dependOnSources(t)
	for _, path := range forUsers {
		if dirs[path] == "" {
			t.Errorf("%s is listed for users, but does not exist", path)
		}
	}
	for path, dir := range dirs {
		switch frozen, listed := strings.Contains(packageComment(t, dir), frozenMarker), slices.Contains(forUsers, path); {
		case frozen && listed:
			t.Errorf("%s is both for users and frozen", path)
		case !frozen && !listed:
			t.Errorf("%s is public: move it under an internal directory, or list it in forUsers. "+
				"If it was released, its package comment must say %q", path, frozenMarker)
		}
	}
}

// packageComment returns a package's comment on one line.
func packageComment(t *testing.T, dir string) string {
	pkg, err := build.ImportDir(dir, 0)
	must(t, err)
	var words []string
	for _, name := range pkg.GoFiles {
		file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(dir, name), nil, parser.PackageClauseOnly|parser.ParseComments)
		must(t, err)
		words = append(words, strings.Fields(file.Doc.Text())...)
	}
	return strings.Join(words, " ")
}
