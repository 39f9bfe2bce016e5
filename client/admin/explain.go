package admin

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/proto/pb"
)

// Event is something that happened in the cell.
type Event struct {
	ID   uint64    `json:"id"` // increasing; the same on every metadata server, except for events that only a leader observed
	At   time.Time `json:"at"`
	Name string    `json:"name"` // server-went-down, shard-replaced and so on
	Text string    `json:"text"`

	Sentence string `json:"sentence,omitempty"` // a human-readable description
	Volume   string `json:"volume,omitempty"`   // TENANT/VOLUME
	User     string `json:"user,omitempty"`     // ROLE/NAME of the user who caused the event, if the call went to the current leader
}

// Events returns up to most events after the given ID, oldest first. If the ID is 0 it
// returns the newest events. The metadata servers keep a few thousand.
func (c *Client) Events(ctx context.Context, after uint64, most int) ([]Event, error) {
	r, err := session.Call(ctx, c.session, "list events", pb.MetaClient.ListEvents, &pb.ListEventsRequest{After: after, Most: uint32(max(most, 0))})
	if err != nil {
		return nil, err
	}
	var list []Event
	for _, e := range r.Events {
		list = append(list, Event{e.Id, time.UnixMilli(int64(e.AtUnixMs)).UTC(), e.Name, e.Text, e.Sentence, e.Volume, e.User})
	}
	return list, nil
}

// Finding is one observation about a volume's health.
type Finding struct {
	Bad  bool   `json:"bad"`
	Text string `json:"text"`
	Hint string `json:"hint,omitempty"` // what to do
	// Warning marks a finding that deserves attention but leaves the volume healthy.
	Warning bool `json:"warning,omitempty"`
}

// BlockedOn is what a volume's writer waits for.
type BlockedOn struct {
	Server  uint64 `json:"server"` // 0 while waiting for a new segment
	Address string `json:"address,omitempty"`
	Ms      uint64 `json:"ms"` // duration of the wait
	Reason  string `json:"reason"`
}

// Explanation is the metadata service's report on a volume's health.
type Explanation struct {
	Volume   VolumeInfo `json:"volume"`
	Healthy  bool       `json:"healthy"`
	Findings []Finding  `json:"findings"` // most severe first
	Blocked  *BlockedOn `json:"acknowledgement_blocked,omitempty"`
}

// ExplainVolume reports a volume's health, including what blocks it and why.
func (c *Client) ExplainVolume(ctx context.Context, name string) (Explanation, error) {
	op := "explain volume " + name
	n, err := c.session.ParseVolume(op, name)
	if err != nil {
		return Explanation{}, err
	}
	r, err := session.Call(ctx, c.session, op, pb.MetaClient.ExplainVolume, &pb.ExplainVolumeRequest{Tenant: n.Tenant, Name: n.Volume})
	if err != nil {
		return Explanation{}, err
	}
	e := Explanation{Volume: volumeInfo(r.Volume), Healthy: r.Healthy}
	for _, f := range r.Findings {
		e.Findings = append(e.Findings, Finding{f.Bad, f.Text, f.Hint, f.Warning})
	}
	if b := r.Blocked; b != nil {
		e.Blocked = &BlockedOn{b.Server, b.Address, b.Ms, b.Reason}
	}
	return e, nil
}
