package exportcmd

import (
	"github.com/spf13/cobra"

	"strake/ctl/cli"
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{a.attachCommand(), a.detachCommand(), a.nbdCommand(), a.nvmeCommand()}
}
