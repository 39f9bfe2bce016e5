package benchcmd

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"strake/ctl/bench"
	"strake/ctl/bench/report"
	"strake/ctl/cli"
	"strake/internal/errs"
)

func (a *app) benchReport() *cobra.Command {
	var o bench.Options
	var from string
	c := &cobra.Command{
		Use: "report DIR", Short: "run the benchmarks and write a report with plots to a directory", Args: cli.ExactArgs(1),
		Long: `Run all cases, and measure throughput over time while a chunk server is killed and restarted
(four times --seconds, for two cases). Write a self-contained DIR/report.html and the results
as DIR/bench.json. With --from, plot earlier results of strake bench or strake bench
interference instead.

Reads are cold by default. They are warm if --cell names a running cell, or if the data
directory is in memory.`,
		Example: "  strake bench report out --seconds 5 --repeat 5\n  strake bench report out --from bench.json",
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := a.report(cmd, o, args[0], from)
			if err != nil {
				return err
			}
			return a.Print(map[string]string{"report": path}, func(w io.Writer) { fmt.Fprintf(w, "wrote %s\n", path) })
		},
	}
	benchFlags(c, &o)
	c.Flags().StringVar(&o.Cache, "cache", bench.Cold, cacheUsage)
	c.Flags().StringVar(&from, "from", "", "plot this output of strake bench [interference] -o json instead of measuring")
	return c
}

// report runs the benchmarks, or reads an earlier result, and writes the report.
func (a *app) report(cmd *cobra.Command, o bench.Options, dir, from string) (string, error) {
	if from == "" {
		o.Faults = !cmd.Flags().Changed("cell")
		if !cmd.Flags().Changed("cache") && (cmd.Flags().Changed("cell") || bench.InMemory(o.Dir)) {
			o.Cache = bench.Warm
		}
		r, err := a.bench(cmd, o)
		if err != nil {
			return "", err
		}
		return report.Write(dir, r)
	}
	b, err := readResult(from)
	if err != nil {
		return "", err
	}
	kind := struct{ Cases, Pairs json.RawMessage }{}
	if err := json.Unmarshal(b, &kind); err != nil {
		return "", errs.As(err, errs.InvalidArgument, "read the result %s", from)
	}
	if kind.Pairs != nil {
		r := &report.Interference{}
		if err := json.Unmarshal(b, r); err != nil {
			return "", errs.As(err, errs.InvalidArgument, "read the result %s", from)
		}
		return report.WriteInterference(dir, r)
	}
	r := &report.Result{}
	if err := json.Unmarshal(b, r); err != nil {
		return "", errs.As(err, errs.InvalidArgument, "read the result %s", from)
	}
	return report.Write(dir, r)
}

// maxResultBytes limits a saved result, so that a wrong path cannot use up the memory.
const maxResultBytes = 64 << 20

func readResult(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, errs.As(err, errs.NotFound, "read a result")
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, maxResultBytes+1))
	if len(text) > maxResultBytes {
		return nil, errs.New(errs.InvalidArgument, "read the result "+path, "it has more than %d MiB, which is too large for a result", maxResultBytes>>20).
			WithHint("give --from the output of `strake bench -o json`")
	}
	return text, errs.As(err, errs.NotFound, "read a result")
}
