package datasetcmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"

	"strake/client/dataset"
	"strake/ctl/cli"
)

// fileStatus is a dataset.FileStatus as JSON.
type fileStatus struct {
	entry
	Status  dataset.Status `json:"status"`
	Samples int64          `json:"samples"`
	Problem string         `json:"problem,omitempty"`
}

// listStatuses prints the samples or the problem of each file below path.
func (a *app) listStatuses(ctx context.Context, d *dataset.Dataset, path string, long bool) error {
	at, err := d.Resolve(ctx, path)
	if err != nil {
		return err
	}
	asJSON := func(f dataset.FileStatus) fileStatus {
		return fileStatus{entryOf(f.Entry), f.Status, f.Samples, f.Problem}
	}
	return printEach(a, d.Statuses(ctx, at.Number, filesEnd(at)), asJSON, func(f dataset.FileStatus) string {
		status := string(f.Status)
		if f.Status == dataset.StatusSamples {
			status = strconv.FormatInt(f.Samples, 10)
		}
		line := fmt.Sprintf("%12s  %s", status, entryText(f.Entry, long))
		if f.Problem != "" {
			line += ": " + printable(f.Problem)
		}
		return line
	})
}

// printGroups prints the summary that ends an import.
func printGroups(w io.Writer, name string, groups []dataset.FileGroup) {
	var rows [][]string
	for _, g := range groups {
		rows = append(rows, []string{string(g.Status), printable(cmp.Or(g.Suffix, "none")), fmt.Sprint(g.Files), sizeText(g.Bytes), fmt.Sprint(g.Samples)})
	}
	cli.Table(w, []string{"STATUS", "SUFFIX", "FILES", "SIZE", "SAMPLES"}, rows)
	if slices.ContainsFunc(groups, func(g dataset.FileGroup) bool { return g.Status == dataset.StatusProblem }) {
		fmt.Fprintf(w, "a selection that includes a file with a problem fails; `strake dataset ls %s --samples` shows each problem\n", name)
	}
}
