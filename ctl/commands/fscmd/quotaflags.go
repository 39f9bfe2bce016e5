package fscmd

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/files/quota"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/filespb"
)

// accountFlags select the user, group or directory whose quota a command changes.
type accountFlags struct {
	users, groups accountNames
	dirs          directoryPaths
	isDefault     bool
}

func (f *accountFlags) addTo(c *cobra.Command) {
	c.Flags().Var(&f.users, "user", "a user's name or ID")
	c.Flags().Var(&f.groups, "group", "a group's name or ID")
	c.Flags().Var(&f.dirs, "dir", "a directory's path from the top of the file system")
	c.Flags().BoolVar(&f.isDefault, "default", false, "the default for each user")
}

func (f accountFlags) account(ctx context.Context) (a quota.Account, err error) {
	switch named := len(f.users) + len(f.groups) + len(f.dirs.accountNames); {
	case f.isDefault && named == 0:
	case f.isDefault || named != 1:
		err = cli.Usagef("give exactly one of --user, --group, --dir and --default")
	case len(f.dirs.accountNames) == 1:
		a.Kind = filespb.Account_DIRECTORY
	case len(f.users) == 1:
		a.Kind = filespb.Account_USER
		a.ID, err = idOf(ctx, a.KindName(), f.users[0])
	default:
		a.Kind = filespb.Account_GROUP
		a.ID, err = idOf(ctx, a.KindName(), f.groups[0])
	}
	return a, err
}

// accountNames keeps every value of a flag, so that a repeated flag can be refused. The last value would
// otherwise silently win.
type accountNames []string

// Set implements pflag.Value.
func (n *accountNames) Set(text string) error {
	*n = append(*n, text)
	return nil
}

// String implements pflag.Value.
func (n *accountNames) String() string { return strings.Join(*n, ",") }

// Type implements pflag.Value.
func (n *accountNames) Type() string { return "name" }

// directoryPaths is accountNames for paths.
type directoryPaths struct{ accountNames }

// Type implements pflag.Value.
func (*directoryPaths) Type() string { return "path" }

// byteLimit is a size flag that rejects a nonzero value that would round to 0, because 0 means no limit.
type byteLimit struct{ cli.Size }

// Set implements pflag.Value.
func (l *byteLimit) Set(text string) error {
	if err := l.Size.Set(text); err != nil {
		return err
	}
	if l.Size == 0 && strings.ContainsAny(text, "123456789") {
		return errs.New(errs.InvalidArgument, "", "that is less than a byte").WithHint("add a unit, as in 0.5GiB")
	}
	return nil
}

// nameLimit is a count, such as 20000, 20k or 1.5M.
type nameLimit uint64

// Set implements pflag.Value.
func (l *nameLimit) Set(text string) error {
	n, err := layout.ParseOpsRate(text)
	if err != nil || n == 0 && strings.ContainsAny(text, "123456789") {
		return errs.New(errs.InvalidArgument, "", "that is not a whole number").WithHint("use a count such as 20000, 20k or 1.5M")
	}
	*l = nameLimit(n)
	return nil
}

// String implements pflag.Value.
func (l *nameLimit) String() string { return strconv.FormatUint(uint64(*l), 10) }

// Type implements pflag.Value.
func (l *nameLimit) Type() string { return "number" }

// isPath reports whether an argument is a directory, and not the name of a file system.
func isPath(argument string) bool {
	return strings.HasPrefix(argument, "/") || strings.HasPrefix(argument, ".")
}

// oneFileSystem checks the arguments of a command that changes a quota.
func oneFileSystem(cmd *cobra.Command, args []string) error {
	if len(args) == 1 && isPath(args[0]) {
		return cli.Usagef("give the name of the file system, not the path of a mount; `strake fs ls` lists the names")
	}
	return cli.ExactArgs(1)(cmd, args)
}
