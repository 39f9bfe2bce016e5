package main

import (
	"encoding/json"
	"fmt"
	"os"

	"strake/ctl/internal/plot"
)

// resultsFile has the figures that the manual's charts show, in the format of `make bench-trainer`.
const resultsFile = "docs/images/benchmarks.json"

// chart is a bar chart of one figure of several cases.
type chart struct {
	file, title, unit string
	figure            string
	bars              []bar
}

type bar struct {
	series               int
	label, benchmarkCase string
}

// These are the series of bars. Each has the same colour in every chart.
const (
	strakeSeries = iota
	peerSeries
	localSeries
)

var charts = []chart{
	{"docs/images/small-files.svg", "Shuffled files of 110 KB, read by 8 processes; only strake has TLS", "MiB/s", "mib_per_s", []bar{
		{localSeries, "Local files", "small files, local"},
		{strakeSeries, "strake dataset, from Python", "small files, read_batch"},
		{strakeSeries, "strake dataset, mounted", "small files, mount"},
		{strakeSeries, "strake file system, a snapshot", "small files, snapshot of the file system"},
		{strakeSeries, "strake file system", "small files, file system"},
		{peerSeries, "JuiceFS", "small files, other"},
	}},
	{"docs/images/block-reads.svg", "Reads of a volume without TLS", "MiB/s", "mib_per_s", []bar{
		{strakeSeries, "strake, sequential 4 MiB", "Go, seqread-4m"},
		{peerSeries, "Vitastor, sequential 4 MiB", "Vitastor, seqread-4m"},
		{strakeSeries, "strake, random 128 KiB", "Go, randread-128k"},
		{peerSeries, "Vitastor, random 128 KiB", "Vitastor, randread-128k"},
	}},
}

// drawCharts returns the content of each chart's file.
func drawCharts() (map[string][]byte, error) {
	text, err := os.ReadFile(resultsFile)
	if err != nil {
		return nil, err
	}
	var results map[string]map[string]float64
	if err := json.Unmarshal(text, &results); err != nil {
		return nil, fmt.Errorf("%s: %w", resultsFile, err)
	}
	files := map[string][]byte{}
	for _, c := range charts {
		var rows []plot.Bar
		for _, b := range c.bars {
			value, measured := results[b.benchmarkCase][c.figure]
			if !measured {
				return nil, fmt.Errorf("%s has no %s for the case %q", resultsFile, c.figure, b.benchmarkCase)
			}
			rows = append(rows, plot.Bar{Name: b.label, Value: value, Series: b.series})
		}
		files[c.file] = []byte(plot.Bars(c.title, c.unit, rows))
	}
	return files, nil
}
