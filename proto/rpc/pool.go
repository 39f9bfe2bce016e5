package rpc

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/proto/pb"
)

// maxMessage bounds one gRPC message, in bytes.
const maxMessage = 64 << 20

// Pool is a set of gRPC connections by address. Safe for concurrent use.
type Pool struct {
	// Patient, if it is set before the first call, lets calls wait for as long as an attempt to connect lasts. It is
	// for a pool that is closed after one call, which would end the attempt.
	Patient bool

	policy network.Policy
	cell   atomic.Uint64

	mu     sync.Mutex
	conns  map[target]*grpc.ClientConn // guarded by mu
	closed bool                        // guarded by mu

	refusals sync.Mutex       // not mu, which Close holds while it waits for dialers
	refused  map[target]error // guarded by refusals: why the last dial refused a server's certificate
}

// target identifies a peer, and how soon its connection times out.
type target struct {
	addr    string
	retried bool // its calls are short and are retried elsewhere
}

// NewPool returns an empty pool.
func NewPool(policy network.Policy) *Pool {
	return &Pool{policy: policy, conns: map[target]*grpc.ClientConn{}, refused: map[target]error{}}
}

// Policy returns the policy that the pool dials with.
func (p *Pool) Policy() network.Policy { return p.policy }

// Bind restricts all later calls to servers of one cell. A cell of 0 allows any.
func (p *Pool) Bind(cell uint64) { p.cell.Store(cell) }

// Get returns the connection to an address. It connects in the background, on first use. The connection survives
// several lost packets in a row, because calls to chunk servers may wait for minutes without traffic, and their
// work is canceled if the call ends. Errors: InvalidArgument, Closed.
func (p *Pool) Get(addr string) (*grpc.ClientConn, error) { return p.get(target{addr: addr}) }

func (p *Pool) get(to target) (*grpc.ClientConn, error) {
	addr := to.addr
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errs.New(errs.Closed, "connect to "+addr, "the pool is closed")
	}
	if c, ok := p.conns[to]; ok {
		return c, nil
	}
	options := append(append(p.policy.DialOptions(), pb.CallOptions(p.cell.Load)...),
		grpc.WithChainUnaryInterceptor(ReceiveNotices),
		grpc.WithContextDialer(p.dialer(to)), // resolves the name again, and times out on an unresponsive peer
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxMessage), grpc.MaxCallSendMsgSize(maxMessage)))
	if !p.Patient {
		options = append(options, (&gate{addr: addr}).options()...)
	}
	if p.policy.DialsTLS() {
		options = append(options, grpc.WithPerRPCCredentials(serverCheck{}))
	}
	c, err := grpc.NewClient("passthrough:///"+addr, options...)
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "connect to %s", addr)
	}
	p.conns[to] = c
	return c, nil
}

// dialer keeps the typed error of a refused certificate, which gRPC reduces to text.
func (p *Pool) dialer(to target) func(context.Context, string) (net.Conn, error) {
	dial := p.policy.RPCDialer(to.retried)
	return func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := dial(ctx, addr)
		p.refusals.Lock()
		defer p.refusals.Unlock()
		delete(p.refused, to)
		if errs.KindOf(err) == errs.Unauthenticated {
			p.refused[to] = err
		}
		return c, err
	}
}

// explain replaces Unavailable if the cause is a refused certificate.
func (p *Pool) explain(to target, err error) error {
	if errs.KindOf(err) != errs.Unavailable {
		return err
	}
	p.refusals.Lock()
	defer p.refusals.Unlock()
	return cmp.Or(p.refused[to], err)
}

// Close closes every connection.
func (p *Pool) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}
