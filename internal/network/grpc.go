package network

import (
	"context"
	"net"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"strake/internal/identity"
)

const (
	// anonymousBytes is what an anonymous peer may send after the handshake. gRPC needs many times
	// as much memory for small frames.
	anonymousBytes = 2560
	// maxHeaders replaces gRPC's 16 MiB, which a few compressed bytes could fill.
	maxHeaders = 24 << 10
	// rpcBuffer replaces gRPC's 32 KiB for each direction of each connection.
	rpcBuffer = 4 << 10
	// rpcWindow is how much a peer may send without an acknowledgement, which fills 8 Gbit/s at a round
	// trip of 4 ms. Without a fixed window, gRPC estimates one by answering almost every small message with
	// a ping.
	rpcWindow = 4 << 20
)

// ServerOptions make a gRPC server's peers known to Caller. They authorize nothing; servers
// use rpc.ServerOptions.
func (p Policy) ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.ConnectionTimeout(pendingTimeout), grpc.Creds(p.transport()),
		grpc.MaxHeaderListSize(maxHeaders), grpc.ReadBufferSize(rpcBuffer), grpc.WriteBufferSize(rpcBuffer),
		grpc.StaticStreamWindowSize(rpcWindow), grpc.StaticConnWindowSize(rpcWindow)}
}

// DialOptions are the gRPC client's credentials, dialer and backoff. They ignore any proxy that the
// environment names.
func (p Policy) DialOptions() []grpc.DialOption {
	return []grpc.DialOption{grpc.WithTransportCredentials(p.transport()), grpc.WithNoProxy(), grpc.WithContextDialer(p.RPCDialer(false)),
		ReconnectOption(), grpc.WithStaticStreamWindowSize(rpcWindow), grpc.WithStaticConnWindowSize(rpcWindow)}
}

// RPCDialer returns a gRPC client's dialer; if control is set, the dialer uses DialControl.
func (p Policy) RPCDialer(control bool) func(context.Context, string) (net.Conn, error) {
	p = p.ConnectWithin(RPCConnectWait)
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
	// outdated is shared by all calls on the connection.
	outdated *atomic.Bool
}

// MarkOutdated records, for as long as the connection lasts, that the peer runs a release that is refused.
// It reports whether that is news.
func (a AuthInfo) MarkOutdated() bool { return a.outdated != nil && !a.outdated.Swap(true) }

// Outdated reports whether MarkOutdated was called for the connection.
func (a AuthInfo) Outdated() bool { return a.outdated != nil && a.outdated.Load() }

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

// issuerKey is the metadata in which a caller names the CA of its current certificate. Its
// connection may have begun with an older one.
const issuerKey = "strake-issuer-bin"

// WithIssuer returns a context whose calls tell ClaimedIssuer about the policy's certificate.
func (p Policy) WithIssuer(ctx context.Context) context.Context {
	if p.Credentials == nil {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, issuerKey, string(p.Credentials.Leaf().AuthorityKeyId))
}

// ClaimedIssuer returns the authority key ID that a caller names.
func ClaimedIssuer(ctx context.Context) string {
	if list := metadata.ValueFromIncomingContext(ctx, issuerKey); len(list) > 0 {
		return list[0]
	}
	return ""
}

// Begin admits the connection of a call that is about to be served. It reports false if the
// peer is anonymous and its previous call has not ended. gRPC begins one call at a time.
func (a AuthInfo) Begin(call context.Context) bool {
	Admit(a.conn)
	c := ConnOf(a.conn)
	if c == nil || a.Refusal == nil {
		return true
	}
	if c.anonymousCall != nil {
		select {
		case <-c.anonymousCall:
		default:
			return false
		}
	}
	c.anonymousCall = call.Done()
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
	if conn := ConnOf(c); conn != nil && refusal != nil {
		conn.socket.budget.Store(min(conn.socket.budget.Load(), anonymousBytes))
	}
	return c, AuthInfo{peer, refusal, c, new(atomic.Bool)}, nil
}

func (t transport) ClientHandshake(_ context.Context, _ string, c net.Conn) (net.Conn, credentials.AuthInfo, error) {
	t.policy.Insecure = true // the dialer returns plaintext only where the policy permits it
	return t.ServerHandshake(c)
}
