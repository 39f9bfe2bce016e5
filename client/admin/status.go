package admin

import (
	"context"
	"fmt"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
	"strake/proto/pb"
)

// CellStatus summarizes the state of the cell.
type CellStatus struct {
	Cell             string         `json:"cell"`
	Health           string         `json:"health"` // healthy, degraded, at-risk
	Members          []MemberStatus `json:"metadata_servers"`
	ServersUp        uint32         `json:"servers_up"`
	ServersDown      uint32         `json:"servers_down"`
	Volumes          uint64         `json:"volumes"`
	Segments         uint64         `json:"segments"`
	SegmentsDegraded uint64         `json:"segments_degraded"`
	SegmentsAtRisk   uint64         `json:"segments_at_risk"`
	SegmentsLost     uint64         `json:"segments_lost"`
	TotalBytes       uint64         `json:"total_bytes"`
	UsedBytes        uint64         `json:"used_bytes"`
	ReservedBytes    uint64         `json:"reserved_bytes"`
	OtherBytes       uint64         `json:"other_bytes"`     // logs, indexes, other programs' files
	Problems         []string       `json:"problems"`        // each makes the cell unhealthy; advice follows after a newline
	Warnings         []string       `json:"warnings"`        // the same form; they do not affect Health
	Tiers            []TierStatus   `json:"tiers,omitempty"` // empty while all devices are hot
	// Tenant is set for a caller that is confined to a tenant. The volumes, segments, and used and reserved
	// bytes are then those of that tenant.
	Tenant string `json:"tenant,omitempty"`
	// RDMA is nil if no chunk server or client asks for RDMA.
	RDMA *RDMAStatus `json:"rdma,omitempty"`
	// GuaranteedBytes is the space set aside for volumes with reserved space. ReservedBytes, in contrast, is the space
	// that open segments may still use.
	GuaranteedBytes uint64 `json:"guaranteed_bytes,omitempty"`
	// LiveBytes is what the volumes of the hot tier store, with parity and without garbage. As long as it
	// is at most OverwriteLimitBytes, overwrites can continue with any one server down.
	LiveBytes           uint64 `json:"live_bytes,omitempty"`
	OverwriteLimitBytes uint64 `json:"overwrite_limit_bytes,omitempty"`
	// Overwrites describes the overwrite limit in words, for all tiers. It is empty for a confined caller,
	// and in a cell of one server.
	Overwrites string `json:"overwrites,omitempty"`
	// FormatLevel numbers the formats that the cell may store. It and the fields below are zero for a
	// confined caller.
	FormatLevel uint32 `json:"format_level,omitempty"`
	// Finalized reports whether that level is the newest that the leader supports.
	Finalized bool `json:"finalized,omitempty"`
	// RollbackTo is the oldest release that the servers can return to. It is empty if there is none.
	RollbackTo string `json:"rollback_to,omitempty"`
	// FeaturesOff names the features that begin when the cell is finalized.
	FeaturesOff []string `json:"features_off,omitempty"`
	// DataBytes estimates what is stored, and RoomBytes how much more fits. Neither counts parity or garbage.
	// For a confined caller, they are its own data, and the room within its quotas.
	DataBytes uint64 `json:"data_bytes"`
	RoomBytes uint64 `json:"room_bytes"`
	// RoomGeometry is the geometry that RoomBytes assumes for the hot tier, such as 4+2.
	RoomGeometry string `json:"room_geometry,omitempty"`
	// CanLose holds, for each level, how many arbitrary failure domains can be lost now without making data unreadable.
	// Its keys are "server", plus each of "zone", "rack" and "host" into which the cell is divided. It is
	// empty for a confined caller, in a cell without data, and while a large cell is being surveyed.
	CanLose map[string]uint32 `json:"can_lose,omitempty"`
	// CanLoseText describes CanLose in words, such as "any 1 rack, or any 2 servers".
	CanLoseText string `json:"can_lose_text,omitempty"`
	// MetadataCovered says whether the metadata majority survives the loss of one domain of the widest
	// level in CanLose, or else of one host: "yes", "no" or "unknown". MetadataCoverText describes the same
	// in words.
	MetadataCovered   string `json:"metadata_covered,omitempty"`
	MetadataCoverText string `json:"metadata_cover_text,omitempty"`
	// ShardsWithoutHashes counts the shards that were written before the cell was finalized, and to which a scrub has
	// not yet added block hashes.
	ShardsWithoutHashes uint64 `json:"shards_without_hashes,omitempty"`
}

// MemberStatus is one metadata server.
type MemberStatus struct {
	Address   string `json:"address"`
	Leader    bool   `json:"leader"`
	Voter     bool   `json:"voter"`
	Reachable bool   `json:"reachable"`
	Lag       uint64 `json:"lag_entries"`
}

