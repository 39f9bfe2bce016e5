package ctl

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/ctl/commands/agentcmd"
	"strake/ctl/commands/archivecmd"
	"strake/ctl/commands/benchcmd"
	"strake/ctl/commands/cacmd"
	"strake/ctl/commands/cellcmd"
	"strake/ctl/commands/checkpointcmd"
	"strake/ctl/commands/consolecmd"
	"strake/ctl/commands/csicmd"
	"strake/ctl/commands/daemoncmd"
	"strake/ctl/commands/datasetcmd"
	"strake/ctl/commands/doctorcmd"
	"strake/ctl/commands/exportcmd"
	"strake/ctl/commands/fscmd"
	"strake/ctl/commands/plancmd"
	"strake/ctl/commands/profilecmd"
	"strake/ctl/commands/qoscmd"
	"strake/ctl/commands/slurmcmd"
	"strake/ctl/commands/tenantcmd"
	"strake/ctl/commands/volumecmd"
	"strake/internal/version"
	"strake/node/mounthelper"
)

// Main runs a command line and returns its exit code. In a program that was started as mount.strake,
// the command line is that of a helper for mount(8).
func Main(args []string, stdout, stderr io.Writer) int {
	if mounthelper.IsName(os.Args[0]) {
		return mounthelper.Main(args, stdout, stderr)
	}
	return program().Main(args, stdout, stderr)
}

// Tree returns the command tree, for generating documentation and checking
// compatibility. To run a command, use Main.
func Tree() *cobra.Command { return program().Tree() }

func program() cli.Program {
	return cli.Program{Version: version.Release, Commit: Commit, Commands: []func(*cli.App) []*cobra.Command{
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
		fscmd.Commands,
		plancmd.Commands,
		profilecmd.Commands,
		qoscmd.Commands,
		slurmcmd.Commands,
		tenantcmd.Commands,
		volumecmd.Commands,
		versionCommands,
	}}
}
