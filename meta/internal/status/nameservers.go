package status

import (
	"strake/meta/state"
	"strake/proto/pb"
)

// NameServers is the controller of the file systems.
type NameServers interface {
	Health(view *state.View) []FileSystemHealth
}

// FileSystemHealth says what is wrong with a file system. Either text may be empty.
type FileSystemHealth struct{ Tenant, Problem, Warning string }

func (rp *Reporter) checkNameServers(view *state.View, c *conditions) {
	if rp.NameServers == nil {
		return
	}
	for _, h := range rp.NameServers.Health(view) {
		c.about(h.Tenant, func() {
			if h.Problem != "" {
				c.problem(kindNameServerDown, "%s", h.Problem)
			}
			if h.Warning != "" {
				c.warning(kindFilesNearlyFull, "%s", h.Warning)
			}
		})
	}
}

// maxDataExplained bounds the data volumes whose findings an explanation lists.
const maxDataExplained = 3

// explainData adds what is wrong with the data volumes of a file system.
func (rp *Reporter) explainData(e *explanation, d damage) {
	explained := 0
	for _, data := range e.view.DataVolumes(e.v.ID) {
		var out pb.Volume
		if rp.addHealth(e.view, d, data, &out); out.Health == "healthy" && data.Undecided == "" {
			continue
		}
		for _, f := range rp.explain(e.view, *data, d).Findings {
			if f.Bad {
				e.wrong(f.Hint, "its data volume %s: %s", data.FullName(), f.Text)
			}
		}
		if explained++; explained == maxDataExplained {
			return
		}
	}
}
