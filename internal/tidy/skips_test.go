package tidy

import (
	"go/ast"
	"slices"
)

// maySkip are the directories whose tests skip without package skiptest, for the given reason.
var maySkip = map[string]string{
	"deploy/kubernetes/check": "another module; Debian 12's kubectl is too old for CI to install",
}

// ruleTestsSkipInOneWay: only package skiptest skips.
func ruleTestsSkipInOneWay(t *tree) (bad []string) {
	for _, f := range t.written() {
		if !f.test || maySkip[f.dir] != "" {
			continue
		}
		ast.Inspect(f.ast, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if s, ok := call.Fun.(*ast.SelectorExpr); ok && slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, s.Sel.Name) {
					bad = append(bad, t.at(n, "use package skiptest, so that CI cannot skip this test"))
				}
			}
			return true
		})
	}
	return bad
}
