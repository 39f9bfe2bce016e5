package admin

import (
	"context"

	"strake/internal/errs"
	"strake/proto/pb"
)

// Enforcement describes what the cell is currently doing to meet a class's latency objective.
type Enforcement struct {
	Class string `json:"class"`
	// State is idle, watching (no class is slowed), slowing, or out-of-reach (slowing does not meet the objective).
	State  string     `json:"state"`
	Late   float64    `json:"late"` // the share of late requests in about the last ten seconds, as clients see them
	Slowed []Slowdown `json:"slowed"`
}

// Slowdown describes a class that is throttled to protect another class's latency. Its rates are bytes a
// second on the servers involved, with small requests counted as 16 KiB.
type Slowdown struct {
	Class   string `json:"class"`
	Rate    int64  `json:"bytes_per_s"`
	Before  int64  `json:"bytes_per_s_before"`
	Servers int    `json:"servers"`
}

// Enforcements describes the classes that have Class.Enforce set.
func (c *Client) Enforcements(ctx context.Context) ([]Enforcement, error) {
	r, err := pb.NewObjectivesClient(c.session.Leader).ListEnforcements(ctx, &pb.ListEnforcementsRequest{})
	var list []Enforcement
	for _, p := range r.GetEnforcements() {
		e := Enforcement{Class: p.Class, State: p.State, Late: p.Late, Slowed: []Slowdown{}}
		for _, s := range p.Slowed {
			e.Slowed = append(e.Slowed, Slowdown{s.Class, s.Work, s.Before, int(s.Servers)})
		}
		list = append(list, e)
	}
	return list, errs.Wrap(err, "list the enforced objectives")
}
