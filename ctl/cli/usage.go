package cli

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/internal/errs"
	"strake/internal/layout"
)

// checkCommand returns a usage error if the command line names a command that does not
// exist. It runs before cobra, because cobra would report an unknown flag first, or print
// help and succeed.
func checkCommand(root *cobra.Command, args []string) error {
	root.InitDefaultHelpCmd()
	cmd, rest, _ := root.Find(args)
	words := positional(cmd, rest)
	if cmd == Child(root, "help") {
		cmd, words, _ = root.Find(words)
	}
	switch {
	case len(words) == 0, !cmd.HasSubCommands(), Child(cmd, words[0]) != nil:
		return nil
	case words[0] == cobra.ShellCompRequestCmd, words[0] == cobra.ShellCompNoDescRequestCmd:
		return nil
	case cmd.Args != nil && cmd.Runnable() && cmd.Args(cmd, nil) != nil, cmd.Args != nil && cmd.Args(cmd, words) == nil:
		return nil // it takes arguments of its own
	}
	return unknownCommand(cmd, words)
}

// positional returns the arguments that are neither flags nor flags' values. An unknown
// flag is assumed to take a value.
func positional(cmd *cobra.Command, args []string) []string {
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	flags.ParseErrorsAllowlist.UnknownFlags = true
	cmd.InitDefaultHelpFlag()
	flags.AddFlagSet(cmd.LocalFlags())
	flags.AddFlagSet(cmd.InheritedFlags())
	_ = flags.ParseAll(args, func(*pflag.Flag, string) error { return nil }) // cobra reports syntax errors
	return flags.Args()
}

// unknownCommand returns the error for arguments that name no subcommand of parent.
func unknownCommand(parent *cobra.Command, words []string) error {
	err := errs.New(errs.InvalidArgument, "", "unknown command %q for %q", words[0], parent.CommandPath())
	list := parent.CommandPath() + " --help lists the commands"
	if words[0] == "umount" || words[0] == "unmount" {
		return usageError{err.WithHint("end a mount with `umount DIR`, or without root with `fusermount3 -u DIR`")}
	}
	if words[0] == "backup" {
		return usageError{err.WithHint("`strake archive create` backs up data, and `strake policy` does so on a schedule\n" +
			"`strake meta backup` saves only the cell's metadata")}
	}
	if similar := similarCommands(parent, words); len(similar) > 0 {
		return usageError{err.WithHint("%s\n%s", didYouMean(similar), list)}
	}
	return usageError{err.WithHint("%s", list)}
}

// similarCommands returns the commands that words may stand for: a verb typed without its
// noun or before it, a command typed after the wrong noun, or else a misspelled name.
func similarCommands(parent *cobra.Command, words []string) (paths []string) {
	var names, nested []string
	for _, sub := range parent.Commands() {
		if sub.Hidden {
			continue
		}
		names = append(append(names, sub.Name()), sub.Aliases...)
		if verb := Child(sub, words[0]); verb != nil && !verb.Hidden {
			if len(words) > 1 && strings.TrimSuffix(words[1], "s") == sub.Name() {
				return []string{verb.CommandPath()}
			}
			nested = append(nested, verb.CommandPath())
		}
	}
	if len(nested) > 0 {
		return nested
	}
	// A verb that many nouns have, such as show, does not tell which of them was meant.
	if elsewhere := commandsNamed(parent.Root(), words[0]); len(elsewhere) == 1 || len(elsewhere) == 2 {
		return elsewhere
	}
	for _, name := range closest(words[0], names) {
		if path := Child(parent, name).CommandPath(); !slices.Contains(paths, path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// commandsNamed returns the paths of the visible commands below parent that have a name.
func commandsNamed(parent *cobra.Command, name string) (paths []string) {
	for _, sub := range parent.Commands() {
		if sub.Hidden {
			continue
		}
		if sub.Name() == name {
			paths = append(paths, sub.CommandPath())
		}
		paths = append(paths, commandsNamed(sub, name)...)
	}
	return paths
}

// missingVerb is the error for a noun without a verb. Unless the output is JSON, it also prints the noun's
// help.
func missingVerb(cmd *cobra.Command) error {
	if f := cmd.Flag("output"); f == nil || f.Value.String() != "json" {
		cmd.PrintErrln(cmd.UsageString())
	}
	return Usagef("%s needs a command", cmd.CommandPath())
}

// flagError turns an error of pflag into a usage error, with a suggestion for an unknown flag.
func flagError(cmd *cobra.Command, err error) error {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return usageError{err}
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Hidden {
			names = append(names, f.Name)
		}
	})
	typed, _, _ := strings.Cut(cmp.Or(unknown.GetSpecifiedShortnames(), unknown.GetSpecifiedName()), "=")
	similar := closest(typed, names)
	for i := range similar {
		similar[i] = "--" + similar[i]
	}
	switch {
	case typed == "json", typed == "format":
		similar = []string{"-o json"}
	case typed == "force" && slices.Contains(names, "yes"):
		similar = []string{"--yes"}
	case len(similar) == 0:
		return usageError{err}
	}
	return usageError{badValue(err, didYouMean(similar))}
}

// ExactArgs requires n arguments, named in the usage line.
func ExactArgs(n int) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == n {
			return nil
		}
		err := errs.New(errs.InvalidArgument, "", "%s takes %s, got %d: %s", cmd.CommandPath(), layout.CountText(n, "argument", "arguments"), len(args), cmd.UseLine())
		if i := slices.IndexFunc(args, isUnit); i >= 0 && len(args) > n {
			err = err.WithHint("if %s is the unit of a flag's value, leave out the space before it or quote the value", args[i])
		}
		return usageError{err}
	}
}

// isUnit reports whether an argument looks like the unit of a size, a rate or a duration.
func isUnit(arg string) bool {
	_, notRate := layout.ParseRate("1 " + arg)
	_, notDuration := layout.ParseDuration("1 " + arg)
	return arg != "" && (notRate == nil || notDuration == nil)
}

// ParseID parses an ID from a command's argument.
func ParseID(what, text string) (uint64, error) {
	id, err := strconv.ParseUint(text, 10, 64)
	if err != nil || id == 0 {
		return 0, Usagef("%q is not a %s id; `strake server ls` lists them", text, what)
	}
	return id, nil
}