// ServerInfo is one chunk server.
type ServerInfo struct {
	ID       uint64       `json:"id"`
	Address  string       `json:"address"`
	Control  string       `json:"control_address"`
	Domain   string       `json:"domain"`
	State    string       `json:"state"`
	Drained  bool         `json:"drained"` // the drain has finished, so it is safe to remove
	SilentMs uint64       `json:"silent_ms"`
	Version  string       `json:"version,omitempty"`
	Devices  []DeviceInfo `json:"devices"`
	// MaintenanceUntil is set while the server is in maintenance, during which its absence starts no rebuild.
	MaintenanceUntil time.Time `json:"maintenance_until,omitzero"`
	// Transport is nil for a server that is down.
	Transport *TransportInfo `json:"transport,omitempty"`
}

// DeviceInfo is one device of a chunk server. Sizes are in bytes.
type DeviceInfo struct {
	ID            uint64 `json:"id"`
	UUID          string `json:"uuid"`
	Path          string `json:"path"`
	State         string `json:"state"` // up, limping, draining, drained (no shard is left), down, dead
	TotalBytes    uint64 `json:"total_bytes"`
	UsedBytes     uint64 `json:"used_bytes"`
	ReservedBytes uint64 `json:"reserved_bytes"`
	OtherBytes    uint64 `json:"other_bytes"` // logs, index, other programs' files
	Incarnation   uint64 `json:"incarnation"`
	Note          string `json:"note,omitempty"` // anomalies: a running copy of it, why it is slow, what blocks its drain
	// Capacity is its measured performance, or nil if it has not been measured.
	Capacity *DeviceCapacity `json:"capacity,omitempty"`
	Tier     string          `json:"tier"`
}

// Status returns the state of the cell.
func (c *Client) Status(ctx context.Context) (CellStatus, error) {
	r, err := session.Call(ctx, c.session, "get cell status", pb.MetaClient.Status, &pb.StatusRequest{})
	if err != nil {
		return CellStatus{}, err
	}
	s := CellStatus{
		Cell: fmt.Sprintf("%016x", r.Cell), Health: "healthy", ServersUp: r.ServersUp, ServersDown: r.ServersDown,
		Volumes: r.Volumes, Segments: r.Segments, SegmentsDegraded: r.SegmentsDegraded, SegmentsAtRisk: r.SegmentsAtRisk,
		SegmentsLost: r.SegmentsLost, TotalBytes: r.TotalBytes, UsedBytes: r.UsedBytes, ReservedBytes: r.ReservedBytes, OtherBytes: r.OtherBytes,
		Problems: append([]string{}, r.Problems...), Warnings: append([]string{}, r.Warnings...), Tiers: tiersFromPB(r.Tiers), Tenant: r.Tenant,
		RDMA: rdmaStatusFromPB(r.Rdma), GuaranteedBytes: r.GuaranteedBytes, LiveBytes: r.LiveBytes, OverwriteLimitBytes: r.OverwriteLimitBytes, Overwrites: r.Overwrites,
		FormatLevel: r.FormatLevel, Finalized: r.Finalized, RollbackTo: r.RollbackTo, FeaturesOff: r.FeaturesOff,
		DataBytes: r.DataBytes, RoomBytes: r.RoomBytes, RoomGeometry: r.RoomGeometry,
		CanLose: r.CanLose, CanLoseText: r.CanLoseText, MetadataCovered: r.MetadataCovered, MetadataCoverText: r.MetadataCoverText,
		ShardsWithoutHashes: r.ShardsWithoutHashes,
	}
	for _, m := range r.Members {
		s.Members = append(s.Members, MemberStatus{m.Address, m.Leader, m.Voter, m.Reachable, m.Lag})
	}
	if len(s.Problems) > 0 || s.ServersDown > 0 || s.SegmentsDegraded > 0 {
		s.Health = "degraded"
	}
	if s.SegmentsAtRisk > 0 || s.SegmentsLost > 0 {
		s.Health = "at-risk"
	}
	return s, nil
}

// Servers lists the chunk servers in id order.
func (c *Client) Servers(ctx context.Context) ([]ServerInfo, error) {
	r, err := session.Call(ctx, c.session, "list servers", pb.MetaClient.ListServers, &pb.ListServersRequest{})
	if err != nil {
		return nil, err
	}
	var list []ServerInfo
	for _, s := range r.Servers {
		info := ServerInfo{ID: s.Id, Address: s.DataAddress, Control: s.ControlAddress, Domain: s.Domain,
			State: s.State, Drained: s.Drained, SilentMs: s.SilentMs, Version: s.Version, MaintenanceUntil: unixTime(s.MaintenanceUntilUnix),
			Transport: transportFromPB(s.Transport)}
		for _, d := range s.Devices {
			info.Devices = append(info.Devices, DeviceInfo{d.Id, uuidText(d.Uuid), d.Path, d.State,
				d.TotalBytes, d.UsedBytes, d.ReservedBytes, d.OtherBytes, d.Incarnation, d.Note, capacityFromPB(d.Capacity), layout.Tier(d.Tier).String()})
		}
		list = append(list, info)
	}
	return list, nil
}

func uuidText(b []byte) string {
	if len(b) != 16 {
		return ""
	}
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[0:4], b[4:6], b[6:8], b[8:10], b[10:16])
}
