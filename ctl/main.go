package ctl

import (
	"context"
	"io"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/internal/errs"
)

// Exit codes of the command.
const (
	exitFailed = 1 // refused or failed; a typed error is on stderr
	exitUsage  = 2 // wrong usage
)

// app is what every verb shares.
type app struct {
	out, err io.Writer
	output   string        // -o: "text" or "json"
	trace    string        // --trace: where reads and writes are recorded; empty: nowhere
	meter    *client.Meter // --metrics: where they are counted; nil: nowhere
	config   config
	began    bool // a verb runs: from here on, an error is no wrong usage
	exit     int  // set by a verb that ends with something else than 0 (status)
	bars     bars // on the terminal

	stopTimeout atomic.Int64 // how long work may continue after a signal, in ns; 0: no limit
}

// Main runs the command and gives its exit code.
func Main(args []string, stdout, stderr io.Writer) int {
	out := &sink{to: stdout}
	a := &app{out: out, err: stderr}
	root := a.root()
	if len(args) > 0 && args[0] == "--version" {
		args = append([]string{"version"}, args[1:]...)
	}
	root.SetArgs(args)
	root.SetErr(stderr)
	cmd, _, _ := root.Find(args) // execute reports a wrong command line
	return a.interruptible(cmd, func(ctx context.Context) int { return a.execute(ctx, root, args, out) },
		func(err error) { (&app{err: stderr}).printError(err, asksJSON(args)) })
}

// execute runs the command line, prints its error and returns the exit code.
func (a *app) execute(ctx context.Context, root *cobra.Command, args []string, out *sink) int {
	cmd, err := root, checkCommand(root, args)
	if err == nil {
		cmd, err = root.ExecuteContextC(ctx)
	}
	if err == nil {
		err = out.failed()
	}
	switch {
	case err == nil:
		return a.exit
	case a.isUsage(err):
		a.printError(asUsage(err, cmd.CommandPath()), a.json() || asksJSON(args))
		return exitUsage
	}
	a.printError(nameSignal(ctx, err), a.json() || asksJSON(args))
	return exitFailed
}

// asksJSON finds -o json in a command line that could not be parsed.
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
func (a *app) root() *cobra.Command {
	root := &cobra.Command{
		Use:   "strake",
		Short: "a distributed, erasure-coded block service for GPUs",
		Long: `strake stripes volumes with Reed-Solomon over chunk servers and serves them to GPU nodes.

Start a test cell on this machine:    strake dev
Create a volume in it:                strake volume create demo --size 10GiB
Import a directory:                   tar c DIR | strake volume import demo -`,
		SilenceErrors: true, SilenceUsage: true,
		PersistentPreRunE: func(cmd *cobra.Command, _ []string) error { return a.prepare(cmd) },
	}
	root.SetFlagErrorFunc(flagError)
	flags := root.PersistentFlags()
	flags.StringVarP(&a.output, "output", "o", "text", "output format: text or json")
	flags.String("cell", "", "metadata servers, HOST:PORT[,HOST:PORT...], or etcd://HOST:PORT[,HOST:PORT...]/CELL (default "+defaultCell+"; STRAKE_CELL)")
	flags.String("config", "", "configuration file (default "+defaultConfig+"; STRAKE_CONFIG)")
	flags.StringVar(&a.trace, "trace", "", "record this command's volume reads and writes in a file")
	root.AddCommand(a.commands()...)
	root.SetOut(a.out) // before completion, which keeps it
	root.InitDefaultCompletionCmd()
	giveCompletionExamples(root)
	groupCommands(root)
	eachCommand(root, func(c *cobra.Command) {
		addAliases(c)
		c.Flags().VisitAll(acceptSpellings)
		a.markBegin(c)
	})
	return root
}

// prepare checks the global flags and reads the configuration.
func (a *app) prepare(cmd *cobra.Command) (err error) {
	if a.output = strings.ToLower(a.output); a.output != "text" && a.output != "json" {
		return usageError{errs.New(errs.InvalidArgument, "", "unknown output format %q", a.output).WithHint("use -o text or -o json")}
	}
	a.config, err = loadConfig(cmd, os.Getenv)
	return err
}

// markBegin has a verb record that it runs, after the command line
// was found to be in order.
func (a *app) markBegin(c *cobra.Command) {
	if run := c.RunE; run != nil {
		c.RunE = func(cmd *cobra.Command, args []string) error {
			a.began = true
			return run(cmd, args)
		}
	}
}

// giveCompletionExamples completes what cobra says of its own command.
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
