package main

import (
	"fmt"
	"regexp"
	"strings"
)

const endOfGenerated = "<!-- End of the generated table. -->\n"

// figureReference matches {TABLE; ROW; COLUMN}, where each part is the beginning of a name.
var figureReference = regexp.MustCompile(`\{([^;{}]+); ([^;{}]+); ([^;{}]+)\}`)

// Readme returns the README with the headline table between its two markers.
func (d *figures) Readme(readme string) (string, error) {
	before, rest, _ := strings.Cut(readme, generated)
	_, after, found := strings.Cut(rest, endOfGenerated)
	if !found {
		return "", fmt.Errorf("the README lacks the lines %q and %q", generated, endOfGenerated)
	}
	headline := d.Headline
	for _, m := range figureReference.FindAllStringSubmatch(d.Headline, -1) {
		cells := d.find(m[1], m[2], m[3])
		if len(cells) != 1 {
			return "", fmt.Errorf("%s names %d figures instead of one", m[0], len(cells))
		}
		headline = strings.ReplaceAll(headline, m[0], cells[0])
	}
	if strings.ContainsAny(headline, "{}") {
		return "", fmt.Errorf("a reference is not of the form {TABLE; ROW; COLUMN}:\n%s", headline)
	}
	return before + generated + "\n" + headline + "\n\n" + endOfGenerated + after, nil
}

// find returns the cells whose table, row and column begin with the given texts.
func (d *figures) find(title, label, column string) (cells []string) {
	for _, t := range d.Tables {
		for _, row := range t.Rows {
			if !strings.HasPrefix(t.Title, title) || !strings.HasPrefix(row[0], label) {
				continue
			}
			for i, name := range t.Columns {
				if strings.HasPrefix(name, column) {
					cells = append(cells, row[i])
				}
			}
		}
	}
	return cells
}
