package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	internalPath = regexp.MustCompile(`\binternal/|/internal\b`)
	mainExample  = regexp.MustCompile(`(?s)\nfunc Example\(\) \{.*?\n\}`)
)

func TestEachPackageForUsersHasAnExampleAndHidesItsInternals(t *testing.T) {
	for _, path := range forUsers {
		dir := filepath.Join(root, strings.TrimPrefix(path, "strake/"))
		examples, err := os.ReadFile(filepath.Join(dir, "example_test.go"))
		if err != nil || !strings.Contains(mainExample.FindString(string(examples)), "// Output:") {
			t.Errorf("%s needs a function Example with an output in example_test.go (%v)", path, err)
		}
		if internalPath.MatchString(packageComment(t, dir)) {
			t.Errorf("the comment of %s names an internal package, which its users cannot import", path)
		}
	}
}

func TestGoDocFindsWhatAnApplicationNeeds(t *testing.T) {
	dependOnSources(t)
	for name, want := range map[string]string{
		"Cell.CreateVolume": "o VolumeOptions", "Cell.Status": "CellStatus", "Cell.ReserveSpace": "reserve bool", "Cell.Reserve": "r Reservation",
		"VolumeOptions": "Size int64", "CellStatus": "Health ", "Reservation": "Job ", "Error": "WithHint(", "Network": "Dial(", "Waiting": "Reason string",
	} {
		out, err := exec.Command("go", "-C", root, "doc", "./client", name).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("go doc %s: want %q, got %v and:\n%s", name, want, err, out)
		}
	}
}

func TestNoDeclarationForUsersNamesAnInternalPackage(t *testing.T) {
	for _, path := range forUsers {
		sources, _ := filepath.Glob(filepath.Join(root, strings.TrimPrefix(path, "strake/"), "*.go"))
		for _, source := range sources {
			if strings.HasSuffix(source, "_test.go") {
				continue
			}
			file, err := parser.ParseFile(token.NewFileSet(), source, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			if names := internalNames(file); len(names) > 0 {
				t.Errorf("%s: go doc shows %v, which users cannot import", source, names)
			}
		}
	}
}

// internalNames returns the names from internal packages in a file's exported declarations.
func internalNames(file *ast.File) (names []string) {
	internal := map[string]bool{}
	for _, spec := range file.Imports {
		path := strings.Trim(spec.Path.Value, `"`)
		internal[filepath.Base(path)] = internalPath.MatchString(path)
	}
	ast.FileExports(file)
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			return false
		case *ast.FuncDecl:
			if n.Recv != nil {
				return token.IsExported(strings.TrimPrefix(types.ExprString(n.Recv.List[0].Type), "*"))
			}
			return file.Name.Name+"."+n.Name.Name != "admin.New" // Only package client can call it.
		case *ast.SelectorExpr:
			if internal[types.ExprString(n.X)] {
				names = append(names, types.ExprString(n))
			}
		}
		return true
	})
	return names
}
