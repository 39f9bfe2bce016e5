package tidy

import (
	"go/token"
	"slices"
	"strings"
	"testing"
)

// TestTree holds the repository to every rule.
func TestTree(t *testing.T) {
	all := loadTree(t)
	check := func(name string, bad []string) {
		t.Run(name, func(t *testing.T) {
			slices.Sort(bad)
			for _, b := range bad {
				t.Error(b)
			}
		})
	}
	check("CoresArePure", ruleCoresArePure(all))
	check("ImportsPointDown", ruleImportsPointDown(all))
	check("InternalGuardsSomething", ruleInternalGuardsSomething(all))
	check("PackagesAreTold", rulePackagesAreTold(all))
	check("PackagesHaveNouns", rulePackagesHaveNouns(all))
	check("DecodersAreFuzzed", ruleDecodersAreFuzzed(all))
	check("DependenciesAreTold", ruleDependenciesAreTold(all))
	check("NothingIsPutOff", ruleNothingIsPutOff(all))
	check("CommentsUseStandardTerms", ruleCommentsUseStandardTerms(all))
	check("OnlyMainExits", ruleOnlyMainExits(all))
	check("TestsSkipInOneWay", ruleTestsSkipInOneWay(all))
	check("NoInit", ruleNoInit(all))
	check("BugsArePlantedOnce", ruleBugsArePlantedOnce(all))
	logSizeAdvice(t, all)
}

// TestEveryRuleCatches shows each rule a tree that breaks it: a rule that sees
// nothing any more would pass for ever.
func TestEveryRuleCatches(t *testing.T) {
	long := "package x\nfunc f() {\n" + strings.Repeat("\t_ = 1\n", longFuncLines) + "}\n"
	unfinishedMark := "TO" + "DO"
	cases := []struct {
		name, path, source string
		rule               func(*tree) []string
		want               string
	}{
		{"a clock in a core", "meta/state/x.go", "package state\nimport \"time\"\nvar _ = time.Now()\n", ruleCoresArePure, "time.Now"},
		{"a lock in a core", "chunkd/format/x.go", "package format\nimport _ \"sync/atomic\"\n", ruleCoresArePure, "sync/atomic"},
		{"global randomness in a core", "client/internal/writer/write/x.go", "package write\nimport \"math/rand/v2\"\nvar _ = rand.Int()\n", ruleCoresArePure, "rand.Int"},
		{"a goroutine in a core", "meta/repair/reconcile/x.go", "package reconcile\nfunc f() { go f() }\n", ruleCoresArePure, "goroutine"},
		{"client imports chunkd", "client/x.go", "package client\nimport _ \"strake/chunkd/store\"\n", ruleImportsPointDown, "may not import chunkd/store"},
		{"proto imports meta", "proto/frame/x.go", "package frame\nimport _ \"strake/meta\"\n", ruleImportsPointDown, "may not import meta"},
		{"a library imports a command", "ctl/csi/x.go", "package csi\nimport _ \"strake/ctl/cli\"\n", ruleImportsPointDown, "command package"},
		{"meta imports the name server", "meta/x.go", "package meta\nimport _ \"strake/files/server\"\n", ruleImportsPointDown, "below the file system"},
		{"an unknown folder", "misc/x.go", "package misc\nimport _ \"strake/client\"\n", ruleImportsPointDown, "in no layer"},
		{"a helper imports a message", "internal/qos/x.go", "package qos\nimport _ \"strake/proto/pb\"\n", ruleImportsPointDown, "point down"},
		{"the client imports the agent", "client/filesys/x.go", "package filesys\nimport _ \"strake/node/agent\"\n", ruleImportsPointDown, "point down"},
		{"the product imports a harness", "ctl/x.go", "package ctl\nimport _ \"strake/e2e/testcell\"\n", ruleImportsPointDown, "point down"},
		{"a core imports a shell", "meta/placement/x.go", "package placement\nimport _ \"strake/meta/fleet\"\n", ruleCoresArePure, "meta/fleet"},
		{"a twin under internal", "meta/internal/x/x.go", "package x\n", ruleInternalGuardsSomething, "beside its subject"},
		{"a package without comment", "ctl/x.go", "package ctl\n", rulePackagesAreTold, "no package comment"},
		{"a vague name", "internal/util/x.go", "package util\n", rulePackagesHaveNouns, "noun"},
		{"a decoder without fuzz target", "proto/frame/x.go", "package frame\nfunc DecodeX(b []byte) {}\n", ruleDecodersAreFuzzed, "DecodeX"},
		{"a long function", "ctl/x.go", long, longFunctions, "72 lines"},
		{"a long file", "ctl/x.go", "package ctl\n" + strings.Repeat("\n", longFileLines), longFiles, "501 lines"},
		{"a large package", "ctl/x.go", "package ctl\n" + strings.Repeat("\n", largePackageLines), largePackages, "4001 lines"},
		{"work put off", "ctl/x.go", "package ctl\n\n// " + unfinishedMark + ": later\n", ruleNothingIsPutOff, unfinishedMark},
		{"a private term", "chunkd/store/x.go", "package store\n\n// A sync is under\n// way.\n", ruleCommentsUseStandardTerms, "in flight"},
		{"a private term as a name", "chunkd/errand/x.go", "package errand\n\nvar Patience int\n", ruleCommentsUseStandardTerms, "timeout"},
		{"a private term as a file name", "chunkd/errand/upkeep.go", "package errand\n", ruleCommentsUseStandardTerms, "maintenance"},
		{"a library exits", "ctl/x.go", "package ctl\nimport \"os\"\nfunc f() { os.Exit(1) }\n", ruleOnlyMainExits, "only main exits"},
		{"a bug in the simulator", "e2e/sim/x.go", "package sim\nvar _ = plantedbug.Is(plantedbug.X)\n", ruleBugsArePlantedOnce, "in the simulator"},
		{"a bug that is not planted", "internal/plantedbug/bugs.go", "package plantedbug\nconst X = 1\n", ruleBugsArePlantedOnce, "in 0 packages"},
		{"a skip", "ctl/x_test.go", "package ctl\nfunc f() { t.SkipNow() }\n", ruleTestsSkipInOneWay, "skiptest"},
		{"an init", "ctl/x.go", "package ctl\nfunc init() {}\n", ruleNoInit, "no init"},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			broken := &tree{fset: token.NewFileSet(), texts: map[string]string{}}
			if err := broken.add(c.path, c.source); err != nil {
				t.Fatal(err)
			}
			bad := c.rule(broken)
			if len(bad) == 0 || !strings.Contains(strings.Join(bad, "\n"), c.want) {
				t.Fatalf("got %q, want a complaint with %q", bad, c.want)
			}
		})
	}
}

func TestDependenciesAreComparedBothWays(t *testing.T) {
	broken := &tree{texts: map[string]string{
		"go.mod":               "module x\n\ntool a.org/tools/cmd/lint\n\nrequire b.org/used v1.0.0\nrequire (\n\ta.org/tools v1.0.0 // indirect\n\tc.org/deep v1.0.0 // indirect\n)\n",
		"docs/dependencies.md": "| a.org/tools | lint | - |\n| d.org/gone | - | - |\n",
	}}
	bad := ruleDependenciesAreTold(broken)
	slices.Sort(bad)
	got := strings.Join(bad, "\n")
	if len(bad) != 2 || !strings.Contains(got, "b.org/used has no line") || !strings.Contains(got, "d.org/gone is not a direct") {
		t.Fatalf("got %s", got)
	}
}
