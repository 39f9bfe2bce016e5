package peers

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/node/agent/cached"
	"strake/proto/agent/peerpb"
)

const (
	// DefaultRate and MinRate are in bytes a second; see Config.Rate.
	DefaultRate = 4 << 30
	MinRate     = 1 << 20

	// maxConnections bounds the callers at one time. Each has a connection for each leaf.
	maxConnections = 256
	// maxRequestBytes holds the ranges of a leaf in which every other block is a hole.
	maxRequestBytes = 1 << 20
	// ioBuffer replaces the small buffers of the control plane's connections.
	ioBuffer = 128 << 10
	// closeTimeout bounds the wait for transfers whose cache disk hangs.
	closeTimeout = 30 * time.Second
)

// Config configures a Node. All but Rate are required.
type Config struct {
	// Listen is HOST:PORT. If the host is empty or unspecified, the other agents use the address from which this
	// one reaches the metadata leader.
	Listen string
	// Rate limits what the node sends to all peers together, in bytes a second. Default: DefaultRate.
	Rate        int64
	Credentials *identity.Credentials
	Network     network.Network // nil means TCP
	Log         *slog.Logger
}

// Node is an agent's part in the exchange of tags. It is safe for concurrent use.
type Node struct {
	policy  network.Policy
	log     *slog.Logger
	address string
	server  *grpc.Server
	limit   rateLimit
	marks   marks
	running sync.WaitGroup

	peerBytes, cellBytes, servedBytes, rejectedLeaves, failedTransfers atomic.Int64

	mu     sync.Mutex
	offers map[layout.SnapshotID][]*offer // guarded by mu: at most one for each tenant
	closed bool                           // guarded by mu
}

// Stats are a node's counters since its start.
type Stats struct {
	// PeerBytes and CellBytes count the verified data by its source. A prefetch that cannot use peers is in neither.
	PeerBytes, CellBytes int64
	ServedBytes          int64
	// RejectedLeaves counts the leaves that did not match their hash, and FailedTransfers the times that a peer was left
	// for any other reason.
	RejectedLeaves, FailedTransfers int64
}

// Tag is a tag as one tenant reads it.
type Tag struct {
	Cell *client.Cell
	// Volume is the caller's handle, which has been reserved. The node uses it only during the call.
	Volume *cached.Volume
	Class  string // of the reads from the cell; empty for the volume's
	// Open returns another handle, which the node closes.
	Open func(context.Context) (*cached.Volume, error)
	// Pinned reports whether the cache still pins the tag.
	Pinned func() bool
}

// IsTag reports whether an open snapshot is a tag. Other snapshots have no digest.
func IsTag(cell *client.Cell, v *cached.Volume) bool { return cell.Internal().TagID(v.Volume) != 0 }

// Start listens for peers until Close. Errors: InvalidArgument without credentials, and those of network.Policy.Listen.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	if cfg.Credentials == nil {
		return nil, errs.New(errs.InvalidArgument, "listen for peers on "+cfg.Listen, "agents serve each other only over mutual TLS, and this one has no credentials").
			WithHint("give the agent a node's credentials with `strake server join`, or leave out --peer-listen")
	}
	n := &Node{policy: network.Policy{Network: cfg.Network, Credentials: cfg.Credentials}, log: cfg.Log,
		limit: rateLimit{rate: float64(cmp.Or(cfg.Rate, DefaultRate)), began: time.Now()}, offers: map[layout.SnapshotID][]*offer{}}
	listener, err := n.policy.ListenFor(ctx, cfg.Listen, network.Port{Protocol: network.Private, MaxConns: maxConnections})
	if err != nil {
		return nil, err
	}
	n.address = listener.Addr().String()
	n.server = grpc.NewServer(append(n.policy.ServerOptions(), serverOptions()...)...)
	peerpb.RegisterTransferServer(n.server, service{node: n})
	n.running.Go(func() { _ = n.server.Serve(markingListener{listener}) }) // it ends only with Close
	return n, nil
}

// Address returns the address that the node listens on.
func (n *Node) Address() string { return n.address }

// Stats returns the node's counters.
func (n *Node) Stats() Stats {
	return Stats{PeerBytes: n.peerBytes.Load(), CellBytes: n.cellBytes.Load(), ServedBytes: n.servedBytes.Load(),
		RejectedLeaves: n.rejectedLeaves.Load(), FailedTransfers: n.failedTransfers.Load()}
}

// Close ends all prefetches and memberships, and stops serving.
func (n *Node) Close() error {
	n.mu.Lock()
	n.closed = true
	for _, offers := range n.offers {
		for _, o := range offers {
			o.stop()
		}
	}
	n.mu.Unlock()
	n.server.Stop()
	done := make(chan struct{})
	go func() {
		n.running.Wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-time.After(closeTimeout):
		return errs.New(errs.Deadline, "stop the prefetches from peers", "the cache's disk does not respond")
	}
}
