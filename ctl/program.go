package ctl

import (
	"io"

	"github.com/spf13/cobra"

	"strake/ctl/internal/agentcmd"
	"strake/ctl/internal/archivecmd"
	"strake/ctl/internal/benchcmd"
	"strake/ctl/internal/cacmd"
	"strake/ctl/internal/cellcmd"
	"strake/ctl/internal/checkpointcmd"
	"strake/ctl/internal/cli"
	"strake/ctl/internal/consolecmd"
	"strake/ctl/internal/csicmd"
	"strake/ctl/internal/daemoncmd"
	"strake/ctl/internal/datasetcmd"
	"strake/ctl/internal/doctorcmd"
	"strake/ctl/internal/exportcmd"
	"strake/ctl/internal/plancmd"
	"strake/ctl/internal/profilecmd"
	"strake/ctl/internal/qoscmd"
	"strake/ctl/internal/slurmcmd"
	"strake/ctl/internal/tenantcmd"
	"strake/ctl/internal/volumecmd"
)

// Main runs a command line and returns its exit code.
func Main(args []string, stdout, stderr io.Writer) int { return program().Main(args, stdout, stderr) }

// Tree returns the command tree, for generating documentation and checking
// compatibility. To run a command, use Main.
func Tree() *cobra.Command { return program().Tree() }

func program() cli.Program {
	return cli.Program{Version: Version, Commit: Commit, Commands: []func(*cli.App) []*cobra.Command{
		agentcmd.Commands,
		archivecmd.Commands,
		benchcmd.Commands,
		cacmd.Commands,
		cellcmd.Commands,
		checkpointcmd.Commands,
		consolecmd.Commands,
		csicmd.Commands,
		daemoncmd.Commands,
		datasetcmd.Commands,
		doctorcmd.Commands,
		exportcmd.Commands,
		plancmd.Commands,
		profilecmd.Commands,
		qoscmd.Commands,
		slurmcmd.Commands,
		tenantcmd.Commands,
		volumecmd.Commands,
		versionCommands,
	}}
}
