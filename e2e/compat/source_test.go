package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// declared is what a tree's product code says about metrics and events. Many of them appear
// only during a fault, so a running cell does not show them all.
type declared struct {
	metricParts []map[string]bool // the string literals of each file that imports Prometheus
	events      map[string]bool
}

var (
	wordStart  = regexp.MustCompile(`\B[A-Z]`)
	eventName  = regexp.MustCompile(`^[a-z]+(-[a-z]+)+$`)
	metricName = regexp.MustCompile(`\bstrake_\w+`)
)

// productDirs returns the top directories of a tree that have the code that users run.
func productDirs(t *testing.T, tree string) (dirs []string) {
	entries, err := os.ReadDir(tree)
	must(t, err)
	for _, entry := range entries {
		if entry.IsDir() && !slices.Contains([]string{".git", "bin", "deploy", "dist", "e2e"}, entry.Name()) {
			dirs = append(dirs, entry.Name())
		}
	}
	return dirs
}

func readDeclared(t *testing.T, tree string) *declared {
	d := &declared{events: map[string]bool{}}
	for _, dir := range productDirs(t, tree) {
		eachFile(t, filepath.Join(tree, dir), func(path, text string) {
			if strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				d.addFile(t, path, text, dir == "meta")
			}
		})
	}
	return d
}

func (d *declared) addFile(t *testing.T, path, text string, inMeta bool) {
	file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	must(t, err)
	if strings.Contains(text, "client_golang/prometheus") {
		d.metricParts = append(d.metricParts, literals(file))
	}
	for _, decl := range file.Decls {
		f, ok := decl.(*ast.FuncDecl)
		if !ok || !inMeta {
			continue
		}
		// The state machine's events are named after their types, the others by a literal.
		if f.Name.Name == "event" && f.Recv != nil {
			if receiver, ok := f.Recv.List[0].Type.(*ast.Ident); ok {
				d.events[strings.ToLower(wordStart.ReplaceAllString(receiver.Name, "-$0"))] = true
			}
		} else if addsEvent.MatchString(text[f.Pos()-1 : f.End()-1]) {
			for literal := range literals(f) {
				if eventName.MatchString(literal) {
					d.events[literal] = true
				}
			}
		}
	}
}

// addsEvent matches a call that records an event.
var addsEvent = regexp.MustCompile(`(?i)eventlog\.add\(`)

// hasMetric reports whether one file has the name as a literal, or as a prefix and a rest.
func (d *declared) hasMetric(name string) bool {
	for _, parts := range d.metricParts {
		for i := range len(name) {
			if (i == 0 || parts[name[:i]]) && parts[name[i:]] {
				return true
			}
		}
	}
	return false
}

// documentedMetrics returns the metrics that a tree's manual, alert rules and dashboards use.
func (d *declared) documentedMetrics(t *testing.T, tree string) map[string]bool {
	names := map[string]bool{}
	for _, dir := range []string{"docs", "deploy"} {
		eachFile(t, filepath.Join(tree, dir), func(_, text string) {
			for _, name := range metricName.FindAllString(text, -1) {
				if d.hasMetric(name) {
					names[name] = true
				}
			}
		})
	}
	return names
}

func literals(node ast.Node) map[string]bool {
	found := map[string]bool{}
	for n := range ast.Preorder(node) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			text, _ := strconv.Unquote(literal.Value) // the parser has checked it
			found[text] = true
		}
	}
	return found
}

func eachFile(t *testing.T, dir string, visit func(path, text string)) {
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		visit(path, string(text))
		return err
	}))
}
