package main

import (
	"strings"
	"testing"
)

const sample = `
headline = "It reads {Reads; strake; MiB} MiB/s."
machines.small = "Two cores"

[[table]]
title = "Reads"
command = "strake bench"
commit = "abc123"
machine = "small"
columns = ["System", "MiB/s"]
rows = [["strake", "1,200"], ["Other", "900"]]
`

// render returns everything that is generated from a data file.
func render(text string) (string, error) {
	d, err := parseFigures(text)
	if err != nil {
		return "", err
	}
	readme, err := d.Readme("before\n" + generated + "stale\n" + endOfGenerated + "after\n")
	if err != nil {
		return "", err
	}
	chart, err := d.Tables[0].Draw()
	return d.Page() + readme + chart, err
}

func TestAFigureReachesThePageTheReadmeAndTheChart(t *testing.T) {
	got, err := render(sample)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"# machine small, commit abc123\nstrake bench\n",
		"| strake | 1,200 |\n",
		"before\n" + generated + "\nIt reads 1,200 MiB/s.\n\n" + endOfGenerated + "after\n",
		">900<",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("%q is missing from:\n%s", want, got)
		}
	}
}

func TestMistakesInTheDataAreNamed(t *testing.T) {
	for _, c := range []struct{ right, wrong, want string }{
		{`commit = "abc123"`, ``, "a commit"},
		{`command =`, `comand =`, "unknown key table.comand"},
		{`machine = "small"`, `machine = "large"`, `unknown machine "large"`},
		{`, "900"`, ``, "row 2 has 1 cells"},
		{`"900"`, `"fast"`, `"fast"`},
		{`{Reads;`, `{Writes;`, "names 0 figures"},
		{`"Other"`, `"strake again"`, "names 2 figures"},
		{`; MiB}`, `}`, "not of the form"},
	} {
		_, err := render(strings.Replace(sample, c.right, c.wrong, 1))
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %q for %q: got %v, want %q", c.wrong, c.right, err, c.want)
		}
	}
}
