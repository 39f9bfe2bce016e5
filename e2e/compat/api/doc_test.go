package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var internalPath = regexp.MustCompile(`\binternal/|/internal\b`)

func TestEachPackageForUsersHasAnExampleAndHidesItsInternals(t *testing.T) {
	for _, path := range forUsers {
		dir := filepath.Join(root, strings.TrimPrefix(path, "strake/"))
		examples, err := os.ReadFile(filepath.Join(dir, "example_test.go"))
		if err != nil || !strings.Contains(string(examples), "\nfunc Example() {") {
			t.Errorf("%s needs a function Example in example_test.go (%v)", path, err)
		}
		if internalPath.MatchString(packageComment(t, dir)) {
			t.Errorf("the comment of %s names an internal package, which its users cannot import", path)
		}
	}
}

func TestGoDocFindsWhatAnApplicationNeeds(t *testing.T) {
	dependOnSources(t)
	for name, want := range map[string]string{"Cell.CreateVolume": "o VolumeOptions", "VolumeOptions": "Size int64"} {
		out, err := exec.Command("go", "-C", root, "doc", "./client", name).CombinedOutput()
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("go doc %s: want %q, got %v and:\n%s", name, want, err, out)
		}
	}
}
