package profilecmd

import (
	"context"
	"io"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/ctl/hostio"
	"strake/ctl/profile"
	"strake/ctl/profile/iotrace"
)

type command struct {
	*cli.App
	only, html, fio string
	force           bool
}

// output is a file that the command writes.
type output struct {
	path   string
	render func(*profile.Profile) ([]byte, error)
	target *hostio.Target
}

// Commands returns the package's top-level commands.
func Commands(shared *cli.App) []*cobra.Command {
	p := &command{App: shared}
	c := &cobra.Command{
		Use: "profile FILE", Short: "describe the workload in an I/O trace, and recommend settings for it", Args: cli.ExactArgs(1),
		Long: `Read an I/O trace and report its request sizes, read and write mix, sequentiality, queue depth,
bursts, working set and latency. Recommend a class, a geometry, a cache size and a reservation.

FILE is a strake trace (see --trace), a fio iolog of version 2 or 3, or the default output of
blkparse; - is standard input. It may be compressed with gzip, zstd or bzip2, and it may be cut
short. No cell is needed. "strake bench replay" replays the same files.`,
		Example: "  strake profile train.trace\n  strake profile job.iolog.zst --html job.html --fio job.fio\n  blkparse -i nvme0n1 | strake profile - -o json",
		RunE:    func(cmd *cobra.Command, args []string) error { return p.run(cmd, args[0]) },
	}
	c.Flags().StringVar(&p.html, "html", "", "also write a page with plots to this file")
	c.Flags().StringVar(&p.fio, "fio", "", "also write a fio job that resembles the load to this file")
	c.Flags().BoolVar(&p.force, "force", false, "overwrite the files of --html and --fio")
	c.Flags().StringVar(&p.only, "only", "", cli.OnlyUsage)
	return []*cobra.Command{c}
}

func (c *command) run(cmd *cobra.Command, path string) error {
	switch {
	case c.Tracing():
		return cli.Usagef("--trace records a trace, and this command does no I/O to record")
	case c.html != "" && filepath.Clean(c.html) == filepath.Clean(c.fio):
		return cli.Usagef("--html and --fio name the same file")
	}
	var outputs []output
	for _, o := range []output{{path: c.fio, render: (*profile.Profile).FioJob}, {path: c.html, render: (*profile.Profile).HTML}} {
		if isInput(cmd, o.path, path) {
			return cli.Usagef("%s is the trace; name another file to write", o.path)
		}
		if o.path != "" {
			outputs = append(outputs, o)
		}
	}
	return c.withTargets(cmd.Context(), outputs, func() error { return c.profile(cmd, path, outputs) })
}

// isInput reports whether an output is the file that the trace is read from.
func isInput(cmd *cobra.Command, output, trace string) bool {
	written, err := os.Stat(output)
	read, _ := os.Stat(trace)
	if stdin, ok := cmd.InOrStdin().(*os.File); ok && trace == "-" {
		read, _ = stdin.Stat()
	}
	return err == nil && read != nil && os.SameFile(written, read)
}

// withTargets opens the outputs and runs f, so that a file that exists is refused before the work.
func (c *command) withTargets(ctx context.Context, outputs []output, f func() error) error {
	if len(outputs) == 0 {
		return f()
	}
	return c.WithTarget(ctx, outputs[0].path, c.force, c.NewNotes(), func(t *hostio.Target) error {
		outputs[0].target = t
		return c.withTargets(ctx, outputs[1:], f)
	})
}

func (c *command) profile(cmd *cobra.Command, path string, outputs []output) error {
	var analyzer profile.Analyzer
	info, err := c.ReadIOTrace(cmd, path, c.only, func(r iotrace.Record) error {
		analyzer.Add(r)
		return nil
	})
	if err != nil {
		return err
	}
	p := analyzer.Profile(cli.InputName(path), info)
	show := c.Print
	for _, o := range outputs {
		if err := o.write(cmd.Context(), p); err != nil {
			return err
		}
		if o.target.IsStdout() {
			show = func(v any, text func(io.Writer)) error { return c.PrintBeside(o.target, v, text) }
		} else {
			defer c.Infof("wrote %s", o.path)
		}
	}
	return show(p, p.Text)
}

func (o output) write(ctx context.Context, p *profile.Profile) error {
	data, err := o.render(p)
	if err != nil {
		return err
	}
	if err := o.target.Begin(ctx, int64(len(data)), int64(len(data))); err != nil {
		return err
	}
	if err := o.target.Write(ctx, data); err != nil {
		return err
	}
	return o.target.Commit(ctx)
}
