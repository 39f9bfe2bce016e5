package figures

import (
	"errors"
	"fmt"
	"slices"

	"github.com/BurntSushi/toml"
)

// Data is the content of the data file.
type Data struct {
	Introduction string
	Headline     string            // the README's table, with references in place of figures
	Machines     map[string]string // descriptions, by name
	Tables       []Table           `toml:"table"`
}

// Table has the figures that one command measured.
type Table struct {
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

// Parse reads a data file, and refuses figures whose origin it does not record.
func Parse(text string) (*Data, error) {
	var d Data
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

func (d *Data) check(t Table) error {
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
