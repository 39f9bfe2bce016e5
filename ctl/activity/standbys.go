package activity

import (
	"context"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// This file describes a cell's standbys and replicas, for the commands and the console.

// Standby is a pattern that a cell follows in a store.
type Standby struct {
	Pattern         string        `json:"pattern"`
	URL             string        `json:"url"`
	Endpoint        string        `json:"endpoint,omitempty"`
	Region          string        `json:"region,omitempty"`
	Profile         string        `json:"profile,omitempty"`
	CredentialsFile string        `json:"credentials_file"`
	KeyFile         string        `json:"key_file,omitempty"`
	Every           time.Duration `json:"every_ns"`
	Keep            int           `json:"keep"`
	// CheckedAt is when the cell last listed the store, and Names is how many matching names it found there.
	CheckedAt time.Time `json:"checked_at,omitzero"`
	Names     int       `json:"names"`
	Problem   string    `json:"problem,omitempty"`
}

// Replica is a cell's copy of a volume, a file system or a run.
type Replica struct {
	Name  string `json:"name"`
	Kind  string `json:"kind,omitempty"`
	State string `json:"state"` // as in pb.Replica, or failing
	// Step is the newest snapshot, tag or checkpoint that has arrived, and Moment is when its source took it.
	Step   string    `json:"step,omitempty"`
	Moment time.Time `json:"moment,omitzero"`
	// Lag is nil unless further steps are expected.
	Lag     *time.Duration `json:"lag_ns,omitempty"`
	Note    string         `json:"note,omitempty"`
	Problem string         `json:"problem,omitempty"`
	// Newer is an archive that is newer than Step, and Missing counts the older tags or checkpoints that have not arrived.
	Newer   string `json:"newer_archive,omitempty"`
	Missing int    `json:"missing_versions,omitempty"`
	Checked bool   `json:"-"` // as in pb.Replica
}

// Backlog describes what the store has and the replica lacks, or returns "".
func (r Replica) Backlog() string {
	var parts []string
	if r.Newer != "" {
		parts = append(parts, "the newer archive "+r.Newer)
	}
	if r.Missing > 0 {
		parts = append(parts, layout.CountText(r.Missing, "older version", "older versions"))
	}
	return strings.Join(parts, " and ")
}

// Remark is the note and the backlog in one text.
func (r Replica) Remark() string {
	if r.Backlog() == "" {
		return r.Note
	}
	return strings.TrimPrefix(r.Note+"; lacks "+r.Backlog(), "; ")
}

// StandbyNotice is a message about a name that does not indicate a failure.
type StandbyNotice struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// StandbyFailing is the State of a replica whose last job has failed.
const StandbyFailing = "failing"

// Standbys is everything that a cell reports about its standbys.
type Standbys struct {
	Standbys []Standby       `json:"standbys"`
	Replicas []Replica       `json:"replicas"`
	Notices  []StandbyNotice `json:"notices,omitempty"`
}

// Matching returns the list with only the replicas and notices that a pattern matches.
func (l Standbys) Matching(p layout.Pattern) Standbys {
	differs := func(name string) bool {
		n, _ := layout.ParseVolumeName(name) // The cell supplied it, so it is valid.
		return !p.Matches(n)
	}
	l.Replicas = slices.DeleteFunc(slices.Clone(l.Replicas), func(r Replica) bool { return differs(r.Name) })
	l.Notices = slices.DeleteFunc(slices.Clone(l.Notices), func(n StandbyNotice) bool { return differs(n.Name) })
	return l
}

// StandbyClient returns the client of a cell's service.
func StandbyClient(cell *client.Cell) pb.StandbysClient {
	return pb.NewStandbysClient(cell.Internal().Leader())
}

// ReadStandbys fetches a cell's Standbys.
func ReadStandbys(ctx context.Context, cell *client.Cell) (Standbys, error) {
	reply, err := StandbyClient(cell).ListStandbys(ctx, &pb.StandbyPattern{})
	return StandbysOf(reply), errs.Wrap(err, "list the standbys")
}

// StandbysOf converts a reply, which may be nil.
func StandbysOf(reply *pb.StandbyReply) Standbys {
	list := Standbys{Standbys: []Standby{}, Replicas: []Replica{}}
	for _, s := range reply.GetStandbys() {
		pattern, _ := layout.ParsePattern(s.Pattern) // The cell supplied it, so it is valid.
		standby := Standby{Pattern: pattern.String(), URL: s.Url, Endpoint: s.Endpoint, Region: s.Region, Profile: s.Profile, CredentialsFile: s.CredentialsFile,
			KeyFile: s.KeyFile, Every: time.Duration(s.EveryNs), Keep: int(s.Keep), Names: int(s.Offers), Problem: s.Problem}
		if s.CheckedUnix != 0 {
			standby.CheckedAt = time.Unix(s.CheckedUnix, 0).UTC()
		}
		list.Standbys = append(list.Standbys, standby)
	}
	for _, r := range reply.GetReplicas() {
		list.Replicas = append(list.Replicas, replicaOf(r))
	}
	for _, n := range reply.GetNotices() {
		list.Notices = append(list.Notices, StandbyNotice{layout.VolumeName{Tenant: n.Tenant, Volume: n.Name}.String(), n.Text})
	}
	return list
}

func replicaOf(r *pb.Replica) Replica {
	out := Replica{Name: layout.VolumeName{Tenant: r.Tenant, Volume: r.Name}.String(), Kind: r.Kind, State: r.State, Note: r.Gone, Problem: r.Problem}
	out.Newer, out.Missing, out.Checked = r.Backlog.GetNewer(), int(r.Backlog.GetOlder()), r.Checked
	if r.Newest != nil {
		out.Step, out.Moment = r.Newest.Snapshot, time.Unix(0, r.Newest.TakenUnixNs).UTC()
	}
	if r.IntervalNs > 0 {
		out.Lag = new(time.Duration(r.LagNs).Truncate(time.Second))
	}
	if r.Problem != "" && (r.State == pb.ReplicaCopying || r.State == pb.ReplicaFollowing) {
		out.State = StandbyFailing
	}
	return out
}

// StandbySummary summarizes the Standbys of a cell.
type StandbySummary struct {
	Replicas int `json:"replicas"` // excludes promoted replicas
	// Incomplete counts the replicas that have not received any step.
	Incomplete int           `json:"incomplete"`
	Furthest   string        `json:"furthest_behind,omitempty"`
	Lag        time.Duration `json:"largest_lag_ns"`
}

// Summary returns nil for a cell that has neither standbys nor replicas.
func (l Standbys) Summary() *StandbySummary {
	s := &StandbySummary{}
	for _, r := range l.Replicas {
		if r.State == pb.ReplicaPromoted {
			continue
		}
		s.Replicas++
		if r.Step == "" {
			s.Incomplete++
		}
		if r.Lag != nil && (s.Furthest == "" || *r.Lag > s.Lag) {
			s.Furthest, s.Lag = r.Name, *r.Lag
		}
	}
	if s.Replicas == 0 && len(l.Standbys) == 0 {
		return nil
	}
	return s
}
