package profile

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"strake/internal/layout"
)

// reasonWidth is where reasons wrap.
const reasonWidth = 96

// Text writes the profile for a terminal.
func (p *Profile) Text(w io.Writer) {
	fmt.Fprintln(w, p.Headline())
	for _, warning := range p.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	var facts [][]string
	for _, f := range p.facts() {
		facts = append(facts, f[:])
	}
	for _, rows := range [][][]string{p.table(), facts, p.sizeTable(), p.fileTable()} {
		fmt.Fprintln(w)
		t := tabwriter.NewWriter(w, 0, 0, 3, ' ', 0)
		for _, row := range rows {
			fmt.Fprintln(t, strings.Join(row, "\t"))
		}
		t.Flush()
	}
	fmt.Fprintln(w, "\nRecommended")
	for _, a := range p.Recommendation.advice() {
		fmt.Fprintf(w, "  %s: %s\n", a[0], a[1])
		for _, line := range wrap(a[2]) {
			fmt.Fprintln(w, "      "+line)
		}
	}
	fmt.Fprintf(w, "\n  %s\n", strings.Join(p.Recommendation.Commands, "\n  "))
}

// sizeTable is the histogram of sizes, in shares of the reads and of the writes.
func (p *Profile) sizeTable() [][]string {
	rows := [][]string{{"SIZE UP TO", "READS", "WRITES"}}
	for size := int64(1); size <= 4*gib; size *= 2 {
		row := []string{layout.RoundSizeText(size), none, none}
		for i, d := range []Direction{p.Read, p.Write} {
			for _, b := range d.Sizes.Histogram {
				if b.UpTo == size {
					row[1+i] = percent(ratio(b.Requests, d.Requests))
				}
			}
		}
		if row[1] != none || row[2] != none {
			rows = append(rows, row)
		}
	}
	return rows
}

func wrap(text string) (lines []string) {
	for _, word := range strings.Fields(text) {
		if last := len(lines) - 1; last >= 0 && len(lines[last])+len(word) < reasonWidth {
			lines[last] += " " + word
		} else {
			lines = append(lines, word)
		}
	}
	return lines
}
