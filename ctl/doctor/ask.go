package doctor

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// askTimeout bounds a request to one server, and leaderTimeout a request to the leader.
	askTimeout    = 3 * time.Second
	leaderTimeout = 5 * time.Second
	// maxDials is the number of chunk servers that are dialed at once, for at most dialBudget in all.
	maxDials   = 128
	dialBudget = 15 * time.Second
)

// Cell is what a cell's servers answered.
type Cell struct {
	Address string
	Chosen  bool  // it is configured, and not just the default
	Skipped error // why it was not asked

	Members     []Member
	Leader      error    // why the leader did not report the status
	Trouble     []string // the problems in the status
	Unprotected bool     // no class has an enforced latency objective
	Classes     []Class  // empty if they could not be listed

	Servers    []Server // chunk servers that are up
	ServersErr error

	id layout.CellID
}

// Class is a QoS class.
type Class struct {
	Name string
	DSCP uint8 // 0 means unmarked
}

// Member is a metadata server.
type Member struct {
	Address string
	Err     error
	Version string
	// Its clock is ahead of ours by Offset, give or take Margin. A Margin of 0 means unknown.
	Offset, Margin time.Duration
}

// Server is a chunk server.
type Server struct {
	Address, Version string
	Dialed           bool
	Err              error          // the error from connecting to its data or control port
	RDMA             bool           // a connection from this machine has used RDMA
	NoRDMA           *rdma.Fallback // why RDMA was not used, if it was tested
}

// Answers reports whether a metadata server answered.
func (c Cell) Answers() bool {
	return slices.ContainsFunc(c.Members, func(m Member) bool { return m.Err == nil })
}

// AskCell asks the metadata servers for their versions and clocks, and connects to each chunk
// server. It uses no client, because that would open a session and renew certificates.
func AskCell(ctx context.Context, address string, policy network.Policy) Cell {
	c := Cell{Address: address}
	meta, err := rpc.NewMeta(address, policy)
	if err != nil {
		c.Members = []Member{{Address: address, Err: err}}
		return c
	}
	defer meta.Close()
	lookup, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	addresses, err := meta.Addresses(lookup)
	if err != nil {
		c.Members = []Member{{Address: address, Err: err}}
		return c
	}
	c.askMembers(ctx, meta, addresses)
	if c.Answers() {
		c.askLeader(ctx, meta)
		c.dialServers(ctx, meta, policy)
		c.probeRDMA(ctx, policy)
		c.askClasses(ctx, meta)
	}
	return c
}

// askMembers queries the metadata servers that are not in c.Members yet, and adds them.
func (c *Cell) askMembers(ctx context.Context, meta *rpc.Meta, addresses []string) {
	known := len(c.Members)
	for _, address := range addresses {
		if !slices.ContainsFunc(c.Members, func(m Member) bool { return m.Address == address }) {
			c.Members = append(c.Members, Member{Address: address})
		}
	}
	var group errgroup.Group
	for i := known; i < len(c.Members); i++ {
		group.Go(func() error {
			c.Members[i].Err = c.Members[i].ask(ctx, meta)
			return nil
		})
	}
	_ = group.Wait()
}

func (m *Member) ask(ctx context.Context, meta *rpc.Meta) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	conn, err := meta.Pool().Get(m.Address)
	if err != nil {
		return err
	}
	for range 2 { // the first round trip includes the handshake
		sent := time.Now()
		reply, err := pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{})
		if err != nil {
			return pb.FromStatus(err)
		}
		half := time.Since(sent) / 2
		m.Version = reply.Version
		if reply.NowUnixMs != 0 {
			m.Offset, m.Margin = time.UnixMilli(reply.NowUnixMs).Sub(sent.Add(half)), half+time.Millisecond
		}
	}
	return nil
}

func (c *Cell) askLeader(ctx context.Context, meta *rpc.Meta) {
	limited, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	status, err := pb.NewMetaClient(meta.Leader()).Status(limited, &pb.StatusRequest{})
	c.Leader, c.Trouble, c.id = err, status.GetProblems(), layout.CellID(status.GetCell())
	var addresses []string
	for _, m := range status.GetMembers() {
		addresses = append(addresses, m.Address)
	}
	c.askMembers(ctx, meta, addresses)
}

func (c *Cell) dialServers(ctx context.Context, meta *rpc.Meta, policy network.Policy) {
	c.ServersErr = c.Leader
	if c.Leader != nil {
		return
	}
	if own := policy.Credentials; own != nil && (own.Identity().Is(identity.Meta|identity.Monitor) || !own.Identity().ActsForAll()) {
		c.ServersErr = errors.New("these credentials may not list them") // a refusal would go into the audit log
		return
	}
	ctx, cancel := context.WithTimeout(ctx, dialBudget)
	defer cancel()
	reply, err := pb.NewMetaClient(meta.Leader()).ListServers(ctx, &pb.ListServersRequest{})
	up := slices.DeleteFunc(reply.GetServers(), func(s *pb.Server) bool { return s.State != "up" })
	c.Servers, c.ServersErr = make([]Server, len(up)), err
	var group errgroup.Group
	group.SetLimit(maxDials)
	for i, s := range up {
		group.Go(func() error {
			err := dial(ctx, policy, s.DataAddress, s.ControlAddress)
			c.Servers[i] = Server{Address: s.DataAddress, Version: s.Version, Dialed: err == nil || ctx.Err() == nil, Err: err}
			return nil
		})
	}
	_ = group.Wait()
}

func (c *Cell) askClasses(ctx context.Context, meta *rpc.Meta) {
	if c.ServersErr != nil { // there is no leader, or the credentials could not change a class
		return
	}
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	reply, err := pb.NewMetaClient(meta.Leader()).ListClasses(ctx, &pb.ListClassesRequest{})
	c.Unprotected = err == nil && !slices.ContainsFunc(reply.GetClasses(), (*pb.QosClass).GetEnforce)
	for _, class := range reply.GetClasses() {
		c.Classes = append(c.Classes, Class{Name: class.Name, DSCP: uint8(class.Dscp)})
	}
}

func dial(ctx context.Context, policy network.Policy, addresses ...string) error {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, address := range addresses {
		conn, err := policy.Dial(ctx, address)
		if err != nil {
			return err
		}
		_ = conn.Close()
	}
	return nil
}
