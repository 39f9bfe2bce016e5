package cacmd

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
)

// login is one set of a user's credentials.
type login struct {
	Name    string `json:"name"`
	Current bool   `json:"current"`
	Cell    string `json:"cell,omitempty"`
	Problem string `json:"problem,omitempty"`
	summary
}

// logins lists the default login, if there is one, and then the named ones.
func logins() (list []login) {
	names := []string{identity.DefaultLogin}
	entries, _ := os.ReadDir(identity.LoginsDir()) // there may be none
	for _, e := range entries {
		names = append(names, e.Name())
	}
	for _, name := range names {
		dir, _ := identity.Locate(identity.LoginDir(name), identity.ClientRoles()...)
		if dir == "" || layout.CheckName("", name) != nil {
			continue
		}
		cell, _ := os.ReadFile(filepath.Join(dir, identity.CellFile)) // it is optional
		one := login{Name: name, Current: name == identity.CurrentLogin(), Cell: strings.TrimSpace(string(cell)), summary: summary{Dir: dir}}
		if c, err := identity.Load(dir); err != nil {
			one.Problem = err.Error()
		} else {
			one.summary = summarize(c)
		}
		list = append(list, one)
	}
	return list
}

func findLogin(op, name string) (login, error) {
	list := logins()
	if i := slices.IndexFunc(list, func(l login) bool { return l.Name == strings.ToLower(strings.TrimSpace(name)) }); i >= 0 {
		return list[i], nil
	}
	return login{}, errs.New(errs.NotFound, op, "there is no login %s", cli.HideTokens(name)).WithHint("`strake login ls` lists them; `strake login --as NAME` adds one")
}

func (a *app) loginList() *cobra.Command {
	return &cobra.Command{
		Use: "ls", Short: "list this user's logins", Args: cli.ExactArgs(0), Example: "  strake login ls",
		RunE: func(*cobra.Command, []string) error {
			list := logins()
			return a.Print(map[string]any{"logins": cli.OrEmpty(list)}, func(w io.Writer) { loginTable(w, list) })
		},
	}
}

func loginTable(w io.Writer, list []login) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no logins; get a token from an administrator, and run: strake login")
		return
	}
	var rows [][]string
	var problems []string
	for _, l := range list {
		if l.Current {
			l.Name += " (current)"
		}
		if l.ReadOnly {
			l.Identity += " (read-only)"
		}
		if !l.Expires.IsZero() && l.Expires.Before(time.Now()) {
			l.Identity += " (expired)"
		}
		if l.Problem != "" {
			problems = append(problems, l.Problem)
		}
		rows = append(rows, []string{l.Name, l.Identity, cmp.Or(strings.Join(l.Tenants, ","), "-"), cmp.Or(l.Cell, "-"), cli.TimeText(l.Expires, "-"), l.Dir})
	}
	cli.Table(w, []string{"LOGIN", "USER", "TENANTS", "CELL", "EXPIRES", "DIRECTORY"}, rows)
	cli.PrintWarnings(w, problems)
}

func (a *app) loginUse() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "switch to another login", Args: cli.ExactArgs(1), Example: "  strake login use speech\n  strake login use default",
		Long: "Switch all of this user's shells to another login and its cell. Programs that are running keep theirs.",
		RunE: func(_ *cobra.Command, args []string) error {
			l, err := findLogin("switch the login", args[0])
			if err == nil {
				err = a.useLogin(l.Name)
			}
			l.Current = true
			if err != nil {
				return err
			}
			return a.Print(l, func(w io.Writer) { loginTable(w, []login{l}) })
		},
	}
}

func (a *app) useLogin(name string) error {
	if a.Config.Credentials != "" {
		a.Warnf("--credentials, %s or the configuration file names %s, which comes before any login", identity.Variable, a.Config.Credentials)
	}
	return errs.As(identity.UseLogin(name), errs.PermissionDenied, "switch the login")
}

func (a *app) loginRemove() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "rm NAME", Short: "log out: delete a login's key", Args: cli.ExactArgs(1), Example: "  strake login rm speech --yes",
		Long: "Delete a login's key and certificate. Copies of them keep working until an administrator revokes them.",
		RunE: func(_ *cobra.Command, args []string) error {
			l, err := findLogin("remove the login", args[0])
			switch op := "remove login " + l.Name; {
			case err != nil:
				return err
			case filepath.Base(l.Dir) == identity.Node.String() && l.Name == identity.DefaultLogin:
				return errs.New(errs.Conflict, op, "%s has this machine's certificate, which its agent uses", l.Dir).WithHint("to retire the machine: strake access rm %s", l.Identity)
			case !yes:
				return errs.New(errs.InvalidArgument, op, "the key of %s would be lost, and logging in again needs a new token", cmp.Or(l.Identity, l.Dir)).WithHint("add --yes to remove it")
			}
			dir := l.Dir
			if l.Name != identity.DefaultLogin {
				dir = identity.LoginDir(l.Name)
			}
			if err = os.RemoveAll(dir); err == nil && l.Current {
				err = identity.UseLogin(identity.DefaultLogin)
			}
			if err != nil {
				return errs.As(err, errs.PermissionDenied, "remove login %s", l.Name)
			}
			return a.Print(map[string]any{"removed": l.Name}, func(w io.Writer) { fmt.Fprintf(w, "removed login %s\n", l.Name) })
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm the removal")
	return c
}

// joinAs runs a join into the directory of a named login, and makes that the current one.
func (a *app) joinAs(name string, join func() error) error {
	name = strings.ToLower(strings.TrimSpace(name))
	switch err := layout.CheckName("login", name); {
	case err != nil:
		return cli.Usagef("--as: %s", cli.HideTokens(err.Error()))
	case a.Config.Credentials != "":
		return cli.Usagef("--as and --credentials or %s exclude each other", identity.Variable)
	case identity.LoginsDir() == "":
		return errs.New(errs.InvalidArgument, "log in", "this user has no home directory").WithHint("set HOME, or name a directory with --credentials")
	}
	a.Config.Credentials = identity.LoginDir(name)
	err := join()
	a.Config.Credentials = ""
	if err != nil {
		return err
	}
	return a.useLogin(name)
}
