package benchcmd

import (
	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/identity"
)

type app struct {
	*cli.App
	// temporaryCredentials is the directory with the credentials of a temporary cell, or identity.None.
	temporaryCredentials string
}

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{App: shared, temporaryCredentials: identity.None}
	return []*cobra.Command{a.benchCommand()}
}
