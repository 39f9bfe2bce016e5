package cli

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"
)

func (a *App) configCommand() *cobra.Command {
	return Group("config", "show and check the configuration", a.configShow(), a.configCheck())
}

// Setting is one line of `config show`.
type Setting struct {
	Value string `json:"value"`
	From  string `json:"from"` // a flag, a variable, a file, or "default"
}

func (a *App) configShow() *cobra.Command {
	return &cobra.Command{
		Use: "show", Short: "show each setting and where it comes from", Args: ExactArgs(0), Example: "  strake config show",
		RunE: func(*cobra.Command, []string) error {
			all := map[string]Setting{}
			for _, key := range a.Config.keys() {
				all[key] = Setting{a.Config.all[key], a.Config.from[key]}
			}
			return a.Print(map[string]any{"file": a.Config.file, "settings": all},
				func(w io.Writer) { Table(w, []string{"SETTING", "VALUE", "FROM"}, a.Config.lines()) })
		},
	}
}

func (a *App) configCheck() *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "check the configuration file", Args: ExactArgs(0), Example: "  strake config check --config strake.toml",
		Long: `Check the configuration file and the STRAKE_* variables. Each daemon that has a setting makes
the checks that it makes at startup, except for opening directories, ports and credentials.
Run it on the machine that the file is for: users, limits and the kernel count.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.checkConfig(cmd.Root()); err != nil { // prepare has checked the syntax
				return err
			}
			return a.Print(map[string]any{"file": a.Config.file, "ok": true}, func(w io.Writer) {
				if a.Config.file == "" {
					fmt.Fprintln(w, "no configuration file; using the defaults")
					return
				}
				fmt.Fprintf(w, "%s is valid\n", a.Config.file)
			})
		},
	}
}
