package tidy

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

// makefiles are the top Makefile and those that it includes.
var makefiles = []string{"Makefile", "e2e/tests.mk", "e2e/benchmarks.mk"}

// sourcePath matches a path from the top of the tree, also as an import path or with the wildcard of make.
var sourcePath = regexp.MustCompile(`(?:^|[\s,"'(=` + "`" + `])(?:\./|strake/|race/)?((?:` +
	strings.Join(slices.Sorted(maps.Keys(layers)), "|") + `)/[\w/*%.@-]*[\w*%])`)

// missingPaths complains about each path in a text that matches nothing in the tree. A pattern that matches
// nothing is no error for make or git, so a moved package would silently drop out of its tests.
func missingPaths(root fs.FS, name, text string) (bad []string) {
	for i, line := range strings.Split(text, "\n") {
		for _, match := range sourcePath.FindAllStringSubmatch(line, -1) {
			pattern := strings.ReplaceAll(match[1], "%", "*")
			if extension := path.Ext(pattern); extension != strings.ToLower(extension) {
				pattern = strings.TrimSuffix(pattern, extension) // It names a variable of a package.
			}
			if found, _ := fs.Glob(root, pattern); len(found) == 0 {
				bad = append(bad, fmt.Sprintf("%s:%d: %s does not exist", name, i+1, match[1]))
			}
		}
	}
	return bad
}

func TestThePathsOfTheMakefilesAndOfCIExist(t *testing.T) {
	texts := loadTree(t).texts
	for _, name := range append([]string{".ci/parts", ".ci/install.sh", "CONTRIBUTING.md"}, makefiles...) {
		if texts[name] == "" {
			t.Errorf("%s was not loaded", name)
		}
		for _, complaint := range missingPaths(os.DirFS("../.."), name, texts[name]) {
			t.Error(complaint)
		}
	}
}

func TestAMissingPathIsFoundInEachForm(t *testing.T) {
	root := fstest.MapFS{"meta/state/doc.go": {}}
	for _, form := range []string{"%s", "go test ./%s", "-X strake/%s.Version=1", "$(addprefix strake/,%s%%)", "race/%s | changed", "ONLY=%s", "`%s/doc.go`."} {
		if bad := missingPaths(root, "Makefile", fmt.Sprintf(form, "meta/state")); len(bad) != 0 {
			t.Errorf("%q with a path that exists: got %q", form, bad)
		}
		if bad := missingPaths(root, "Makefile", fmt.Sprintf(form, "meta/gone")); len(bad) != 1 {
			t.Errorf("%q with a path that is gone: got %q, want one complaint", form, bad)
		}
	}
}

func TestTheFoldersThatTheRulesNameExist(t *testing.T) {
	all := loadTree(t)
	packages := all.packages()
	named := slices.Concat(cores, vocabulary, slices.Collect(maps.Keys(maySkip)))
	for key := range exempt {
		named = append(named, key[0])
	}
	for key := range testImports {
		named = append(named, key[0])
	}
	for _, dir := range named {
		if len(packages[dir]) == 0 {
			t.Errorf("a rule names the package %s, which does not exist", dir)
		}
	}
	for _, folder := range slices.Concat(slices.Collect(maps.Keys(layers)), belowFiles, commandLine, guarded, plainPackages) {
		if !slices.ContainsFunc(all.files, func(f *file) bool { return within(f.dir, folder) }) {
			t.Errorf("a rule names the folder %s, which has no Go code", folder)
		}
	}
}

// TestEachTopFolderIsInEveryList checks the scripts that list the top folders of the product.
func TestEachTopFolderIsInEveryList(t *testing.T) {
	texts := loadTree(t).texts
	lists := map[string]*regexp.Regexp{
		".ci/plan.sh":              regexp.MustCompile(`PRODUCT/(.*)}`),
		"deploy/package/manual.sh": regexp.MustCompile(`source_folders='(.*)'`),
	}
	for name, list := range lists {
		match := list.FindStringSubmatch(texts[name])
		if match == nil {
			t.Fatalf("%s has nothing that matches %s", name, list)
		}
		for top := range layers {
			if top != "e2e" && top != "deploy" && !slices.Contains(strings.Fields(match[1]), top) {
				t.Errorf("%s does not list the folder %s", name, top)
			}
		}
	}
}
