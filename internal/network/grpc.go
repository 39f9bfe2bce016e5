package network

import (
	"context"
	"net"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/peer"

	"strake/internal/identity"
)

const (
	// guestCalls bounds the calls on one anonymous connection. Each costs a goroutine.
	guestCalls = 4
	// rpcBuffer replaces gRPC's 32 KiB for each direction of each connection.
	rpcBuffer = 4 << 10
)

// ServerOptions make a gRPC server's peers known to Caller. They authorize nothing; servers
// use rpc.ServerOptions.
func (p Policy) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ConnectionTimeout(pendingTimeout), grpc.Creds(p.transport()),
		grpc.ReadBufferSize(rpcBuffer), grpc.WriteBufferSize(rpcBuffer)}
}

// DialOptions are the gRPC client's credentials and dialer. They ignore any proxy that the
// environment names.
func (p Policy) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithTransportCredentials(p.transport()), grpc.WithNoProxy(), grpc.WithContextDialer(p.RPCDialer(false))}
}

// RPCDialer returns a gRPC client's dialer; with control, that for DialControl's calls.
func (p Policy) RPCDialer(control bool) func(context.Context, string) (net.Conn, error) {
	dial := p.Dial
	if control {
		dial = p.DialControl
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return p.dialServer(ctx, addr, identity.Servers, dial)
	}
}

// AuthInfo is what gRPC knows about the other end of a connection.
type AuthInfo struct {
	Peer    identity.Peer
	Refusal error // why the peer is anonymous
	conn    net.Conn
}

// AuthType implements credentials.AuthInfo.
func (AuthInfo) AuthType() string { return "strake" }

// Caller returns the other end of a gRPC handler's call. It is anonymous if the server lacks
// ServerOptions.
func Caller(ctx context.Context) (info AuthInfo) {
	if p, ok := peer.FromContext(ctx); ok {
		info, _ = p.AuthInfo.(AuthInfo)
	}
	return info
}

// CountCall notes a call that is about to be served. It admits the connection, or closes it
// and reports false if an anonymous peer has used up its calls.
func (a AuthInfo) CountCall() bool {
	Admit(a.conn)
	if c := ConnOf(a.conn); c != nil && a.Refusal != nil && c.calls.Add(1) > guestCalls {
		c.Close()
		return false
	}
	return true
}

// transport tells gRPC the result of a handshake that the listener or dialer has run.
type transport struct {
	credentials.TransportCredentials
	policy Policy
}

func (p Policy) transport() transport { return transport{insecure.NewCredentials(), p} }

func (t transport) Clone() credentials.TransportCredentials { return t }

func (t transport) ServerHandshake(c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	peer, refusal := t.policy.Peer(c)
	return c, AuthInfo{peer, refusal, c}, nil
}

func (t transport) ClientHandshake(_ context.Context, _ string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t.policy.Insecure = true // the dialer returns plaintext only where the policy permits it
	return t.ServerHandshake(c)
}
