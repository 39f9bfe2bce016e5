package activity

import (
	"context"
	"maps"
	"slices"
	"time"

	"strake/client"
	"strake/proto/pb"
)

// sloMissed is the fraction of requests that may exceed an objective's latency.
const sloMissed = 0.01

// The values of Attainment.Verdict. Scripts read them.
const (
	VerdictNoRequests     = "no-requests"
	VerdictMet            = "met"
	VerdictMissed         = "missed"
	VerdictServersOnly    = "met-at-servers-only"
	VerdictClientsUnknown = "clients-unknown"
)

// Attainment reports how well a class's objective was met.
type Attainment struct {
	Class string `json:"class"`
	P99Ns int64  `json:"p99_ns"`
	Bytes int64  `json:"bytes"`
	// Enforced is set even if the caller is a tenant, which cannot see Enforcement.
	Enforced bool `json:"enforced"`

	Compliance          // at the chunk servers
	Silent     []uint64 `json:"silent_servers,omitempty"` // unresponsive servers, whose requests are not counted
	// ServerRestartedAt is the latest restart of a chunk server in the last hour. Its earlier requests are not counted.
	ServerRestartedAt time.Time `json:"server_restarted_at,omitzero"`

	// Clients has what the clients have measured.
	Clients ClientAttainment `json:"clients"`
	// Verdict combines the servers' and the clients' results for the last hour.
	Verdict string `json:"verdict"`
	// Tenant is the tenant that the caller is confined to, if any. Clients then has only that tenant's
	// calls, and no server was asked.
	Tenant string `json:"tenant,omitempty"`

	Enforcement *client.Enforcement `json:"enforcement,omitempty"`
}

// Compliance is the share of requests that met an objective, as one side measured them.
type Compliance struct {
	Judged5m uint64  `json:"judged_5m"`
	Kept5m   float64 `json:"kept_5m"` // fraction of the requests that were on time; 1 when there were none
	Burn5m   float64 `json:"burn_5m"` // error budget burn rate: at 1, exactly as many requests were late as allowed
	Judged1h uint64  `json:"judged_1h"`
	Kept1h   float64 `json:"kept_1h"`
	Burn1h   float64 `json:"burn_1h"`
	Met      bool    `json:"met"` // over the hour
}

// Objectives asks a cell how well its objectives are met. A tenant gets only the metrics of its own clients.
func Objectives(ctx context.Context, cell *client.Cell) ([]Attainment, error) {
	classes, err := cell.Classes(ctx)
	if err != nil {
		return nil, err
	}
	reported, err := clientLatency(ctx, cell)
	if err != nil {
		return nil, err
	}
	if tenant := cell.Tenant(); tenant != "" {
		list := Attainments(classes, nil, reported)
		for i := range list {
			list[i].Tenant = tenant
		}
		return list, nil
	}
	servers, err := cell.Figures(ctx)
	if err != nil {
		return nil, err
	}
	enforcements, err := cell.Enforcements(ctx)
	if err != nil {
		return nil, err
	}
	list := Enforced(Attainments(classes, servers, reported), enforcements)
	return list, new(Restarts).Mark(ctx, cell, list)
}

// Objectives returns what `strake slo` would have shown at the time of the sample, except for server
// restarts (see Restarts).
func (l *Sample) Objectives() []Attainment {
	var classes []client.Class
	for _, number := range slices.Sorted(maps.Keys(l.Classes)) {
		classes = append(classes, l.Classes[number].Class)
	}
	return Enforced(Attainments(classes, l.Servers, l.reported), l.Enforcements)
}

// Attainments sums up the servers' counts, and those that clients have reported.
func Attainments(classes []client.Class, servers []client.ServerFigures, reported *pb.GetClientLatencyReply) (list []Attainment) {
	var silent []uint64
	byClass := map[uint32][]client.SLOFigures{}
	for _, s := range servers {
		if s.Err != nil {
			silent = append(silent, s.Server.ID)
		}
		for _, o := range s.SLOs {
			byClass[o.Class] = append(byClass[o.Class], o)
		}
	}
	for _, c := range classes {
		if c.SLO == 0 {
			continue
		}
		a := Attainment{Class: c.Name, P99Ns: int64(c.SLO), Bytes: c.SLOBytes, Enforced: c.Enforce, Silent: silent,
			Compliance: complianceOf(byClass[c.Number]...), Clients: clientAttainment(c.Number, reported)}
		a.Verdict = a.verdict()
		list = append(list, a)
	}
	return list
}

func complianceOf(counts ...client.SLOFigures) Compliance {
	var sum client.SLOFigures
	for _, o := range counts {
		sum.Judged5m, sum.Late5m = sum.Judged5m+o.Judged5m, sum.Late5m+o.Late5m
		sum.Judged1h, sum.Late1h = sum.Judged1h+o.Judged1h, sum.Late1h+o.Late1h
	}
	short := float64(sum.Late5m) / float64(max(1, sum.Judged5m))
	hour := float64(sum.Late1h) / float64(max(1, sum.Judged1h))
	return Compliance{Judged5m: sum.Judged5m, Kept5m: 1 - short, Burn5m: short / sloMissed,
		Judged1h: sum.Judged1h, Kept1h: 1 - hour, Burn1h: hour / sloMissed, Met: hour <= sloMissed}
}

func (a Attainment) verdict() string {
	atServers, atClients := a.Judged1h > 0, a.HasClientFigure()
	switch {
	case !a.Met:
		return VerdictMissed
	case !atClients && atServers:
		return VerdictClientsUnknown
	case !atClients:
		return VerdictNoRequests
	case a.Clients.Met:
		return VerdictMet
	case atServers:
		return VerdictServersOnly
	}
	return VerdictMissed
}

// HasClientFigure reports whether clients have reported any call in the last hour.
func (a Attainment) HasClientFigure() bool { return a.Clients.Judged1h > 0 }
