package server

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"strconv"
	"time"

	"google.golang.org/grpc/peer"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/peers"
	"strake/meta/session"
	"strake/meta/state"
	"strake/meta/tenancy"
	"strake/proto/pb"
	"strake/proto/peertree"
)

// maxPeerAddress is the length of the longest host name with a port.
const maxPeerAddress = 260

// peerService implements pb.PeersServer.
type peerService struct {
	pb.UnimplementedPeersServer
	s      *Server
	tokens *tokenIssuer
}

// GetTagLeaves implements pb.PeersServer.
func (p peerService) GetTagLeaves(ctx context.Context, r *pb.GetTagLeavesRequest) (*pb.GetTagLeavesReply, error) {
	tag, err := findTag(p.s.store.View(), r.GetSnapshot())
	if err != nil {
		return nil, err
	}
	return p.s.leader.Leaves.Get(ctx, tag.ID, r.GetWait()), nil
}

// ReportTagLeaves implements pb.PeersServer.
func (p peerService) ReportTagLeaves(_ context.Context, r *pb.ReportTagLeavesRequest) (*pb.ReportTagLeavesReply, error) {
	return &pb.ReportTagLeavesReply{}, p.s.leader.Leaves.Report(r)
}

// Announce implements pb.PeersServer.
func (p peerService) Announce(ctx context.Context, r *pb.AnnounceRequest) (*pb.AnnounceReply, error) {
	view := p.s.store.View()
	tag, err := findTag(view, r.GetSnapshot())
	if err != nil {
		return nil, err
	}
	address, err := peerAddress(ctx, r.GetAddress())
	if err != nil {
		return nil, err
	}
	volume, _ := view.Volume(tag.Volume)
	a := peers.Announcement{Group: peers.Group{Tag: tag.ID, Tenant: cmp.Or(tenancy.Of(ctx), volume.Tenant)},
		Session: layout.SessionID(r.GetSession()), Address: address, Ticket: peertree.Ticket(r.GetTicket()), Complete: r.GetComplete()}
	if r.GetLeave() {
		p.s.leader.Peers.Leave(a)
		return &pb.AnnounceReply{}, nil
	}
	if _, alive := view.Session(a.Session); !alive {
		return nil, session.ErrEnded(a.Session)
	}
	standing, err := p.s.leader.Peers.Announce(a, p.s.store.Runtime.Now())
	if err != nil {
		return nil, err
	}
	reply := pb.NewAnnounceReply(standing.List)
	reply.KeepList, reply.RenewMs, reply.NowUnixMs = standing.KeepList, uint32(standing.Renew.Milliseconds()), time.Now().UnixMilli()
	if r.GetWantsProof() {
		reply.Proof, err = p.tokens.proof(ctx, view, &tag)
	}
	return reply, err
}

func findTag(view *state.View, id uint64) (state.Frozen, error) {
	tag, exists := view.SnapshotByID(layout.SnapshotID(id))
	if !exists || tag.Removed || tag.Kind != state.TagSnapshot {
		return state.Frozen{}, tenancy.ErrNoTag(id)
	}
	return tag, nil
}

// peerAddress checks the address that an agent announces, and fills in its host if that is unspecified.
func peerAddress(ctx context.Context, address string) (string, error) {
	host, port, _ := net.SplitHostPort(address) // an error leaves no port
	if number, err := strconv.ParseUint(port, 10, 16); err != nil || number == 0 || len(address) > maxPeerAddress {
		return "", errs.New(errs.InvalidArgument, "", "the peer address %.80q is not HOST:PORT", address)
	}
	if ip, _ := netip.ParseAddr(host); host != "" && !ip.IsUnspecified() {
		return address, nil
	}
	if caller, ok := peer.FromContext(ctx); ok {
		if host, _, err := net.SplitHostPort(caller.Addr.String()); err == nil {
			return net.JoinHostPort(host, port), nil
		}
	}
	return "", errs.New(errs.InvalidArgument, "", "the peer address %s has no host, and neither has the caller's connection", address)
}
