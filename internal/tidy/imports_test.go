package tidy

import (
	"fmt"
	"go/ast"
	"slices"
	"strings"
)

// layers gives each top folder its height. A package imports only from its own top folder and from lower ones.
var layers = map[string]int{
	"internal": 1,
	"proto":    2,
	"files":    3,
	"client":   4, "meta": 4, "chunkd": 4,
	"node": 5,
	"ctl":  6,
	"cmd":  7, "e2e": 7, "deploy": 7,
}

// testImports are the imports against the layers that the tests of a package need, with the reason. Every test may also
// import the harnesses in e2e.
var testImports = map[[2]string]string{
	{"internal/network/rdma", "proto"}: "the transport's conformance suite runs over it",
	{"client/archive", "chunkd"}:       "chunk servers run its jobs",
}

// belowFiles are the folders on which the file system stands. They import only its root, which has its limits.
var belowFiles = []string{"meta", "chunkd", "client/internal"}

// commandLine are the folders that parse flags and print. No library imports them.
var commandLine = []string{"ctl/cli", "ctl/commands"}

// guarded are the folders that may hide packages in a folder named internal.
var guarded = []string{"client", "meta/state", "chunkd/store"}

const module = "strake/"

// ruleImportsPointDown checks each import of this module against the layers.
func ruleImportsPointDown(t *tree) (bad []string) {
	for _, f := range t.written() {
		f.imports(func(path string, spec *ast.ImportSpec) {
			to, ours := strings.CutPrefix(path, module)
			if !ours {
				return
			}
			if fault := importFault(f, to); fault != "" {
				bad = append(bad, t.at(spec, "%s may not import %s: %s", f.dir, to, fault))
			}
		})
	}
	return bad
}

// importFault returns why a file may not import a package, or "" if it may.
func importFault(f *file, to string) string {
	own, other := topOf(f.dir), topOf(to)
	switch {
	case layers[own] == 0:
		return "its top folder is in no layer"
	case f.test && (other == "e2e" || testImports[[2]string{f.dir, other}] != ""):
		return ""
	case own != other && layers[other] >= layers[own]:
		return "imports point down only"
	case strings.HasPrefix(to, "files/") && within(f.dir, belowFiles...):
		return "it lies below the file system"
	case within(to, commandLine...) && f.dir != "ctl" && !within(f.dir, commandLine...):
		return "move what a library shares with a command out of the command package"
	}
	return ""
}

// ruleInternalGuardsSomething refuses a nested folder named internal outside the guarded folders.
func ruleInternalGuardsSomething(t *tree) (bad []string) {
	for dir, files := range t.packages() {
		if strings.Contains(dir+"/", "/internal/") && !within(dir, guarded...) {
			bad = append(bad, fmt.Sprintf("%s:1: put the package beside its subject; only %v hide packages", files[0].path, guarded))
		}
	}
	return bad
}

func topOf(dir string) string {
	top, _, _ := strings.Cut(dir, "/")
	return top
}

// within reports whether dir is one of the folders, or lies below one.
func within(dir string, folders ...string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return strings.HasPrefix(dir+"/", folder+"/") })
}
