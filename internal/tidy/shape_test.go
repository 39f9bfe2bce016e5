package tidy

import (
	"fmt"
	"go/ast"
	"os"
	"strings"
	"testing"
)

const (
	maxFuncLines    = 70
	maxFileLines    = 500
	maxPackageFiles = 30
	maxPackageLines = 4000
	longList        = "testdata/long.txt"
)

// readLong reads the exceptions.
func readLong(t *testing.T) map[string]int {
	t.Helper()
	b, err := os.ReadFile(longList)
	if err != nil {
		t.Fatal(err)
	}
	out := map[string]int{}
	for line := range strings.Lines(string(b)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		var where, name string
		var lines int
		if _, err := fmt.Sscanf(line, "%s %s %d", &where, &name, &lines); err != nil {
			t.Fatalf("%s: %q: want PATH FUNCTION LINES", longList, line)
		}
		out[where+" "+name] = lines
	}
	return out
}

// ruleFunctionsAreShort: no function is longer than maxFuncLines, but for the
// exceptions, each of which has the length that the list gives it.
func ruleFunctionsAreShort(t *tree, exceptions map[string]int) (bad []string) {
	seen := map[string]bool{}
	for _, f := range t.written() {
		f.funcs(func(fn *ast.FuncDecl) {
			where, n := f.path+" "+funcName(fn), t.span(fn)
			if n <= maxFuncLines {
				return
			}
			limit, known := exceptions[where]
			seen[where] = true
			switch {
			case !known:
				bad = append(bad, t.at(fn, "%s has %d lines, at most %d are allowed: there is a second function inside", funcName(fn), n, maxFuncLines))
			case n > limit:
				bad = append(bad, t.at(fn, "%s grew to %d lines; %s allows it %d and may only shrink", funcName(fn), n, longList, limit))
			case n < limit:
				bad = append(bad, t.at(fn, "%s shrank to %d lines: say so in %s", funcName(fn), n, longList))
			}
		})
	}
	for where := range exceptions {
		if !seen[where] {
			bad = append(bad, fmt.Sprintf("%s: %s is not too long any more: take the line out", longList, where))
		}
	}
	return bad
}

// ruleFilesAreShort: no file is longer than maxFileLines.
func ruleFilesAreShort(t *tree) (bad []string) {
	for _, f := range t.written() {
		if f.lines > maxFileLines {
			bad = append(bad, fmt.Sprintf("%s:1: %d lines, at most %d are allowed: split it by duty", f.path, f.lines, maxFileLines))
		}
	}
	return bad
}

// largePackages may exceed the limits of a package, for the given reason.
var largePackages = map[string]string{
	"chunkd/server":               "the released Server and its control service, whose exported names cannot move",
	"client/archive":              "the released Store and its methods, which cannot move; the formats and transfers are below it",
	"e2e/sim":                     "its faults and disasters all work on the private state of one simulated cell",
	"meta/state":                  "one state machine: each command may touch any record",
	"meta/state/internal/catalog": "its records and their indexes, which change together; separate because codec, table and tenant import them",
}

// rulePackagesAreSmall limits the files and lines of a package, without its tests.
func rulePackagesAreSmall(t *tree) (bad []string) {
	files, lines := map[string]int{}, map[string]int{}
	for _, f := range t.product() {
		files[f.dir]++
		lines[f.dir] += f.lines
	}
	for dir := range files {
		if largePackages[dir] == "" && (files[dir] > maxPackageFiles || lines[dir] > maxPackageLines) {
			bad = append(bad, fmt.Sprintf("%s: %d files and %d lines, at most %d and %d are allowed: split it by job, or list it in largePackages with a reason", dir, files[dir], lines[dir], maxPackageFiles, maxPackageLines))
		}
	}
	return bad
}

// span is a function's length in lines.
func (t *tree) span(fn *ast.FuncDecl) int {
	return t.fset.Position(fn.End()).Line - t.fset.Position(fn.Pos()).Line + 1
}
