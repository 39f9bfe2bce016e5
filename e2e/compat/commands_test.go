package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/ctl"
	"strake/e2e/release"
)

// These match lines of --help.
var (
	flagLine       = regexp.MustCompile(`(?m)^  (?:-(\w), |    )--([\w-]+)( \S+)?  .*?(?: \(default (\S+)\))?$`)
	subcommandLine = regexp.MustCompile(`(?m)^([a-z][a-z-]*)\t`)
	exampleLine    = regexp.MustCompile(`(?m)^  strake ([^|<>#'"$\n\[A-Z]+)$`)
)

// changedDefaults has the flags whose default was unsafe. The changelog has an upgrade step for each.
var changedDefaults = []string{"strake meta rm --revoke", "strake standby promote --catch-up"}

// TestCommandsAndFlagsOfTheReleaseStillWork walks the release's help. Every
// command and flag must exist with the same shorthand and default, and every
// example must still parse.
func TestCommandsAndFlagsOfTheReleaseStillWork(t *testing.T) {
	eachRelease(t, release.OldestPeer, compareCommands)
}

func compareCommands(t *testing.T, old baseline, _ build) {
	var commands, flags, examples int
	var visit func(path []string)
	visit = func(path []string) {
		cmd, rest, err := ctl.Tree().Find(path)
		if err != nil || len(rest) > 0 {
			t.Errorf("strake %s: the command is gone", strings.Join(path, " "))
			return
		}
		commands++
		help := run(t, "", old.binary, append(path, "--help")...)
		for _, m := range flagLine.FindAllStringSubmatch(help, -1) {
			flags++
			checkFlag(t, cmd, m[2], m[1], m[3] != "", strings.Trim(m[4], `"`))
		}
		for _, m := range exampleLine.FindAllStringSubmatch(help, -1) {
			examples++
			if err := parse(strings.Fields(m[1])); err != nil {
				t.Errorf("strake %s: %v", m[1], err)
			}
		}
		if strings.Contains(help, " [command] --help") {
			for _, m := range subcommandLine.FindAllStringSubmatch(run(t, "", old.binary, append(append([]string{"__complete"}, path...), "")...), -1) {
				if m[1] != "help" {
					visit(append(path[:len(path):len(path)], m[1]))
				}
			}
		}
	}
	visit(nil)
	t.Logf("checked %d commands, %d flags and %d examples", commands, flags, examples)
	if commands < 70 || flags < 400 || examples < 70 {
		t.Error("too few: the release's help was not parsed correctly")
	}
}

func checkFlag(t *testing.T, cmd *cobra.Command, name, shorthand string, takesValue bool, value string) {
	t.Helper()
	cmd.InitDefaultHelpFlag()
	switch f := cmd.Flag(name); {
	case f == nil:
		t.Errorf("%s --%s: the flag is gone", cmd.CommandPath(), name)
	case shorthand != "" && f.Shorthand != shorthand:
		t.Errorf("%s --%s: the shorthand -%s is gone", cmd.CommandPath(), name, shorthand)
	case takesValue != (f.NoOptDefVal == ""):
		t.Errorf("%s --%s: whether it takes a value has changed", cmd.CommandPath(), name)
	case !sameDefault(f, value) && !slices.Contains(changedDefaults, cmd.CommandPath()+" --"+name):
		t.Errorf("%s --%s: the default changed from %q to %q", cmd.CommandPath(), name, value, f.DefValue)
	}
}

// sameDefault compares a flag's default with one from --help, which omits zero values.
func sameDefault(f *pflag.Flag, old string) bool {
	switch f.DefValue {
	case old:
		return true
	case "0", "0s", "false", "[]":
		// The description may state what the zero value stands for.
		return old == "" || strings.HasSuffix(f.Usage, "(default "+old+")")
	}
	// The same value may be spelled differently, as 7d and 168h0m0s are.
	current := f.Value.String()
	return old != "" && f.Value.Set(old) == nil && f.Value.String() == current
}

func parse(args []string) error {
	cmd, rest, err := ctl.Tree().Find(args)
	if err == nil {
		err = cmd.ParseFlags(rest)
	}
	if err == nil {
		err = cmd.ValidateArgs(cmd.Flags().Args())
	}
	if err == nil {
		err = cmd.ValidateRequiredFlags()
	}
	return err
}
