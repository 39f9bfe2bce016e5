package agentcmd

import (
	"github.com/spf13/cobra"

	"strake/ctl/cli"
)

type app struct{ *cli.App }

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		cli.Group("agent", "run the agent through which Python and C programs reach the cell", a.serveCommand(), a.startCommand()),
		cli.Group("cache", "inspect this node's cache of snapshots, tags and file systems", a.showCommand(), a.unpinCommand()),
		a.prefetchCommand(),
	}
}
