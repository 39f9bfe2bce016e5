package compat

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"strake/e2e/release"
	"strake/internal/skiptest"
)

var enabled = flag.Bool("compat", false, "build the releases and compare the working tree with them")

var only = flag.String("release", "", "test only the release whose commit begins with this")

// workDir holds the releases' sources and the binaries for all tests.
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

func (b build) compile() error {
	_, err := runIn(b.source, "go", "build", "-ldflags=-s -w", "-o", b.binary, "./cmd/strake")
	return err
}

// baseline is the build of a release.
type baseline struct {
	build
	release release.Release
}

func workingTree() build {
	return build{filepath.Join("..", ".."), filepath.Join(workDir, "strake-current")}
}

var buildWorkingTree = sync.OnceValue(func() error { return workingTree().compile() })

// buildSince builds the working tree, and those releases from since on that are not built yet.
// Tests call it before they become parallel, so no cell competes with the compiler.
func buildSince(since release.Release) (all []baseline, err error) {
	for r := since; int(r) < len(release.Commits); r++ {
		if !strings.HasPrefix(release.Commits[r], *only) {
			continue
		}
		b := baseline{build{filepath.Join(workDir, r.String()), filepath.Join(workDir, "strake-"+r.String())}, r}
		all = append(all, b)
		if _, err := os.Stat(b.binary); err == nil {
			continue
		}
		if _, err := release.Extract(context.Background(), workingTree().source, release.Commits[r], b.source); err != nil {
			return nil, err
		}
		if err := b.compile(); err != nil {
			return nil, err
		}
	}
	return all, buildWorkingTree()
}

func skipUnlessEnabled(t *testing.T) {
	t.Helper()
	if !*enabled {
		skiptest.RunBy(t, "test-compat")
	}
	if !slices.ContainsFunc(release.Commits[:], func(commit string) bool { return strings.HasPrefix(commit, *only) }) {
		t.Fatalf("no release has the commit %s", *only)
	}
}

// eachRelease runs a parallel subtest for the release since, and for each later one.
func eachRelease(t *testing.T, since release.Release, test func(t *testing.T, old baseline, current build)) {
	t.Helper()
	eachReleaseBetween(t, since, release.Latest, test)
}

// eachReleaseBetween is eachRelease for a test that needs something that changed after the release last.
func eachReleaseBetween(t *testing.T, since, last release.Release, test func(t *testing.T, old baseline, current build)) {
	t.Helper()
	skipUnlessEnabled(t)
	all, err := buildSince(since)
	if errors.Is(err, release.ErrNoHistory) {
		skiptest.Missing(t, "%v", err)
	}
	must(t, err)
	t.Parallel()
	for _, old := range all {
		if old.release > last {
			break
		}
		t.Run(old.release.String(), func(t *testing.T) {
			t.Parallel()
			test(t, old, workingTree())
		})
	}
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
