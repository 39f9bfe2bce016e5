package compat

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"strake/e2e/release"
)

var enabled = flag.Bool("compat", false, "build the last release and compare the working tree with it")

// workDir holds the release's source and both binaries for all tests.
var workDir string

func TestMain(m *testing.M) {
	var err error
	if workDir, err = os.MkdirTemp("", "strake-compat-"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(workDir)
	m.Run()
}

// build is a source tree and the binary built from it.
type build struct{ source, binary string }

var buildBoth = sync.OnceValues(func() ([2]build, error) {
	both := [2]build{
		{filepath.Join(workDir, "source"), filepath.Join(workDir, "strake-release")},
		{filepath.Join("..", ".."), filepath.Join(workDir, "strake-current")},
	}
	if _, err := release.Unpack(context.Background(), both[1].source, both[0].source); err != nil {
		return both, err
	}
	for _, b := range both {
		if _, err := runIn(b.source, "go", "build", "-ldflags=-s -w", "-o", b.binary, "./cmd/strake"); err != nil {
			return both, err
		}
	}
	return both, nil
})

// builds returns the release and the working tree, or skips the test.
func builds(t *testing.T) (old, current build) {
	t.Helper()
	if !*enabled {
		t.Skip("run by `make test-compat`")
	}
	both, err := buildBoth()
	if errors.Is(err, release.ErrNoHistory) {
		t.Skipf("*** SKIPPED: compatibility is NOT CHECKED: %v ***", err)
	}
	must(t, err)
	return both[0], both[1]
}

// runIn runs a program and returns its output. Go commands get the settings of
// `make build`, so that they share its build cache.
func runIn(dir, program string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command(program, args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath")
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s %s: %w\n%s", program, strings.Join(args, " "), err, &stderr)
	}
	return string(out), err
}

func run(t *testing.T, dir, program string, args ...string) string {
	t.Helper()
	out, err := runIn(dir, program, args...)
	must(t, err)
	return out
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
