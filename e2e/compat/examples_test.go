package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// Besides the packages for users, the examples import only e2e/examplecell, which starts their cell.
func TestTheExamplesOfTheLastReleaseStillCompile(t *testing.T) {
	tree, positions := lastReleaseSource(t), token.NewFileSet()
	examples := map[string][]*ast.File{}
	var imports []string
	for _, path := range forUsers {
		sources, err := filepath.Glob(filepath.Join(packageDir(tree, path), "example*_test.go"))
		if len(sources) == 0 {
			t.Errorf("%s has no examples (%v)", path, err)
		}
		for _, source := range sources {
			file, err := parser.ParseFile(positions, source, nil, 0)
			must(t, err)
			examples[path] = append(examples[path], file)
			for _, spec := range file.Imports {
				imports = append(imports, strings.Trim(spec.Path.Value, `"`))
			}
		}
	}
	checker := types.Config{Importer: importerOf(t, workingTree().source, imports), Error: func(err error) { t.Error(err) }}
	for path, files := range examples {
		_, _ = checker.Check(path+"_test", positions, files, nil) // Config.Error reports each error.
	}
}
