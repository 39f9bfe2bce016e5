package activity

import (
	"fmt"

	"strake/client"
	"strake/internal/layout"
	"strake/internal/qos"
)

// Enforced attaches each enforcement to its objective in list, and returns the list.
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

// Notes returns remarks on where the clients disagree with the servers, which classes are throttled to
// enforce the objective, and whether enforcement is failing.
func (a Attainment) Notes() []string { return append(a.clientNotes(), a.EnforcementNotes()...) }

// EnforcementNotes returns the Notes that concern enforcement.
func (a Attainment) EnforcementNotes() (notes []string) {
	e := a.Enforcement
	switch {
	case e == nil:
		return nil
	case e.State == qos.OutOfReach:
		notes = append(notes, fmt.Sprintf("the objective of %s is out of reach: %s of its recent requests were late at a server or a client, "+
			"and other classes are slowed only as far as that helps; %s, or raise --slo", e.Class, lateText(e.Late), a.advice()))
	case e.State == qos.Watching && e.Late > sloMissed:
		notes = append(notes, fmt.Sprintf("%s of the recent requests of %s were late at a server or a client, and no class is slowed for it now", lateText(e.Late), e.Class))
	}
	for _, s := range e.Slowed {
		notes = append(notes, SlowdownText(s, e.Class))
	}
	return notes
}

// advice says where to look for the cause of late requests. A miss that has just begun may not show in the
// servers' or the clients' metrics yet.
func (a Attainment) advice() string {
	switch {
	case a.Burn5m > 1:
		return fmt.Sprintf("the servers themselves answered %s late in the last 5 minutes, so check their devices and load with `strake top`", lateText(1-a.Kept5m))
	case a.Judged5m > 0 && len(a.Silent) == 0 && a.Clients.Burn5m > 1:
		return "the servers meet it, so check its clients and their network"
	}
	return "check the servers' devices, the clients and their network"
}

// SlowdownText describes how much a class is throttled to protect another class. A class that has been
// throttled since it started has no clearly higher earlier rate to compare with.
func SlowdownText(s client.Slowdown, protected string) string {
	current := qos.BytesText(s.Rate) + " on " + layout.CountText(s.Servers, "server", "servers")
	if s.Before <= s.Rate+s.Rate/10 {
		return fmt.Sprintf("%s is slowed for %s, to %s; that is about its highest recent rate, so how fast it would run otherwise is unknown", s.Class, protected, current)
	}
	return fmt.Sprintf("%s is slowed for %s, from %s to %s", s.Class, protected, qos.BytesText(s.Before), current)
}
