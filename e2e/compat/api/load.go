package main

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"strings"

	"strake/e2e/release"
)

// promisedPackages returns the directory of each promised package, by import path.
func promisedPackages(root string) (map[string]string, error) {
	dirs, err := goList(root, "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}} {{.Dir}}{{end}}`, "./...")
	for path := range dirs {
		if !release.Promised(path) {
			delete(dirs, path)
		}
	}
	return dirs, err
}

// load compiles the promised packages and returns their types.
func load(root string) ([]*types.Package, error) {
	dirs, err := promisedPackages(root)
	if err != nil {
		return nil, err
	}
	args := []string{"-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}
	for path := range dirs {
		args = append(args, path)
	}
	exports, err := goList(root, args...)
	if err != nil {
		return nil, err
	}
	compiled := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(exports[path]) })
	var packages []*types.Package
	for path := range dirs {
		pkg, err := compiled.Import(path)
		if err != nil {
			return nil, err
		}
		packages = append(packages, pkg)
	}
	return packages, nil
}

// goList runs `go list` and maps the first word of each line to the rest. It uses the
// settings of `make build`, to share its build cache.
func goList(root string, args ...string) (map[string]string, error) {
	var stderr strings.Builder
	cmd := exec.Command("go", append([]string{"list", "-trimpath"}, args...)...)
	cmd.Dir, cmd.Stderr, cmd.Env = root, &stderr, append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w\n%s", err, &stderr)
	}
	values := map[string]string{}
	for line := range strings.Lines(string(out)) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		values[key] = value
	}
	return values, nil
}
