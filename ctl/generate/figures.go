package main

import (
	"errors"
	"fmt"
	"slices"

	"github.com/BurntSushi/toml"
)

// This file turns the measurements in docs/figures.toml into the page on performance, its
// charts and the README's table. That file describes its own format.

// figures is the content of the data file.
type figures struct {
	Introduction string
	Headline     string            // the README's table, with references in place of figures
	Machines     map[string]string // descriptions, by name
	Tables       []figureTable     `toml:"table"`
}

// figureTable has the figures that one command measured.
type figureTable struct {
	Question string // the heading above this table and the following ones that have none
	Title    string
	Method   string
	Command  string
	Commit   string
	Machine  string
	Columns  []string
	Rows     [][]string // each begins with its label
	Chart    string     // the name of a picture of the first column of figures, or empty
	Notes    string
}

// parseFigures reads a data file, and refuses figures whose origin it does not record.
func parseFigures(text string) (*figures, error) {
	var d figures
	keys, err := toml.Decode(text, &d)
	if err != nil {
		return nil, err
	}
	if unknown := keys.Undecoded(); len(unknown) > 0 {
		return nil, fmt.Errorf("unknown key %s", unknown[0])
	}
	for _, t := range d.Tables {
		if err := d.check(t); err != nil {
			return nil, fmt.Errorf("table %q: %w", t.Title, err)
		}
	}
	return &d, nil
}

func (d *figures) check(t figureTable) error {
	if slices.Contains([]string{t.Title, t.Command, t.Commit}, "") {
		return errors.New("it needs a title, a command and a commit")
	}
	if d.Machines[t.Machine] == "" {
		return fmt.Errorf("unknown machine %q", t.Machine)
	}
	if len(t.Columns) < 2 {
		return errors.New("it needs a column of labels and one of figures")
	}
	for i, row := range t.Rows {
		if len(row) != len(t.Columns) {
			return fmt.Errorf("row %d has %d cells for %d columns", i+1, len(row), len(t.Columns))
		}
	}
	return nil
}
