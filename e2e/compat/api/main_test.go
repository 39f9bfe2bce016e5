package main

import (
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const root = "../../.."

func TestTheTreeExportsExactlyThePromisedNames(t *testing.T) {
	dependOnSources(t)
	d, err := compare(root)
	must(t, err)
	if err := d.broken(); err != nil {
		t.Error(err)
	}
	if err := d.checkFrozen(); err != nil {
		t.Error(err)
	} else if len(d.added) > 0 {
		t.Errorf("exported names are not listed in api/:\n  + %s\nMove them under an internal directory, or run `make api` to promise them",
			strings.Join(d.added, "\n  + "))
	}
}

// dependOnSources lists every directory, so that `go test` does not reuse a cached result
// after a source file changes. It cannot see the files that `go list` reads.
func dependOnSources(t *testing.T) {
	must(t, filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (entry.Name() == ".git" || entry.Name() == "bin") {
			return fs.SkipDir
		}
		return err
	}))
}

const sample = `package client
import "strake/internal/core"
const Limit = 1
const Version = 1
var Default T
func Dial(address string) {}
func First[E any](list []E) E { return list[0] }
type T struct{ A int; hidden }
type hidden struct{ Promoted int }
func (T) M() {}
type I interface{ M() }
type Volume = core.Volume
func Open() *Volume { return nil }
//core
type Volume struct{ Size int }
func (*Volume) Close() {}
`

// writeSample writes the sample module into dir, after replacing pairs of strings.
func writeSample(t *testing.T, dir string, pairs ...string) {
	client, core, _ := strings.Cut(strings.NewReplacer(pairs...).Replace(sample), "//core")
	for name, text := range map[string]string{"go.mod": "module strake\ngo 1.26\n", "client/a.go": client, "internal/core/a.go": "package core" + core} {
		must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
}

// acceptChange promises the sample, changes it and accepts again. It returns what was printed.
func acceptChange(t *testing.T, pairs ...string) (string, error) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, usersList)
	must(t, os.Mkdir(filepath.Dir(file), 0o755))
	must(t, writeLists(dir, nil))
	writeSample(t, dir)
	must(t, accept(dir, io.Discard))
	before, err := os.ReadFile(file)
	must(t, err)

	writeSample(t, dir, pairs...)
	var out strings.Builder
	refusal := accept(dir, &out)
	after, err := os.ReadFile(file)
	must(t, err)
	if added := strings.Count(out.String(), "\n"); len(after)-len(before) != out.Len()-added*len("+ ") {
		t.Errorf("printed %q, but the list changed from\n%s\nto\n%s", &out, before, after)
	}
	return out.String(), refusal
}

func TestRemovalsAndChangesAreRefused(t *testing.T) {
	for name, pairs := range map[string][]string{
		"Dial":         {"Dial", "Connect"},
		"Limit":        {"Limit = 1", "Limit = 2"},
		"Default":      {"Default T", "Default *T"},
		"First":        {"E any", "E comparable"},
		"Open":         {"Open()", "Open(...int)"},
		"I":            {"{ M() }", "{ M(); N() }"},
		"T":            {"A int", "A int; b []int"},
		"T.A":          {"A int", "A uint"},
		"T.M":          {"(T) M", "(*T) M"},
		"T.Promoted":   {"Promoted", "promoted"},
		"Volume.Close": {"Close", "Stop"},
	} {
		t.Run(name, func(t *testing.T) {
			if _, err := acceptChange(t, pairs...); err == nil || !strings.Contains(err.Error(), "- strake/client."+name+" ") {
				t.Errorf("after replacing %q: got %v, want an error that names %s", pairs, err, name)
			}
		})
	}
}

func TestCompatibleChangesAreAccepted(t *testing.T) {
	for name, test := range map[string]struct {
		pairs []string
		want  string
	}{
		"a field":          {[]string{"Size int", "Size, Used int"}, "+ strake/client.Volume.Used field int\n"},
		"a second name":    {[]string{"func Open", "type Disk = Volume\nfunc Open"}, "+ strake/client.Disk alias strake/client.Volume\n"},
		"a format version": {[]string{"Version = 1", "Version = 2"}, ""},
		"a parameter name": {[]string{"address", "cell"}, ""},
		"an internal name": {[]string{"core.Volume", "core.Disk", "Volume struct", "Disk struct", "(*Volume)", "(*Disk)"}, ""},
		"a moved type":     {[]string{"type I interface{ M() }", "type I = core.I", "//core", "//core\ntype I interface{ M() }"}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			if got, err := acceptChange(t, test.pairs...); err != nil || got != test.want {
				t.Errorf("got %q, %v, want %q", got, err, test.want)
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
