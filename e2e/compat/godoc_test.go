package compat

import (
	"go/ast"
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
		examples, err := os.ReadFile(filepath.Join(packageDir(workingTree().source, path), "example_test.go"))
		if err != nil || !strings.Contains(mainExample.FindString(string(examples)), "// Output:") {
			t.Errorf("%s needs a function Example with an output in example_test.go (%v)", path, err)
		}
		for _, file := range parseProduct(t, workingTree().source, path) {
			if internalPath.MatchString(file.Doc.Text()) {
				t.Errorf("the comment of %s names an internal package, which its users cannot import", path)
			}
		}
	}
}

func TestGoDocFindsWhatAnApplicationNeeds(t *testing.T) {
	parseProduct(t, workingTree().source, "strake/client") // The test cache notices only the files that this process reads.
	for name, want := range map[string]string{
		"Cell.CreateVolume": "o VolumeOptions", "Cell.Status": "CellStatus", "Cell.ReserveSpace": "reserve bool", "Cell.Reserve": "r Reservation",
		"VolumeOptions": "Size int64", "CellStatus": "Health ", "Reservation": "Job ", "Error": "WithHint(", "Network": "Dial(", "Waiting": "Reason string",
	} {
		out, err := exec.Command("go", "-C", workingTree().source, "doc", "./client", name).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("go doc %s: want %q, got %v and:\n%s", name, want, err, out)
		}
	}
}

func TestNoDeclarationForUsersNamesAnInternalPackage(t *testing.T) {
	for _, path := range forUsers {
		for _, file := range parseProduct(t, workingTree().source, path) {
			if names := internalNames(file); len(names) > 0 {
				t.Errorf("%s: go doc shows %v, which users cannot import", path, names)
			}
		}
	}
}

// internalNames returns the names from internal packages in a file's promised declarations.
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
			return promised(file.Name.Name, receiverPrefix(n)+n.Name.Name)
		case *ast.TypeSpec:
			return promised(file.Name.Name, n.Name.Name)
		case *ast.SelectorExpr:
			if internal[types.ExprString(n.X)] {
				names = append(names, types.ExprString(n))
			}
		}
		return true
	})
	return names
}
