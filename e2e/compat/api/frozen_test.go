package main

import (
	"go/build"
	"go/parser"
	"go/token"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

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

func TestAFrozenPackageGainsOnlyFields(t *testing.T) {
	const released = "package pb\ntype Request struct{ Name string }\n"
	const promised = "strake/proto/pb.Request comparable\nstrake/proto/pb.Request type struct\nstrake/proto/pb.Request.Name field string\n"
	for name, test := range map[string]struct{ source, byHand, refused string }{
		"a field":        {source: "package pb\ntype Request struct{ Name, Tier string }\nfunc (r *Request) GetTier() string { return r.Tier }"},
		"a message":      {source: released + "type Reply struct{ Size int }", refused: "Reply.Size"},
		"a service":      {source: released + "type LocksServer interface{ Lock(*Request) }", refused: "LocksServer"},
		"a method":       {source: released + "func (*Request) GetSize() int { return 0 }", refused: "Request.GetSize"},
		"a function":     {source: released + "func Parse() {}", refused: "Parse"},
		"a name by hand": {source: released + "func Parse() {}", byHand: "strake/proto/pb.Parse func()\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			must(t, os.CopyFS(dir, fstest.MapFS{
				"go.mod":        {Data: []byte("module strake\ngo 1.26\n")},
				usersList:       {},
				frozenList:      {Data: []byte(promised + test.byHand)},
				"proto/pb/a.go": {Data: []byte(test.source)},
			}))
			err := accept(dir, io.Discard)
			if test.refused == "" {
				must(t, err)
			} else if err == nil || !strings.Contains(err.Error(), "+ strake/proto/pb."+test.refused+" ") {
				t.Errorf("got %v, want an error that names %s", err, test.refused)
			}
		})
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
