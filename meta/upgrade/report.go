package upgrade

import (
	"fmt"
	"strings"

	"strake/internal/version"
	"strake/meta/state"
)

// maxNamed bounds the chunk servers that one message names.
const maxNamed = 20

// Report says where a cell stands in an upgrade.
type Report struct {
	Level version.Level
	// RollbackTo is the oldest release that the servers can return to, or "" if there is none.
	RollbackTo string
	// Older are the chunk servers that are up and do not support the newest level.
	Older []state.Server
	// Absent are the chunk servers that are down and have devices in service.
	Absent []state.Server
}

// Report describes the cell from its state and the latest heartbeats. It makes no calls.
func (s *Service) Report(view *state.View) Report {
	r, stored := Report{Level: levelOf(view)}, levelOf(view)
	for _, server := range view.Servers() {
		levels, heard := s.Alive.Levels(server.ID)
		stored = max(stored, levels.Stored)
		up := heard && s.Alive.Up(server.ID)
		switch {
		case up && levels.Newest < version.Newest:
			r.Older = append(r.Older, server)
		case !up && len(view.DevicesInService(&server)) > 0:
			r.Absent = append(r.Absent, server)
		}
	}
	if stored < version.Newest {
		r.RollbackTo = stored.OldestRelease()
	}
	return r
}

// Finalized reports whether the cell has the newest level.
func (r Report) Finalized() bool { return r.Level >= version.Newest }

// Warning returns what is left of the upgrade, with advice on a second line, or "" if nothing is.
func (r Report) Warning() string {
	off := "the upgrade is not finalized, so these features are off: " + strings.Join(r.Level.Off(), ", ")
	switch {
	case r.Finalized() && len(r.Older) == 0:
		return ""
	case r.Finalized():
		return "these chunk servers run an older release, and do not use the cell's newest formats: " + serversText(r.Older) + "\nupgrade them"
	case r.RollbackTo == "":
		return "the metadata is from before the cell was finalized, but chunk servers already store the newest formats\nfinalize it again: strake cell finalize"
	case len(r.Older) > 0:
		return off + "\nfirst upgrade these chunk servers: " + serversText(r.Older)
	}
	return off + "\nonce you no longer need to roll back: strake cell finalize"
}

func serversText(servers []state.Server) string {
	var names []string
	for _, s := range servers[:min(len(servers), maxNamed)] {
		names = append(names, fmt.Sprintf("%d at %s", s.ID, s.DataAddress))
	}
	if len(servers) > maxNamed {
		names = append(names, fmt.Sprintf("and %d more", len(servers)-maxNamed))
	}
	return strings.Join(names, ", ")
}
