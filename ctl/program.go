package ctl

import (
	"io"
	"os"

	"github.com/spf13/cobra"

	"strake/ctl/internal/commands/agentcmd"
	"strake/ctl/internal/commands/archivecmd"
	"strake/ctl/internal/commands/benchcmd"
	"strake/ctl/internal/commands/cacmd"
	"strake/ctl/internal/commands/cellcmd"
	"strake/ctl/internal/commands/checkpointcmd"
	"strake/ctl/internal/commands/cli"
	"strake/ctl/internal/commands/consolecmd"
	"strake/ctl/internal/commands/csicmd"
	"strake/ctl/internal/commands/daemoncmd"
	"strake/ctl/internal/commands/datasetcmd"
	"strake/ctl/internal/commands/doctorcmd"
	"strake/ctl/internal/commands/exportcmd"
	"strake/ctl/internal/commands/fscmd"
	"strake/ctl/internal/commands/plancmd"
	"strake/ctl/internal/commands/profilecmd"
	"strake/ctl/internal/commands/qoscmd"
	"strake/ctl/internal/commands/slurmcmd"
	"strake/ctl/internal/commands/tenantcmd"
	"strake/ctl/internal/commands/volumecmd"
	"strake/internal/release"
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
	return cli.Program{Version: release.Version, Commit: Commit, Commands: []func(*cli.App) []*cobra.Command{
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
