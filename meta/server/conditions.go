package server

import "fmt"

// conditions collects what is wrong with a cell, for status and for the metrics.
// A sentence may be followed by a newline and what to do about it.
type conditions struct {
	problems []condition // make the cell degraded: status exits 1
	warnings []condition // leave its health alone
}

// condition is one finding. Its kind is a fixed word in snake_case, and becomes a
// metric's label.
type condition struct{ kind, text string }

func (c *conditions) problem(kind, format string, args ...any) {
	c.problems = append(c.problems, condition{kind, fmt.Sprintf(format, args...)})
}

func (c *conditions) warning(kind, format string, args ...any) {
	c.warnings = append(c.warnings, condition{kind, fmt.Sprintf(format, args...)})
}

// sentences gives the texts of the first conditions of a list, and counts the rest.
func sentences(list []condition) (texts []string) {
	for i, c := range list {
		if i == maxProblems-1 && len(list) > maxProblems {
			return append(texts, fmt.Sprintf("and %d more", len(list)-i))
		}
		texts = append(texts, c.text)
	}
	return texts
}
