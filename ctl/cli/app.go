package cli

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/node/executable"
	"strake/proto/rpc"
)

// Exit codes of the command.
const (
	ExitFailed = 1 // refused or failed; a typed error is on stderr
	ExitUsage  = 2 // wrong usage
)

// Program is a set of commands.
type Program struct {
	Version, Commit string
	Commands        []func(*App) []*cobra.Command // each returns top-level commands
	Network         network.Network               // carries the connections to the cell; nil means TCP
}

// App is what every command shares during one run of the program.
type App struct {
	Program  Program
	Out, Err io.Writer
	Format   string        // -o: "text" or "json"
	trace    string        // --trace: where reads and writes are recorded; empty means nowhere
	meter    *client.Meter // --metrics: where they are counted; nil means nowhere
	Config   config
	own      *client.Credentials // the daemon's credentials; nil means a client finds its own
	command  string              // the running command, such as "strake agent serve"
	began    bool                // the command has started, so later errors are not usage errors by default
	Exit     int                 // set by a command that exits with a nonzero code, such as status
	bars     bars                // progress bars on the terminal

	login  agentLogin
	hidden error // set if the daemon has no permission to read its credentials

	WaitForServers bool // set by a command whose reads wait until an outage ends

	checks map[*cobra.Command]func(*slog.Logger) error // validate the daemons' settings

	notices atomic.Pointer[rpc.Notices] // notices from the most recently dialled cell

	stopTimeout atomic.Int64 // how long work may continue after a signal, in ns; 0 means no limit
}

// Tree returns the command tree without running it.
func (p Program) Tree() *cobra.Command {
	return (&App{Program: p, Out: io.Discard, Err: io.Discard}).root()
}

// Main runs a command line and returns its exit code.
func (p Program) Main(args []string, stdout, stderr io.Writer) int {
	executable.RestoreName()
	stderr = forConcurrentUse(stderr)
	a := &App{Program: p, Out: &sink{to: stdout}, Err: stderr}
	root := a.root()
	if len(args) > 0 && args[0] == "--version" {
		args = append([]string{"version"}, args[1:]...)
	}
	root.SetArgs(args)
	root.SetErr(stderr)
	cmd, _, _ := root.Find(args) // execute reports a wrong command line
	return a.interruptible(cmd, func(ctx context.Context) int { return a.execute(ctx, root, args) },
		func(err error) { (&App{Err: stderr}).PrintError(err, asksJSON(args)) })
}

// execute runs the command line, prints its error and returns the exit code.
func (a *App) execute(ctx context.Context, root *cobra.Command, args []string) int {
	cmd, err := root, checkCommand(root, args)
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	if err == nil {
		err = a.OutputErr()
	}
	switch {
	case err == nil:
		return a.Exit
	case a.isUsage(err):
		a.PrintError(asUsage(err, cmd.CommandPath()), a.JSON() || asksJSON(args))
		return ExitUsage
	}
	a.PrintError(nameSignal(ctx, a.explainCredentials(err)), a.JSON() || asksJSON(args))
	return ExitFailed
}

// asksJSON reports whether a command line contains -o json. It works even if the line could not be parsed.
func asksJSON(args []string) bool {
	for i, arg := range args {
		if slices.Contains([]string{"-ojson", "-o=json", "--output=json"}, arg) ||
			(arg == "-o" || arg == "--output") && i+1 < len(args) && args[i+1] == "json" {
			return true
		}
	}
	return false
}

// root builds the command tree.
func (a *App) root() *cobra.Command {
	root := &cobra.Command{
		Use:           "strake",
		Short:         "a distributed, erasure-coded block service for GPUs",
		Long:          introduction,
		SilenceErrors: true, SilenceUsage: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return a.prepare(cmd) },
	}
	root.SetFlagErrorFunc(flagError)
	flags := root.PersistentFlags()
	flags.StringVarP(&a.Format, "output", "o", "text", "output format: text or json")
	flags.String("cell", "", "metadata servers, HOST:PORT[,HOST:PORT...], or etcd://HOST:PORT[,HOST:PORT...]/CELL (default "+DefaultCell+"; STRAKE_CELL)")
	flags.String("tenant", "", "tenant to act for, and of names without one (default: the certificate's, else default; STRAKE_TENANT)")
	flags.String("credentials", "", "directory with the certificate for TLS, or none (default ~/.config/strake/credentials, then "+identity.SystemDir+"; "+identity.Variable+")")
	flags.Bool("trusted-fabric", false, "with TLS, leave the payload of data connections unencrypted if both ends agree (STRAKE_TRUSTED_FABRIC)")
	flags.String("rdma", "", "RDMA for data connections: auto (where it works, else TCP), require or off; needs strake-rdma (default auto; STRAKE_RDMA)")
	flags.String("rdma-device", "", "RDMA device, as NAME[:PORT[:GID]] (default: the one on TCP's route; STRAKE_RDMA_DEVICE)")
	flags.String("rdma-memory", "", "most memory that RDMA connections lock, 2.1 MiB each (default 2GiB; STRAKE_RDMA_MEMORY)")
	flags.String("rdma-pkey", "", "InfiniBand partition key, such as 0x8001 (default: that of TCP's interface; STRAKE_RDMA_PKEY)")
	flags.String("config", "", "configuration file (default "+defaultConfig+"; STRAKE_CONFIG)")
	flags.StringVar(&a.trace, "trace", "", "record this command's volume reads and writes in a file")
	root.AddCommand(a.configCommand())
	for _, commands := range a.Program.Commands {
		root.AddCommand(commands(a)...)
	}
	root.SetOut(a.Out) // set first, because the completion command captures the writer
	root.InitDefaultCompletionCmd()
	giveCompletionExamples(root)
	groupCommands(root)
	shortenGlobalFlags(root)
	EachCommand(root, func(c *cobra.Command) {
		addAliases(c)
		acceptYes(c)
		c.Flags().VisitAll(acceptSpellings)
		a.markBegin(c)
	})
	return root
}

// prepare checks the global flags and reads the configuration.
func (a *App) prepare(cmd *cobra.Command) (err error) {
	a.command = cmd.CommandPath()
	a.Format = strings.ToLower(a.Format)
	if a.Format != "text" && a.Format != "json" {
		return usageError{errs.New(errs.InvalidArgument, "", "unknown output format %q", a.Format).WithHint("use -o text or -o json")}
	}
	if a.Config, err = loadConfig(cmd, os.Getenv); err != nil {
		return err
	}
	return cmp.Or(a.checkRDMA(cmd), a.checkTenantFlag())
}

// markBegin wraps a command so that it sets a.began when it starts, which is after the command line was validated.
func (a *App) markBegin(c *cobra.Command) {
	if run := c.RunE; run != nil {
		c.RunE = func(cmd *cobra.Command, args []string) error {
			a.began = true
			return run(cmd, args)
		}
	}
}

// giveCompletionExamples adds a summary and examples to cobra's built-in completion command.
func giveCompletionExamples(root *cobra.Command) {
	for _, c := range root.Commands() {
		if c.Name() != "completion" {
			continue
		}
		c.Short, c.RunE, c.Args = "print a shell completion script", runNoun, nil
		c.Example = "  strake completion bash > /etc/bash_completion.d/strake"
		for _, shell := range c.Commands() {
			shell.Example = "  strake completion " + shell.Name()
		}
	}
}
