package compat

import (
	"errors"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"golang.org/x/exp/apidiff"

	"strake/e2e/release"
	"strake/internal/skiptest"
)

// forUsers are the packages that docs/guides/go-client.md promises to programs.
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

// promised reports whether users may rely on a name or a member of those packages. They cannot call admin.New,
// because only package client can make its arguments.
func promised(pkg, name string) bool {
	return token.IsExported(name) && !strings.HasPrefix(name, "Internal") && pkg+"."+name != "admin.New"
}

func TestThePackagesForUsersAreCompatibleWithTheLastRelease(t *testing.T) {
	for _, change := range incompatibleChanges(t, lastReleaseSource(t), workingTree().source, forUsers) {
		t.Error(change)
	}
}

func TestTheComparisonDetectsEachKindOfBreak(t *testing.T) {
	skipUnlessEnabled(t)
	const client = `package client
import ("iter"; "strake/core")
const Limit = 1
type Volume = core.Volume
type Config struct {
	Owner string
	// Deprecated: Leave it zero.
	Tuning int
	Internal int
}
func List() iter.Seq[*core.Entry] { return nil }
func Dial(string) {}
// Deprecated: Use Dial.
func Connect(int) {}
`
	const core = `package core
type Volume struct{ Size int; base }
type base struct{ Name string }
func (*Volume) Flush() {}
type Entry struct{ Key string }
`
	// module returns a tree in which package core has the given name, after the replacements.
	module := func(name string, replacements ...string) string {
		edit := func(source string) *fstest.MapFile {
			return &fstest.MapFile{Data: []byte(strings.ReplaceAll(strings.NewReplacer(replacements...).Replace(source), "core", name))}
		}
		dir := t.TempDir()
		must(t, os.CopyFS(dir, fstest.MapFS{"go.mod": edit("module strake\ngo 1.26\n"), "client/a.go": edit(client), name + "/a.go": edit(core)}))
		return dir
	}
	old := module("core")
	for _, test := range []struct{ from, to, want string }{
		{from: "Entry", to: "Record"},
		{from: "Size int;", to: "Size, Used int;"},
		{from: "Internal int", to: ""},
		{from: "Tuning int", to: ""},
		{from: "func Connect(int) {}", to: ""},
		{from: "Connect(int)", to: "Connect(uint)", want: "Connect: changed"},
		{from: "func Dial(string) {}", to: "", want: "Dial: removed"},
		{from: "Limit = 1", to: "Limit = 2", want: "Limit: value changed"},
		{from: "Owner string", to: "", want: "Owner: removed"},
		{from: "Size int;", to: "", want: "Size: removed"},
		{from: "Name string", to: "", want: "Name: removed"},
		{from: "Flush", to: "Sync", want: "Flush: removed"},
		{from: "Key string", to: "", want: "Key: removed"},
		{from: "Key string", to: "Key string; parts []int", want: "new is not"},
	} {
		got := strings.Join(incompatibleChanges(t, old, module("moved", test.from, test.to), []string{"strake/client"}), "\n")
		if (got == "") != (test.want == "") || !strings.Contains(got, test.want) {
			t.Errorf("after replacing %q with %q: got %q, want %q", test.from, test.to, got, test.want)
		}
	}
}

// lastReleaseSource returns a directory with the source of the last release.
func lastReleaseSource(t *testing.T) string {
	skipUnlessEnabled(t)
	dir := t.TempDir()
	_, err := release.Extract(t.Context(), workingTree().source, release.Commits[release.Latest], dir)
	if errors.Is(err, release.ErrNoHistory) {
		skiptest.Missing(t, "%v", err)
	}
	must(t, err)
	return dir
}

// removal matches apidiff's report of a removed name, once the parentheses and the star of a receiver are gone.
var removal = regexp.MustCompile(`^([\w.]+)(, method set of [\w.]+)?: removed$`)

// incompatibleChanges compares the given packages of two trees. It accepts the removal of a deprecated name.
func incompatibleChanges(t *testing.T, oldTree, newTree string, paths []string) (changes []string) {
	deprecated := deprecatedNames(t, oldTree, paths)
	report := apidiff.Changes(flatten(loadPackages(t, oldTree, paths)), flatten(loadPackages(t, newTree, paths)))
	for _, change := range report.Changes {
		removed := removal.FindStringSubmatch(strings.NewReplacer("(", "", ")", "", "*", "").Replace(change.Message))
		if !change.Compatible && (removed == nil || !deprecated[removed[1]]) {
			changes = append(changes, change.Message)
		}
	}
	return changes
}

// deprecatedNames returns the names, fields and methods that packages mark as deprecated, as flatten spells them.
func deprecatedNames(t *testing.T, tree string, paths []string) map[string]bool {
	deprecated := map[string]bool{}
	for _, path := range paths {
		note := func(comment *ast.CommentGroup, prefix string, names ...*ast.Ident) {
			for _, name := range names {
				if strings.Contains("\n"+comment.Text(), "\nDeprecated: ") {
					deprecated[flatName(filepath.Base(path), prefix+name.Name)] = true
				}
			}
		}
		for _, file := range parseProduct(t, tree, path) {
			var group *ast.CommentGroup // of the declaration that is being visited
			for node := range ast.Preorder(file) {
				switch node := node.(type) {
				case *ast.FuncDecl:
					note(node.Doc, receiverPrefix(node), node.Name)
				case *ast.GenDecl:
					group = node.Doc
				case *ast.ValueSpec:
					note(group, "", node.Names...)
					note(node.Doc, "", node.Names...)
				case *ast.TypeSpec:
					note(group, "", node.Name)
					note(node.Doc, "", node.Name)
					for member := range ast.Preorder(node) {
						if field, ok := member.(*ast.Field); ok {
							note(field.Doc, node.Name.Name+".", field.Names...)
						}
					}
				}
			}
		}
	}
	return deprecated
}

// receiverPrefix returns "T." for a method of T, and "" for a function.
func receiverPrefix(f *ast.FuncDecl) string {
	if f.Recv == nil {
		return ""
	}
	return strings.TrimPrefix(types.ExprString(f.Recv.List[0].Type), "*") + "."
}

func packageDir(tree, path string) string {
	return filepath.Join(tree, strings.TrimPrefix(path, "strake/"))
}

// parseProduct parses the files of a package, without its tests.
func parseProduct(t *testing.T, tree, path string) (files []*ast.File) {
	sources, err := filepath.Glob(filepath.Join(packageDir(tree, path), "*.go"))
	must(t, err)
	for _, source := range sources {
		if !strings.HasSuffix(source, "_test.go") {
			file, err := parser.ParseFile(token.NewFileSet(), source, nil, parser.ParseComments)
			must(t, err)
			files = append(files, file)
		}
	}
	return files
}

func loadPackages(t *testing.T, tree string, paths []string) (packages []*types.Package) {
	from := importerOf(t, tree, paths)
	for _, path := range paths {
		pkg, err := from.Import(path)
		must(t, err)
		packages = append(packages, pkg)
	}
	return packages
}

// importerOf compiles packages in a tree, and returns an importer for them.
func importerOf(t *testing.T, tree string, paths []string) types.Importer {
	exports := map[string]string{}
	list := slices.Concat([]string{"list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, paths)
	for line := range strings.Lines(run(t, tree, "go", list...)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		exports[path] = file
	}
	return importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
}
