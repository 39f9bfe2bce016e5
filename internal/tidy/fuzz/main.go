// Command fuzz runs every fuzz target of the module, one after another, each for
// -seconds; a failure does not stop the others.
//
// Go up to 1.26 sometimes fails a target whose time is up with a bare 'context deadline exceeded' (go.dev/issue/75804:
// its coordinator checks the workers' context before the deadline has propagated to it). In that case nothing was found
// and no input was kept, so the command reports it but does not fail.
package main

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// minimize limits the time that Go spends minimizing an input, during which it tries no others. The default of a minute
// would use up all of a short run.
const minimize = "1s"

// longRun is the shortest run, in seconds, in which dependencies are also instrumented for coverage.
// Compiling them with instrumentation takes minutes.
const longRun = 10

// target is one fuzz function.
type target struct{ dir, name string }

func main() {
	seconds := flag.Int("seconds", 20, "of each target; 0 only compiles what a short run needs")
	flag.Parse()
	targets, err := find(".")
	if err != nil || len(targets) == 0 {
		fmt.Fprintln(os.Stderr, "fuzz: no targets:", err)
		os.Exit(1)
	}
	failed, err := runAll(targets, *seconds)
	if err != nil {
		fmt.Fprintln(os.Stderr, "fuzz:", err)
		os.Exit(1)
	}
	if len(failed) > 0 {
		fmt.Fprintf(os.Stderr, "--- FAIL: %d of %d fuzz targets: %s\n", len(failed), len(targets), strings.Join(failed, ", "))
		os.Exit(1)
	}
}

var declared = regexp.MustCompile(`(?m)^func (Fuzz\w*)\(`)

// find returns the targets of the module at root, ordered by directory and position.
func find(root string) (targets []target, err error) {
	err = filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if d.IsDir() {
			return skip(root, path)
		}
		if !strings.HasSuffix(path, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path)
		for _, m := range declared.FindAllSubmatch(text, -1) {
			targets = append(targets, target{dir: filepath.Dir(path), name: string(m[1])})
		}
		return err
	})
	return targets, err
}

// skip skips the directories that the go command ignores: hidden ones, testdata, and other modules.
func skip(root, path string) error {
	name := filepath.Base(path)
	if path == root {
		return nil
	}
	if _, err := os.Stat(filepath.Join(path, "go.mod")); err == nil || name == "testdata" || name[0] == '.' || name[0] == '_' {
		return fs.SkipDir
	}
	return nil
}

// runAll builds each package's tests once, and returns the targets that failed.
func runAll(targets []target, seconds int) (failed []string, err error) {
	cache, err := exec.Command("go", "env", "GOCACHE").Output()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "strake-fuzz-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	instrument := "-fuzz=."
	if seconds < longRun {
		instrument = "-gcflags=strake/...=-d=libfuzzer"
	}
	binary, built := filepath.Join(dir, "fuzz.test"), ""
	for _, t := range targets {
		if t.dir != built {
			if out, err := exec.Command("go", "test", "-c", "-vet=off", "-ldflags=-s -w", instrument, "-o", binary, "./"+t.dir).CombinedOutput(); err != nil {
				return nil, fmt.Errorf("build %s: %w\n%s", t.dir, err, out)
			}
			built = t.dir
		}
		if seconds > 0 && !t.run(binary, filepath.Join(strings.TrimSpace(string(cache)), "fuzz", "strake", t.dir), seconds) {
			failed = append(failed, t.name+" in "+t.dir)
		}
	}
	return failed, nil
}

// run fuzzes a target and reports whether it passed. corpus keeps interesting inputs.
func (t target) run(binary, corpus string, seconds int) bool {
	fmt.Println("=== FUZZ", t.name, "in", t.dir)
	var said strings.Builder
	cmd := exec.Command(binary, "-test.run=^$", "-test.fuzz=^"+t.name+"$", fmt.Sprintf("-test.fuzztime=%ds", seconds),
		"-test.fuzzminimizetime="+minimize, "-test.fuzzcachedir="+corpus)
	cmd.Dir = t.dir
	cmd.Stdout = &tee{&said}
	cmd.Stderr = cmd.Stdout
	err := cmd.Run()
	if err != nil && timeWasUp(said.String()) {
		fmt.Printf("%s: the time was up, which Go took for a failure (go.dev/issue/75804); nothing was found\n", t.name)
		return true
	}
	return err == nil
}

// tee copies its input to standard output, and keeps it.
type tee struct{ kept *strings.Builder }

// Write implements io.Writer.
func (w *tee) Write(p []byte) (int, error) {
	w.kept.Write(p)
	return os.Stdout.Write(p)
}

// cellLog matches the log that a cell in the test's process prints after any failure.
const cellLog = `    \S+: what the servers said last:\n(        .*\n)*`

var (
	deadlineAlone = regexp.MustCompile(`(?m)^--- FAIL: Fuzz\w+ \([^)]*\)\n    context deadline exceeded\n(` + cellLog + `)?FAIL$`)
	found         = regexp.MustCompile(`(?m)Failing input written to|failure while testing seed corpus|^panic: |^fatal error: |WARNING: DATA RACE`)
)

// timeWasUp reports whether a failed run's output shows only that its time was up.
func timeWasUp(output string) bool {
	return deadlineAlone.MatchString(output) && !found.MatchString(output)
}
