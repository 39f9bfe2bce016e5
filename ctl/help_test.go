package ctl

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestTheHelpBeginsWithATrainersCommands(t *testing.T) {
	out, _, _ := run("--help")
	introduction, list, _ := strings.Cut(out, "Usage:")
	want := []string{"dev", "dataset", "fs", "mount", "checkpoint", "status"}
	firstSix := func(text, pattern string) (names []string) {
		for _, m := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, len(want)) {
			names = append(names, m[1])
		}
		return names
	}
	if got := firstSix(introduction, `  strake (\w+)`); !slices.Equal(got, want) {
		t.Errorf("the introduction shows %q, want %q", got, want)
	}
	slices.Sort(want)
	if got := firstSix(list, `\n  (\w+)  `); !slices.Equal(got, want) {
		t.Errorf("the list begins with %q, want %q", got, want)
	}
}

func TestOnlyTheMainHelpDescribesAllGlobalFlags(t *testing.T) {
	main, _, _ := run("--help")
	Tree().PersistentFlags().VisitAll(func(f *pflag.Flag) {
		if !strings.Contains(main, f.Usage) {
			t.Errorf("strake --help does not describe --%s", f.Name)
		}
	})
	out, _, _ := run("dataset", "import", "--help")
	own, global, _ := strings.Cut(out, "Global Flags:")
	if !strings.Contains(own, "--exclude") || !strings.Contains(global, "--cell") || strings.Contains(global, "--rdma") {
		t.Errorf("want the command's own flags, and then only the common global ones:\n%s", out)
	}
}
