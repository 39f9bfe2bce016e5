package activity

import (
	"context"
	"fmt"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/proto/pb"
)

// maxNamedTenants is the maximum number of tenants listed in a note.
const maxNamedTenants = 5

// ClientAttainment is how well the applications' calls met an objective, as measured by their clients.
type ClientAttainment struct {
	Compliance
	// MissedBy names the tenants whose own calls missed the objective over the hour.
	MissedBy []string `json:"missed_by_tenants,omitempty"`
	// Counted is how long the metadata leader has been counting all of the current objectives, up to an hour.
	Counted time.Duration `json:"counted_ns"`
	// OldClients counts the connected clients, of any class, whose release does not time calls.
	OldClients int `json:"old_clients"`
}

// clientLatency returns what clients have reported.
func clientLatency(ctx context.Context, cell *client.Cell) (*pb.GetClientLatencyReply, error) {
	reply, err := pb.NewClientLatencyClient(cell.Internal().Leader()).GetClientLatency(ctx, &pb.GetClientLatencyRequest{})
	return reply, errs.Wrap(err, "get the clients' latency")
}

// clientAttainment sums the tenants' calls in a class.
func clientAttainment(class uint32, reported *pb.GetClientLatencyReply) ClientAttainment {
	a := ClientAttainment{Counted: time.Duration(reported.GetCountedNs()), OldClients: int(reported.GetOldClients())}
	var all []client.SLOFigures
	for _, t := range reported.GetCalls() {
		if t.Class != class {
			continue
		}
		own := client.SLOFigures{
			Judged5m: t.FiveMinutes.GetTimely() + t.FiveMinutes.GetLate(),
			Late5m:   t.FiveMinutes.GetLate(),
			Judged1h: t.Hour.GetTimely() + t.Hour.GetLate(),
			Late1h:   t.Hour.GetLate(),
		}
		all = append(all, own)
		if !complianceOf(own).Met {
			a.MissedBy = append(a.MissedBy, t.Tenant)
		}
	}
	a.Compliance = complianceOf(all...)
	return a
}

// clientNotes returns notes if the clients' measurements are missing or disagree with the servers'
// measurements.
func (a Attainment) clientNotes() (notes []string) {
	const onlyServers = "only the servers meet the objective of %s: %s of the applications' calls were late in the last %s; " +
		"check the clients' CPUs, their network and their volumes' limits"
	c := a.Clients
	switch {
	case a.Verdict == VerdictServersOnly:
		notes = append(notes, fmt.Sprintf(onlyServers, a.Class, lateText(1-c.Kept1h), "hour"))
	case a.Judged5m > 0 && a.Burn5m <= 1 && c.Burn5m > 1:
		notes = append(notes, fmt.Sprintf(onlyServers, a.Class, lateText(1-c.Kept5m), "5 minutes"))
	case a.Judged1h > 0 && c.Judged1h == 0:
		notes = append(notes, fmt.Sprintf("no client has reported a call that the objective of %s covers, so what applications see is unknown", a.Class))
	}
	if a.Tenant == "" && len(c.MissedBy) > 0 {
		names := strings.Join(c.MissedBy[:min(len(c.MissedBy), maxNamedTenants)], ", ")
		if more := len(c.MissedBy) - maxNamedTenants; more > 0 {
			names += fmt.Sprintf(" and %d more", more)
		}
		notes = append(notes, fmt.Sprintf("the clients of these tenants miss the objective of %s: %s", a.Class, names))
	}
	return notes
}
