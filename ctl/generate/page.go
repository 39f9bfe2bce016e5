package main

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"strake/ctl/bench/plot"
)

const generated = "<!-- Generated from docs/figures.toml by `make generate`. Do not edit. -->\n"

// Page returns the page on performance, as Markdown.
func (d *figures) Page() string {
	var machines [][]string
	for _, name := range slices.Sorted(maps.Keys(d.Machines)) {
		machines = append(machines, []string{"`" + name + "`", d.Machines[name]})
	}
	paragraphs := []string{
		generated + "# Performance",
		d.Introduction,
		markdownTable([]string{"Machine", "Description"}, machines),
	}
	for _, t := range d.Tables {
		paragraphs = append(paragraphs, t.paragraphs()...)
	}
	paragraphs = slices.DeleteFunc(paragraphs, func(p string) bool { return p == "" })
	return strings.Join(paragraphs, "\n\n") + "\n"
}

func (t figureTable) paragraphs() []string {
	var question, chart string
	if t.Question != "" {
		question = "## " + t.Question
	}
	if t.Chart != "" {
		chart = fmt.Sprintf("![%s](../images/%s)", t.Title, t.Chart)
	}
	origin := fmt.Sprintf("```sh\n# machine %s, commit %s\n%s\n```", t.Machine, t.Commit, t.Command)
	table := markdownTable(t.Columns, t.Rows)
	return []string{question, "### " + t.Title, t.Method, origin, table, chart, t.Notes}
}

func markdownTable(columns []string, rows [][]string) string {
	line := func(cells []string) string { return "| " + strings.Join(cells, " | ") + " |" }
	lines := []string{line(columns), "|" + strings.Repeat("---|", len(columns))}
	for _, row := range rows {
		lines = append(lines, line(row))
	}
	return strings.Join(lines, "\n")
}

// Draw returns the table's chart as SVG. The rows of other systems get another colour.
func (t figureTable) Draw() (string, error) {
	var bars []plot.Bar
	for _, row := range t.Rows {
		value, err := strconv.ParseFloat(strings.ReplaceAll(row[1], ",", ""), 64)
		if err != nil {
			return "", fmt.Errorf("draw table %q: %w", t.Title, err)
		}
		bar := plot.Bar{Name: row[0], Value: value}
		if !strings.HasPrefix(bar.Name, "strake") {
			bar.Series = 1
		}
		bars = append(bars, bar)
	}
	return plot.Bars(t.Title, t.Columns[1], bars), nil
}
