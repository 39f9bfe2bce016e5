package tidy

import (
	"go/ast"
	"go/token"
	"slices"
	"strings"
)

// ruleBugsArePlantedOnce: each bug of internal/plantedbug is planted in exactly one package, and
// that package ships. A bug in the simulator's own code would test nothing.
func ruleBugsArePlantedOnce(t *tree) (bad []string) {
	var bugs []*ast.Ident
	packages := map[string][]string{} // by bug
	for _, f := range t.product() {
		ast.Inspect(f.ast, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GenDecl:
				if n.Tok == token.CONST && f.path == "internal/plantedbug/bugs.go" {
					for _, spec := range n.Specs {
						bugs = append(bugs, spec.(*ast.ValueSpec).Names...)
					}
				}
			case *ast.CallExpr:
				if plantedName(n.Fun) != "Is" {
					break
				}
				bug := plantedName(n.Args[0])
				if strings.HasPrefix(f.path, "e2e/") || strings.HasPrefix(f.path, "client/simclient/") {
					bad = append(bad, t.at(n, "%s is planted in the simulator: plant it in the code that ships", bug))
				} else if dir := ownerOf(f.dir); !slices.Contains(packages[bug], dir) {
					packages[bug] = append(packages[bug], dir)
				}
			}
			return true
		})
	}
	for _, bug := range bugs {
		if in := packages[bug.Name]; bug.IsExported() && bug.Name != "None" && len(in) != 1 {
			bad = append(bad, t.at(bug, "%s is planted in %d packages %v, want 1", bug.Name, len(in), in))
		}
	}
	return bad
}

// plantedName returns X for the expression plantedbug.X, and "" for any other.
func plantedName(e ast.Expr) string {
	if s, ok := e.(*ast.SelectorExpr); ok {
		if pkg, ok := s.X.(*ast.Ident); ok && pkg.Name == "plantedbug" {
			return s.Sel.Name
		}
	}
	return ""
}

// ownerOf counts the parts of the device store as one package: it syncs in two of them.
func ownerOf(dir string) string {
	if strings.HasPrefix(dir, "chunkd/store/") {
		return "chunkd/store"
	}
	return dir
}
