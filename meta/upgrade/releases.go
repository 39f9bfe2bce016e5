package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	// forgetAfter is how long a client stays listed after its last report. Agents report three times as often.
	forgetAfter = 30 * time.Second
	// maxClients bounds the reports that are kept, and maxText each of their texts.
	maxClients = 1 << 17
	maxText    = 253
	unknown    = "unknown"
)

// Clients holds what the clients have reported about their releases. The zero value is ready, and is safe for concurrent use.
type Clients struct {
	mu      sync.Mutex
	reports map[clientKey]clientReport // guarded by mu
	sweptAt time.Time                  // guarded by mu
}

// clientKey identifies a session, or else a mount behind an agent.
type clientKey struct {
	session layout.SessionID
	host    string
	pid     int32
}

type clientReport struct {
	host, release string
	at            time.Time
}

// Renewed records the release that a client reports when it renews its session.
func (c *Clients) Renewed(ctx context.Context, r *pb.KeepSessionRequest, now time.Time) {
	c.put(clientKey{session: layout.SessionID(r.GetSession())}, clientReport{hostOf(ctx, r.GetHost()), wire.Clip(r.GetRelease(), maxText), now})
}

// ReportMounts records the releases of the mounts that an agent reports.
func (c *Clients) ReportMounts(ctx context.Context, r *pb.ReportMountsRequest, now time.Time) {
	host := hostOf(ctx, r.GetHost())
	for _, m := range r.GetMounts() {
		c.put(clientKey{host: host, pid: m.GetPid()}, clientReport{host, cmp.Or(wire.Clip(m.GetRelease(), maxText), "before 0.6.0"), now})
	}
}

func hostOf(ctx context.Context, reported string) string {
	if reported == "" {
		return wire.CallerHost(ctx)
	}
	return wire.Clip(reported, maxText)
}

func (c *Clients) put(key clientKey, report clientReport) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reports == nil {
		c.reports = map[clientKey]clientReport{}
	}
	if report.at.Sub(c.sweptAt) >= forgetAfter {
		c.sweptAt = report.at
		maps.DeleteFunc(c.reports, func(_ clientKey, old clientReport) bool { return report.at.Sub(old.at) >= forgetAfter })
	}
	// Mounts may take only half of the table, because one call can name any number of them.
	if _, known := c.reports[key]; known || len(c.reports) < maxClients/2 || key.session != 0 && len(c.reports) < maxClients {
		c.reports[key] = report
	}
}

// list returns the clients by host. It leaves out the jobs of the chunk servers.
func (c *Clients) list(view *state.View, now time.Time) (list []*pb.Program) {
	c.mu.Lock()
	reports := maps.Clone(c.reports)
	c.mu.Unlock()
	for _, s := range view.Sessions() {
		if r := reports[clientKey{session: s.ID}]; !s.Janitor {
			list = append(list, &pb.Program{Kind: "client", Name: s.Owner, Host: r.host, Release: cmp.Or(r.release, unknown)})
		}
	}
	for key, r := range reports {
		if key.session == 0 && now.Sub(r.at) < forgetAfter {
			name := fmt.Sprintf("strake mount through the agent on %s, pid %d", key.host, key.pid)
			list = append(list, &pb.Program{Kind: "client", Name: name, Host: r.host, Release: r.release})
		}
	}
	slices.SortFunc(list, func(a, b *pb.Program) int { return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Name, b.Name)) })
	return list
}

// Releases lists the metadata servers, the chunk servers and the clients. A chunk server that is down has
// the release with which it last registered.
func (s *Service) Releases(ctx context.Context) (*pb.ListReleasesReply, error) {
	view, err := s.Store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply := &pb.ListReleasesReply{LeaderRelease: s.Store.Peek(nil).GetVersion()}
	addServer := func(kind, name, address, release string) {
		host, _, _ := net.SplitHostPort(address) // A malformed address is still in the name.
		reply.Programs = append(reply.Programs, &pb.Program{Kind: kind, Name: name, Host: host, Release: cmp.Or(release, unknown)})
	}
	members, peeks := s.Store.PeekMembers(ctx)
	for i, m := range members {
		addServer("metadata server", m.Address, m.Address, peeks[i].GetVersion())
	}
	for _, srv := range view.Servers() {
		if len(view.DevicesInService(&srv)) > 0 {
			addServer("chunk server", fmt.Sprintf("%d at %s", srv.ID, srv.DataAddress), srv.DataAddress, srv.Version)
		}
	}
	reply.Programs = append(reply.Programs, s.Clients.list(view, s.Store.Runtime.Now())...)
	return reply, nil
}
