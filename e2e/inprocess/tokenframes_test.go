package inprocess

import (
	"bytes"
	"context"
	"io"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/metadata"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/token"
	"strake/proto/transport"
)

// rawShard is a parity shard, which holds every stripe of its segment, as a client that does
// without the library sees it.
type rawShard struct {
	t       *testing.T
	cell    *Cell
	as      network.Policy
	cellID  layout.CellID
	segment *pb.Segment
	ref     frame.ShardRef
	at      *pb.Placement
	server  *pb.ServerAddress
}

// sure returns the result of a call that cannot fail in a working cell.
func sure[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// metaAs returns a connection to the metadata service.
func metaAs(t *testing.T, c *Cell, as network.Policy) *rpc.Meta {
	conn := sure(rpc.NewMeta(c.Address, as))
	t.Cleanup(conn.Close)
	return conn
}

// firstShard finds the first data segment of a tenant's volume v.
func firstShard(t *testing.T, c *Cell, tenant string, as network.Policy) *rawShard {
	meta := pb.NewMetaClient(metaAs(t, c, c.Policy).Leader())
	view := sure(meta.OpenVolume(t.Context(), &pb.OpenVolumeRequest{Tenant: tenant, Name: "v"}))
	s := &rawShard{t: t, cell: c, as: as, cellID: layout.CellID(sure(meta.Peek(t.Context(), &pb.PeekRequest{})).Cell)}
	s.segment = view.Segments[slices.IndexFunc(view.Segments, func(s *pb.Segment) bool { return !s.Map })]
	last := len(s.segment.Placements) - 1
	s.at = s.segment.Placements[last]
	s.ref = frame.ShardRef{ShardKey: layout.ShardKey{Segment: layout.SegmentID(s.segment.Id), Shard: layout.ShardIndex(last)}, Generation: layout.Generation(s.at.Generation)}
	s.server = view.Servers[slices.IndexFunc(view.Servers, func(a *pb.ServerAddress) bool { return a.Server == s.at.Server })]
	return s
}

// sign returns a token that allows everything on the shard's volume, but for a change.
func (s *rawShard) sign(change func(*token.Claims)) []byte {
	c := token.Claims{Cell: s.cellID, Holder: token.Holder(s.as.Credentials.Identity()), Volume: layout.VolumeID(s.segment.Volume),
		WriteEpoch: layout.Epoch(s.segment.Epoch), Expires: time.Now().Add(token.Lifetime)}
	change(&c)
	return sure(token.Sign(c, s.cell.Metas[0].Policy.Credentials.Certificate()))
}

func unchanged(*token.Claims) {}

// rawConn is a data connection and the handle that its requests carry.
type rawConn struct {
	*rawShard
	transport.Conn
	handle layout.TokenHandle
	class  layout.Class
}

func (s *rawShard) dial() *rawConn {
	conn := sure(transport.NewTCP(s.as, transport.Settings{}).Dial(s.t.Context(), s.server.DataAddress, frame.HelloBody{Cell: s.cellID}))
	s.t.Cleanup(func() { conn.Close() })
	return &rawConn{s, conn, conn.Peer().Handle, layout.ClassTraining}
}

func (c *rawConn) present(signed []byte) error {
	hello, presenter := &frame.HelloBody{Cell: c.cellID, Token: signed}, c.Conn.(transport.Presenter)
	err := presenter.Present(c.t.Context(), hello)
	c.handle = presenter.Handle(hello)
	return err
}

// with dials and presents a token that must be accepted.
func (s *rawShard) with(signed []byte) *rawConn {
	s.t.Helper()
	c := s.dial()
	if err := c.present(signed); err != nil {
		s.t.Fatal(err)
	}
	return c
}

func (c *rawConn) do(r frame.Request, meta, into []byte) *transport.Call {
	done := make(chan struct{})
	r.Token, r.Class = c.handle, c.class
	call := &transport.Call{Request: r, Meta: meta, Into: [][]byte{into}, Done: func(*transport.Call) { close(done) }}
	if err := c.Submit(call); err != nil {
		return &transport.Call{Err: err}
	}
	<-done
	return call
}

func (c *rawConn) read(r frame.Request, offset layout.ShardOffset, into []byte) error {
	r.Kind = frame.Read
	body := frame.ReadBody{Shard: c.ref, Ranges: []frame.ReadRange{{Offset: offset, Length: uint32(len(into))}}}
	return c.do(r, body.AppendTo(nil), into).Err
}

func (c *rawConn) readFirst() error { return c.read(frame.Request{}, 0, make([]byte, block)) }

// bodies returns a well-formed body of each request that names a shard.
func (s *rawShard) bodies() map[frame.Kind][]byte {
	return map[frame.Kind][]byte{
		frame.Append: (&frame.AppendBody{Shard: s.ref}).AppendTo(nil),
		frame.Read:   (&frame.ReadBody{Shard: s.ref, Ranges: []frame.ReadRange{{Length: block}}}).AppendTo(nil),
		frame.Sync:   (&frame.SyncBody{Device: layout.DeviceID(s.at.Device), Shards: []frame.ShardRef{s.ref}}).AppendTo(nil),
		frame.List:   (&frame.ListBody{Shard: s.ref, Most: block}).AppendTo(nil),
	}
}

func (c *rawConn) send(kind frame.Kind, epoch uint64) error {
	return c.do(frame.Request{Kind: kind, Epoch: layout.Epoch(epoch)}, c.bodies()[kind], make([]byte, block)).Err
}

// fence returns the error of a Fence, or else that of its shard.
func (s *rawShard) fence(signed []byte, epoch uint64) error {
	ctx := metadata.AppendToOutgoingContext(s.t.Context(), token.MetadataKey, string(signed))
	ref := &pb.ShardRef{Segment: s.segment.Id, Shard: uint32(s.ref.Shard), Generation: s.at.Generation, Device: s.at.Device}
	stream := sure(s.control(s.as).Fence(ctx, &pb.FenceRequest{Epoch: epoch, Shards: []*pb.ShardRef{ref}}))
	for {
		switch reply, err := stream.Recv(); {
		case err == io.EOF:
			return nil
		case err != nil:
			return pb.FromStatus(err)
		case reply.Kind != 0:
			return errs.New(errs.Kind(reply.Kind), "", "%s", reply.Message)
		}
	}
}

func (s *rawShard) control(as network.Policy) pb.ChunkClient {
	return pb.NewChunkClient(sure(metaAs(s.t, s.cell, as).Pool().Get(s.server.ControlAddress)))
}

// twoTenants starts a cell in which tenant a writes a volume, and returns that volume's shard
// as tenant b reaches it. Afterwards a's writer must be unharmed.
func twoTenants(t *testing.T) (*Cell, *client.Volume, *rawShard) {
	c := start(t, Options{TLS: true, Chunkds: 3, Timing: patient})
	_, _, v := tenantVolume(t, c, "a")
	write(t, v, pattern(1, block), 0)
	flush(t, v)
	t.Cleanup(func() {
		ctx, got := context.Background(), make([]byte, block)
		if _, err := v.WriteDurable(ctx, pattern(9, block), 32*mib); err != nil {
			t.Errorf("the other tenant's write: %v", err)
		}
		if _, err := v.ReadAtContext(ctx, got, 0); err != nil || !bytes.Equal(got, pattern(1, block)) {
			t.Errorf("the other tenant's data has changed, or: %v", err)
		}
	})
	return c, v, firstShard(t, c, "a", c.PolicyOf(identity.Client, "user-b", "b"))
}

func TestATokenAllowsOnlyWhatItNames(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, s := twoTenants(t)
		epoch := s.segment.Epoch
		otherVolume := s.sign(func(c *token.Claims) { c.Volume++ })
		readOnly := s.sign(func(c *token.Claims) { c.WriteEpoch = 0 })
		otherClass := s.sign(func(c *token.Claims) { c.Classes = []layout.Class{layout.ClassCheckpoint} })
		for kind := range s.bodies() {
			fails(t, kind.String()+" without a token", s.dial().send(kind, epoch), errs.Unauthenticated)
			fails(t, kind.String()+" of another volume", s.with(otherVolume).send(kind, epoch), errs.PermissionDenied)
			fails(t, kind.String()+" in another class", s.with(otherClass).send(kind, epoch), errs.PermissionDenied)
		}
		for _, kind := range []frame.Kind{frame.Append, frame.Sync} {
			fails(t, kind.String()+" without the right", s.with(readOnly).send(kind, epoch), errs.PermissionDenied)
			fails(t, kind.String()+" in a later epoch", s.with(s.sign(unchanged)).send(kind, epoch+1), errs.PermissionDenied)
		}
		fails(t, "fence without a token", s.fence(nil, epoch+1), errs.Unauthenticated)
		fails(t, "fence without the right", s.fence(readOnly, epoch+1), errs.PermissionDenied)
		fails(t, "fence in a later epoch", s.fence(s.sign(unchanged), epoch+1), errs.PermissionDenied)
		fails(t, "fence of another volume", s.fence(s.sign(func(c *token.Claims) { c.Volume++; c.WriteEpoch++ }), epoch+1), errs.PermissionDenied)
		fails(t, "a read with a read-only token", s.with(readOnly).readFirst(), nil)
	})
}

