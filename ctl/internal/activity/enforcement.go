package activity

import (
	"fmt"

	"strake/client"
	"strake/internal/layout"
	"strake/internal/qos"
)

// Enforced adds their enforcements to a list of objectives, and returns it.
func Enforced(list []Attainment, enforcements []client.Enforcement) []Attainment {
	for i := range list {
		for _, e := range enforcements {
			if e.Class == list[i].Class {
				list[i].Enforcement = &e
			}
		}
	}
	return list
}

// Notes says where the clients disagree with the servers, what enforcing the objective costs now, and whether that fails.
func (a Attainment) Notes() []string {
	notes := a.clientNotes()
	if a.Enforcement != nil {
		notes = append(notes, EnforcementNotes(*a.Enforcement)...)
	}
	return notes
}

// EnforcementNotes is Attainment.Notes for an enforcement.
func EnforcementNotes(e client.Enforcement) (notes []string) {
	switch {
	case e.State == qos.OutOfReach:
		notes = append(notes, fmt.Sprintf("the objective of %s is out of reach: %.1f%% of its recent requests were late at a server or a client, and other classes are slowed only as far as "+
			"that helps; check its clients and their network, or raise --slo", e.Class, 100*e.Late))
	case e.State == qos.Watching && e.Late > sloMissed:
		notes = append(notes, fmt.Sprintf("%.1f%% of the recent requests of %s were late at a server or a client, and no class is slowed for it now", 100*e.Late, e.Class))
	}
	for _, s := range e.Slowed {
		notes = append(notes, SlowdownText(s, e.Class))
	}
	return notes
}

// SlowdownText says how far a class is slowed for another.
func SlowdownText(s client.Slowdown, protected string) string {
	return fmt.Sprintf("%s is slowed for %s, from %s to %s on %s", s.Class, protected, qos.BytesText(s.Before), qos.BytesText(s.Rate),
		layout.CountText(s.Servers, "server", "servers"))
}
