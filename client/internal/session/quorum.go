package session

import (
	"context"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// quorumTimeout bounds CheckQuorum.
const quorumTimeout = 500 * time.Millisecond

// CheckQuorum returns Unavailable if some metadata servers answer and none knows a leader.
func CheckQuorum(ctx context.Context, addressList string, policy network.Policy) error {
	meta, err := rpc.NewMeta(addressList, policy)
	if err != nil {
		return nil
	}
	defer meta.Close()
	ctx, cancel := context.WithTimeout(ctx, quorumTimeout)
	defer cancel()
	addresses, _ := meta.Addresses(ctx) // without any, nothing answers
	replies := make([]*pb.PeekReply, len(addresses))
	var group errgroup.Group
	for i, address := range addresses {
		group.Go(func() error {
			conn, err := meta.Pool().Get(address)
			if err == nil {
				replies[i], err = pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{})
			}
			return err
		})
	}
	_ = group.Wait() // a server that does not answer has no reply
	var running []string
	for i, reply := range replies {
		if reply != nil {
			running = append(running, addresses[i])
		}
	}
	if len(running) == 0 || slices.ContainsFunc(replies, func(r *pb.PeekReply) bool { return r.GetLeader() != "" }) {
		return nil
	}
	return errs.New(errs.Unavailable, "", "no quorum: the metadata servers that answer (%s) have no leader", strings.Join(running, ", ")).
		WithHint("%s", quorumHint(replies))
}

// quorumHint advises recovery only if a server has been part of a cell. A reply may be nil.
func quorumHint(replies []*pb.PeekReply) string {
	if slices.ContainsFunc(replies, func(r *pb.PeekReply) bool { return r.GetFormed() || r.GetWiped() }) {
		return "a majority of the cell's metadata servers must run and reach each other: start them; if they are permanently lost: strake meta recover --help"
	}
	const unformed = "none of them is part of a cell yet: "
	for _, r := range replies {
		if len(r.GetPeers()) > 0 && !slices.Contains(r.GetPeers(), r.GetId()) {
			return unformed + r.GetId() + " is not among its own peers (" + strings.Join(r.GetPeers(), ",") +
				"); for a new cell, correct its setting listen, advertise or peers"
		}
	}
	return unformed + "a new cell forms once all its metadata servers run with the same peers, and reach each other"
}