func TestATokenCountsOnlyForItsHolderConnectionAndLifetime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, s := twoTenants(t)
		for what, change := range map[string]func(*token.Claims){
			"of another holder": func(c *token.Claims) { c.Holder = "spiffe://test/client/user-a/a" },
			"of another cell":   func(c *token.Claims) { c.Cell++ },
			"that has expired":  func(c *token.Claims) { c.Expires = time.Now().Add(-time.Second) },
		} {
			fails(t, "a token "+what, s.dial().present(s.sign(change)), errs.Unauthenticated)
			fails(t, "a fence with a token "+what, s.fence(s.sign(change), s.segment.Epoch), errs.Unauthenticated)
		}
		first, second := s.with(s.sign(func(c *token.Claims) { c.Expires = time.Now().Add(10 * time.Second) })), s.dial()
		second.handle = first.handle
		fails(t, "a handle on another connection", second.readFirst(), errs.Unauthenticated)
		fails(t, "the handle on its own connection", first.readFirst(), nil)
		time.Sleep(11 * time.Second)
		fails(t, "the handle after its token has expired", first.readFirst(), errs.Unauthenticated)
	})
}

// A class may be newer than the server's last heartbeat, or removed after the token was issued.
func TestATokensClassNeedNotBeKnownToTheServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, _, s := twoTenants(t)
		time.Sleep(time.Second) // until the first heartbeat has brought the classes
		conn := s.with(s.sign(func(c *token.Claims) { c.Classes = []layout.Class{77} }))
		conn.class = 77
		fails(t, "read", conn.readFirst(), nil)
	})
}

