package cacmd

import (
	"cmp"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/proto/trust"
)

const (
	tokenVariable = "STRAKE_TOKEN"
	maxTokenText  = 16 << 10

	// keepBoth is advice that only `strake login` can follow.
	keepBoth = "keep both with --as NAME, "

	joinHelp = `
The token comes from --token-file, --token, STRAKE_TOKEN or else standard input. Other users
of this machine can see --token in the process list until it is used.

The keys are made here and never leave this machine. They go into a subdirectory of
--credentials for each of the token's roles, where the daemons and commands find them.`
)

func (a *app) loginCommand() *cobra.Command {
	c := a.withJoin(&cobra.Command{
		Use: "login", Short: "get a user's credentials with a token, and switch between logins",
		Long: "Get a user's credentials with a token from strake ca token. Later commands use the token's\ncell, unless --cell, STRAKE_CELL or the configuration file names one.\n" +
			"With --as, the other logins stay, and the new one becomes the current one.\n" + joinHelp,
		Example: "  strake login\n  strake login --token-file token.txt\n  strake login --as speech",
	})
	var as string
	join := c.RunE
	c.Flags().StringVar(&as, "as", "", "keep it under this name, beside other logins")
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("as") && (a.Config.Credentials != "" || identity.CurrentLogin() == identity.DefaultLogin) {
			return join(cmd, args)
		} else if !cmd.Flags().Changed("as") {
			as = identity.DefaultLogin
		}
		return a.joinAs(as, func() error { return join(cmd, args) })
	}
	c.AddCommand(a.loginList(), a.loginUse(), a.loginRemove())
	return c
}

// JoinCommand returns the command `strake server join`.
func JoinCommand(shared *cli.App) *cobra.Command {
	return (&app{shared}).withJoin(&cobra.Command{
		Use: "join", Short: "get this machine's credentials with a token",
		Long:    "Get a server's or GPU node's credentials with a token from strake ca token.\n" + joinHelp,
		Example: "  strake server join\n  strake server join --token-file /run/strake-token",
	})
}

// withJoin adds the flags and the implementation to a command that redeems a join token.
func (a *app) withJoin(c *cobra.Command) *cobra.Command {
	var text, file, name string
	var replace bool
	c.Args = cobra.ArbitraryArgs // the default error for extra arguments would echo a token
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return cli.Usagef("%s takes no arguments: give the token on standard input or with --token-file", cmd.CommandPath())
		}
		token, err := a.readToken(cmd.InOrStdin(), text, file)
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("cell") {
			token.Addresses = a.Config.Cell
		}
		err = a.join(cmd.Context(), token, cmp.Or(name, hostName()), replace)
		return joinError(cmd, err)
	}
	f := c.Flags()
	f.StringVar(&text, "token", "", "the token, or - for standard input")
	f.StringVar(&file, "token-file", "", "file that holds the token")
	f.StringVar(&name, "name", "", "name in the certificates, unless the token has one (default: the host's name)")
	f.BoolVar(&replace, "yes", false, "replace existing credentials of another name, tenant or CA")
	c.MarkFlagsMutuallyExclusive("token", "token-file")
	return c
}

// joinError wraps the error of a join, and removes keepBoth from its hint if the command has no --as flag.
// The hint may come from the cell, which does not know the command.
func joinError(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	hint := errs.HintOf(err)
	if cmd.Flag("as") == nil {
		hint = strings.Replace(hint, keepBoth, "", 1)
	}
	return &errs.Error{Op: "join the cell", Kind: errs.KindOf(err), Cause: err, Hint: hint}
}

func (a *app) readToken(stdin io.Reader, text, file string) (ca.Token, error) {
	if text == "" && file == "" {
		text = os.Getenv(tokenVariable)
	}
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			// Omit the file name, which may be a misplaced token.
			return ca.Token{}, errs.As(err.(*os.PathError).Err, errs.NotFound, "open --token-file")
		}
		defer f.Close()
		stdin = f
	}
	if text == "" || text == "-" {
		var err error
		if text, err = a.ReadText(stdin, "token: ", maxTokenText); err != nil {
			return ca.Token{}, errs.As(err, errs.InvalidArgument, "read the token")
		}
	}
	return ca.ParseToken(text)
}

// join redeems a token and stores the new credentials. The token works only once, so join first checks
// everything that it can.
func (a *app) join(ctx context.Context, token ca.Token, name string, replace bool) error {
	var dirs, replaced []string
	sameCA := map[string]bool{}
	for _, role := range token.Roles.Each() {
		dir, err := a.prepare(role)
		if err != nil {
			return err
		}
		old, err := replaceable(dir, token)
		if err != nil && !replace {
			return err
		}
		sameCA[dir] = old != nil
		if old != nil && !replace {
			replaced = append(replaced, old.Identity().URI().String())
		}
		dirs = append(dirs, dir)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	joined, err := trust.Join(ctx, a.Program.Network, token, strings.ToLower(name), replaced)
	if err != nil {
		return err
	}
	for i, role := range token.Roles.Each() {
		files := joined.Files[role]
		if sameCA[dirs[i]] {
			files.Revoked = nil // keep the existing file, which may list revocations that the cell does not know
		}
		if role == identity.Meta {
			err = joined.Authority.Save(dirs[i])
		} else if token.Roles&identity.Servers == 0 {
			err = identity.WriteFile(filepath.Join(dirs[i], identity.CellFile), []byte(token.Addresses+"\n"))
		}
		if err = cmp.Or(err, files.Write(dirs[i])); err != nil {
			return err
		}
	}
	a.adviseAfterJoin(token, dirs)
	return a.printCredentials(dirs...)
}

// replaceable returns the credentials in dir, or nil. It fails if dir has a key that is not
// known to belong to the token's cell.
func replaceable(dir string, token ca.Token) (*identity.Credentials, error) {
	old, err := identity.Load(dir)
	switch {
	case err == nil && !old.Trusts(token.Pin):
		return nil, errReplace("%s has the credentials of %s from another CA, which would be lost", dir, old.Identity())
	case err != nil && checkUnused(dir, map[string][]byte{identity.KeyFile: nil, ca.File: nil}) != nil:
		return nil, errReplace("%s has a key, which would be lost (%v)", dir, err)
	}
	return old, nil
}

func errReplace(format string, args ...any) error {
	return errs.New(errs.AlreadyExists, "", format, args...).WithHint(keepBoth + "name another directory with --credentials, or repeat with --yes")
}

// adviseAfterJoin prints a hint if anything would prevent the next command from using the new credentials
// and their cell.
func (a *app) adviseAfterJoin(token ca.Token, dirs []string) {
	used, _ := identity.Locate(a.Config.Credentials, identity.ClientRoles()...)
	inToken := func(address string) bool {
		return slices.Contains(strings.Split(token.Addresses, ","), strings.TrimSpace(address))
	}
	switch {
	case token.Roles&identity.Servers != 0:
		if !a.CellChosen() {
			a.Infof("to use this cell: export STRAKE_CELL=%s", token.Addresses)
		}
	case token.Roles != identity.Node && !slices.Contains(dirs, used):
		a.Warnf("commands prefer the credentials in %s; to use the new ones: export %s=%s", used, identity.Variable, dirs[0])
	case a.CellChosen() && filepath.Base(a.CellSource()) != identity.CellFile && !slices.ContainsFunc(strings.Split(a.Config.Cell, ","), inToken):
		a.Infof("%s names the cell %s; if that is another one: export STRAKE_CELL=%s", a.CellSource(), a.Config.Cell, token.Addresses)
	}
}
