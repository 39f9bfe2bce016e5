package ctl

import (
	"io"

	"github.com/spf13/cobra"
)

// Tree returns the command tree, for generating documentation and checking
// compatibility. To run a command, use Main.
func Tree() *cobra.Command { return (&app{out: io.Discard, err: io.Discard}).root() }