func TestIOIsAccountedToTheTokensTenant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _, s := twoTenants(t)
		conn := s.with(s.sign(func(c *token.Claims) { c.Tenant = layout.TenantOf("b") }))
		for _, claimed := range []layout.TenantID{0, layout.TenantOf("a"), layout.UrgentTenantID} {
			fails(t, "read", conn.read(frame.Request{Tenant: claimed, Flags: frame.Headers}, 0, make([]byte, block)), nil)
		}
		var reads uint64
		for _, flow := range sure(s.control(c.Policy).ChunkStatus(t.Context(), &pb.ChunkStatusRequest{})).Classes {
			if flow.Tenant == uint64(layout.TenantOf("b")) {
				reads += flow.Reads
			}
		}
		if reads != 3 {
			t.Errorf("%d of 3 reads are accounted to the token's tenant", reads)
		}
	})
}

func TestFreedSpaceShowsNothingToTheNextTenant(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 3})
		a, cell, v := tenantVolume(t, c, "a")
		write(t, v, pattern(1, 2*mib), 0)
		flush(t, v)
		old := firstShard(t, c, "a", a)
		oldToken := old.sign(unchanged)
		closed(t, v)
		fails(t, "remove", cell.RemoveVolume(t.Context(), "a/v", true), nil)
		c.Eventually("the shard is deleted", func() error {
			if err := old.with(oldToken).readFirst(); errs.KindOf(err) != errs.NotHere {
				return errs.New(errs.Busy, "read", "%v", err)
			}
			return nil
		})

		b, _, v := tenantVolume(t, c, "b")
		write(t, v, make([]byte, block), 0)
		flush(t, v)
		holds(t, v, make([]byte, 2*mib), 0)
		s, all := firstShard(t, c, "b", b), pattern(2, mib)
		if err := s.with(s.sign(unchanged)).read(frame.Request{}, 0, all); err != nil || !bytes.Equal(all, make([]byte, mib)) {
			t.Errorf("the unwritten part of a new shard is not all zeros, or: %v", err)
		}
		s.as = a
		fails(t, "the removed volume's token", s.with(oldToken).readFirst(), errs.PermissionDenied)
	})
}
