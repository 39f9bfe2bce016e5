// Package bench forwards released names to strake/ctl/bench and its subpackages.
//
// Deprecated: use strake/ctl/bench and its subpackages.
package bench

import (
	"context"
	"io"

	"strake/ctl/bench"
	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

// The released types.
type (
	Event          = bench.Event
	Options        = bench.Options
	Case           = cases.Case
	CellInfo       = report.CellInfo
	Fault          = report.Fault
	Figures        = report.Figures
	Gap            = report.Gap
	Interference   = report.Interference
	Machine        = report.Machine
	Outcome        = report.Outcome
	Pair           = report.Pair
	PairFigures    = report.PairFigures
	RebuildFigures = report.RebuildFigures
	Rebuilt        = report.Rebuilt
	Result         = report.Result
	RunInfo        = report.RunInfo
)

// Run calls [bench.Run].
func Run(ctx context.Context, o Options) (*Result, error) {
	return bench.Run(ctx, o)
}

// Interfere calls [bench.Interfere].
func Interfere(ctx context.Context, o Options, pairs string) (*Interference, error) {
	return bench.Interfere(ctx, o, pairs)
}

// Rebuild calls [bench.Rebuild].
func Rebuild(ctx context.Context, o Options, alone bool) (*Rebuilt, error) {
	return bench.Rebuild(ctx, o, alone)
}

// Names calls [cases.Names].
func Names() []string {
	return cases.Names()
}

// PairNames calls [cases.PairNames].
func PairNames() (victims, aggressors []string) {
	return cases.PairNames()
}

// Work calls [worker.Serve].
func Work(ctx context.Context, in io.Reader, out io.Writer) error {
	return worker.Serve(ctx, in, out)
}

// WriteReport calls [report.Write].
func WriteReport(dir string, r *Result) (string, error) {
	return report.Write(dir, r)
}

// WriteInterferenceReport calls [report.WriteInterference].
func WriteInterferenceReport(dir string, r *Interference) (string, error) {
	return report.WriteInterference(dir, r)
}
