package tidy

import (
	"fmt"
	"go/ast"
	"slices"
	"testing"
)

// Code beyond these sizes often does more than one job. The sizes are advice and not limits, since
// code that is squeezed or split only to meet a number becomes harder to read.
const (
	longFuncLines     = 70
	longFileLines     = 500
	largePackageFiles = 30
	largePackageLines = 4000
)

// logSizeAdvice lists the code that may be worth splitting. Run the test with -v to see it.
func logSizeAdvice(t *testing.T, all *tree) {
	advice := slices.Concat(longFunctions(all), longFiles(all), largePackages(all))
	slices.Sort(advice)
	for _, line := range advice {
		t.Log(line)
	}
}

func longFunctions(t *tree) (advice []string) {
	for _, f := range t.written() {
		f.funcs(func(fn *ast.FuncDecl) {
			if lines := t.span(fn); lines > longFuncLines {
				advice = append(advice, t.at(fn, "%s has %d lines: see whether it contains a second function", funcName(fn), lines))
			}
		})
	}
	return advice
}

func longFiles(t *tree) (advice []string) {
	for _, f := range t.written() {
		if f.lines > longFileLines {
			advice = append(advice, fmt.Sprintf("%s:1: the file has %d lines: see whether it has more than one job", f.path, f.lines))
		}
	}
	return advice
}

// largePackages does not count tests.
func largePackages(t *tree) (advice []string) {
	files, lines := map[string]int{}, map[string]int{}
	for _, f := range t.product() {
		files[f.dir]++
		lines[f.dir] += f.lines
	}
	for dir := range files {
		if files[dir] > largePackageFiles || lines[dir] > largePackageLines {
			advice = append(advice, fmt.Sprintf("%s: the package has %d files and %d lines: see whether it has more than one job", dir, files[dir], lines[dir]))
		}
	}
	return advice
}

// span is a function's length in lines.
func (t *tree) span(fn *ast.FuncDecl) int {
	return t.fset.Position(fn.End()).Line - t.fset.Position(fn.Pos()).Line + 1
}
