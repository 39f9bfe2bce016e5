package cacmd

import (
	"cmp"
	"context"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"strake/ctl/internal/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/proto/trust"
)

const (
	tokenVariable = "STRAKE_TOKEN"
	maxTokenText  = 16 << 10

	joinHelp = `
The token comes from --token-file, --token, STRAKE_TOKEN or else standard input. Other users
of this machine can see --token in the process list until it is used.

The keys are made here and never leave this machine. They go into a subdirectory of
--credentials for each of the token's roles, where the daemons and commands find them.`
)

func (a *app) loginCommand() *cobra.Command {
	return a.joining(&cobra.Command{
		Use: "login", Short: "get a user's credentials with a token",
		Long:    "Get a user's credentials with a token from strake ca token.\n" + joinHelp,
		Example: "  strake login\n  strake login --token-file token.txt",
	})
}

// JoinCommand returns the verb join of the noun server.
func JoinCommand(shared *cli.App) *cobra.Command {
	return (&app{shared}).joining(&cobra.Command{
		Use: "join", Short: "get this machine's credentials with a token",
		Long:    "Get a server's or GPU node's credentials with a token from strake ca token.\n" + joinHelp,
		Example: "  strake server join\n  strake server join --token-file /run/strake-token",
	})
}

// joining completes a verb that uses up a token.
func (a *app) joining(c *cobra.Command) *cobra.Command {
	var text, file, name string
	var replace bool
	c.Args = cobra.ArbitraryArgs // the usual message would repeat a token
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
		return errs.Wrap(a.join(cmd.Context(), token, cmp.Or(name, hostName()), replace), "join the cell")
	}
	f := c.Flags()
	f.StringVar(&text, "token", "", "the token, or - for standard input")
	f.StringVar(&file, "token-file", "", "file that holds the token")
	f.StringVar(&name, "name", "", "name in the certificates, unless the token has one (default: the host's name)")
	f.BoolVar(&replace, "yes", false, "replace existing credentials that belong to another CA")
	c.MarkFlagsMutuallyExclusive("token", "token-file")
	return c
}

func (a *app) readToken(stdin io.Reader, text, file string) (ca.Token, error) {
	if text == "" && file == "" {
		text = os.Getenv(tokenVariable)
	}
	if file != "" && file != "-" {
		f, err := os.Open(file)
		if err != nil {
			return ca.Token{}, errs.As(err.(*os.PathError).Err, errs.NotFound, "open --token-file") // the name may be a token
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

// join checks all that it can before it uses the token up.
func (a *app) join(ctx context.Context, token ca.Token, name string, replace bool) error {
	var dirs []string
	for _, role := range token.Roles.Each() {
		dir, err := a.prepare(role)
		if err != nil {
			return err
		}
		if old, err := identity.Load(dir); err == nil && !replace && !old.Trusts(token.Pin) {
			return errs.New(errs.AlreadyExists, "", "%s has the credentials of %s from another CA, which would be lost", dir, old.Identity()).
				WithHint("name another directory with --credentials, or repeat with --yes")
		}
		dirs = append(dirs, dir)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	joined, err := trust.Join(ctx, a.Program.Network, token, strings.ToLower(name))
	if err != nil {
		return err
	}
	for i, role := range token.Roles.Each() {
		if role == identity.Meta {
			err = joined.Authority.Save(dirs[i])
		}
		if err = cmp.Or(err, joined.Files[role].Write(dirs[i])); err != nil {
			return err
		}
	}
	if !a.CellChosen() {
		a.Infof("to use this cell: export STRAKE_CELL=%s", token.Addresses)
	}
	return a.printCredentials(dirs...)
}
