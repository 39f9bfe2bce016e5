package qoscmd

import (
	"maps"
	"slices"

	"strake/client"
)

// Servers returns each chunk server's answer, or why it gave none.
func (l *Sample) Servers() []client.ServerFigures { return l.servers }

// Objectives returns what `strake slo` would have shown at the time of the sample.
func (l *Sample) Objectives() []Attainment {
	var classes []client.Class
	for _, number := range slices.Sorted(maps.Keys(l.classes)) {
		classes = append(classes, l.classes[number].Class)
	}
	return attainments(classes, l.servers)
}
