package server

import (
	"context"
	"net"
	"time"

	"google.golang.org/grpc/metadata"

	"strake/chunkd/server/access"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/frame"
	"strake/proto/tlsconn"
	"strake/proto/token"
)

// SetTime records the metadata leader's current time, which decides when block tokens expire.
func (s *Server) SetTime(leader time.Time) { s.tokens.SetTime(leader) }

// accessOf returns the access control state for a new connection.
func (s *Server) accessOf(nc net.Conn) access.Conn {
	peer, _ := s.policy.Peer(nc) // on an error the peer is anonymous, and no token is valid for it
	find := func(ref frame.ShardRef) (access.Store, error) {
		d, err := s.devices.find(ref)
		if err != nil {
			return nil, err
		}
		return d.Store, nil
	}
	return access.Conn{Peer: access.PeerOf(s.policy, peer.Identity), Verifier: &s.tokens, Find: find}
}

// socketOf returns the socket that carries a connection's frames, through TLS if they are encrypted.
func (s *Server) socketOf(nc net.Conn) *rawSocket {
	raw := newRawSocket(network.Raw(nc), &s.Counters.Calls, s.yield)
	if !network.Encrypted(nc) || network.Cleartext(nc) {
		return raw
	}
	write := func(p []byte) (int, error) { return len(p), raw.Write(p) } // an error ends the connection
	return newRawSocket(tlsconn.New(nc, raw.Read, write), &s.Counters.Calls, s.yield)
}

// writeGrant verifies the token of a control call that changes shards in an epoch. The grant
// is nil if the caller needs no token.
func (s *Server) writeGrant(ctx context.Context, epoch layout.Epoch) (*access.Grant, error) {
	peer := access.PeerOf(s.policy, identity.FromContext(ctx))
	if !peer.NeedsTokens() {
		return nil, nil
	}
	var presented []byte
	if list := metadata.ValueFromIncomingContext(ctx, token.MetadataKey); len(list) > 0 {
		presented = []byte(list[0])
	}
	g, err := s.tokens.Verify(peer, presented)
	if err != nil {
		return nil, err
	}
	return g, g.CheckWrite(epoch)
}
