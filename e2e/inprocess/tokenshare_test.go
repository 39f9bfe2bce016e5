package inprocess

import (
	"slices"
	"testing"
	"time"

	"strake/client"
	"strake/client/admin"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/token"
)

// issued returns the tokens that the metadata service gives for the shard's volume.
func (s *rawShard) issued(session uint64) [][]byte {
	service := pb.NewTokensClient(metaAs(s.t, s.cell, s.as).Leader())
	return sure(service.GetTokens(s.t.Context(), &pb.GetTokensRequest{Session: session, Volumes: []uint64{s.segment.Volume}})).Tokens
}

// share tags tenant a's volume as it is now, and shares the tag with tenant b.
func share(t *testing.T, c *Cell) {
	cell := c.Dial()
	sure(cell.CreateTenant(t.Context(), "b", admin.TenantChange{}))
	sure(cell.CreateTags(t.Context(), "a/v@one"))
	sure(cell.ShareTag(t.Context(), "a/v@one", "b"))
}

func TestASharedTagHidesLaterWritesInTheSameSegment(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, v, s := twoTenants(t)
		if tokens := s.issued(0); len(tokens) > 0 {
			t.Fatalf("a stranger got the token %+v", sure(token.Parse(tokens[0])))
		}
		share(t, c)
		for session := range uint64(10) { // one of them holds the lease
			if got := sure(token.Parse(s.issued(session)[0])); got.WriteEpoch != 0 || got.Tenant != layout.TenantOf("b") {
				t.Fatalf("the reader of a tag got the token %+v", got)
			}
		}
		conn := s.with(s.issued(0)[0])
		fails(t, "the place of the next write", conn.read(frame.Request{}, block, make([]byte, block)), errs.Corrupt)
		write(t, v, pattern(2, block), block)
		flush(t, v)
		fails(t, "the later write under the owner's token", s.with(s.sign(unchanged)).read(frame.Request{}, block, make([]byte, block)), nil)

		fails(t, "the tag's stripe", conn.readFirst(), nil)
		for _, flags := range []frame.Flags{0, frame.Headers, frame.NoCRCs, frame.Recovery} {
			fails(t, "the later write", conn.read(frame.Request{Flags: flags}, block, make([]byte, block)), errs.PermissionDenied)
			fails(t, "both", conn.read(frame.Request{Flags: flags}, 0, make([]byte, 2*block)), errs.PermissionDenied)
		}
		list := conn.do(frame.Request{Kind: frame.List}, s.bodies()[frame.List], make([]byte, block))
		if got, err := frame.DecodeListReply(list.ReplyMeta); list.Err != nil || err != nil || got != (frame.ListReply{Count: 1}) {
			t.Errorf("the list is %+v (%v), want only the tag's stripe", got, list.Err)
		}
		sure(c.Dial().UnshareTag(t.Context(), "a/v@one", "b"))
		if len(s.issued(0)) > 0 {
			t.Error("the tag is no longer shared, and the tenant still gets a token")
		}
	})
}

func TestANodeGetsOnlyTheRightsOfTheTenantThatItActsFor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _, s := twoTenants(t)
		conn := metaAs(t, c, c.PolicyOf(identity.Node, "gpu", identity.AllTenants))
		for tenant, want := range map[string]int{"a": 1, "b": 0} {
			conn.Tenant = tenant
			reply := sure(pb.NewTokensClient(conn.Leader()).GetTokens(t.Context(), &pb.GetTokensRequest{Volumes: []uint64{s.segment.Volume}}))
			if len(reply.Tokens) != want {
				t.Errorf("acting for %s, it got %d tokens for a's volume, want %d", tenant, len(reply.Tokens), want)
			}
		}
	})
}

func TestAnotherTenantReadsASharedTagAndItsClone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 4})
		_, _, v := tenantVolume(t, c, "a")
		data := slices.Concat(pattern(1, 2*mib), pattern(2, block))
		write(t, v, data[:2*mib], 0)
		write(t, v, data[2*mib:], 2*mib)
		share(t, c)
		write(t, v, pattern(3, mib), 0)
		flush(t, v)

		_, b, _ := tenantVolume(t, c, "b")
		holds(t, open(t, b, "a/v@one", client.OpenOptions{}), data, 0)
		closed(t, v) // the seal covers stripes that b may not list
		sure(b.CloneVolume(t.Context(), "a/v@one", "b/clone"))
		clone := open(t, b, "b/clone", writing)
		copy(data, pattern(4, block))
		write(t, clone, data[:block], 0)
		holds(t, clone, data, 0)
		closed(t, clone)
		c.Chunkds[0].Kill()
		holds(t, open(t, b, "b/clone", client.OpenOptions{}), data, 0)
	})
}

func TestATenantUsesOnlyItsClasses(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 3})
		sure(c.Dial().CreateTenant(t.Context(), "a", admin.TenantChange{Classes: &[]string{"checkpoint"}}))
		policy, cell, v := tenantVolume(t, c, "a")
		write(t, v, pattern(1, block), 0)
		flush(t, v)
		_, err := v.ReadIn(t.Context(), "inference", make([]byte, block), 0)
		fails(t, "a read in another class", err, errs.PermissionDenied)
		_, err = cell.Open(t.Context(), "a/v", client.OpenOptions{Class: "inference"})
		fails(t, "an open in another class", err, errs.PermissionDenied)
		s := firstShard(t, c, "a", policy)
		fails(t, "a request in another class", s.with(s.issued(0)[0]).readFirst(), errs.PermissionDenied)
		holds(t, open(t, c.DialAs(policy), "a/v", forced), pattern(1, block), 0) // recovery and replay choose their own classes
	})
}

func TestATenantIsToldThatItMayNotScrubOrCalibrate(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{TLS: true, Chunkds: 3})
		_, cell, _ := tenantVolume(t, c, "a")
		_, err := cell.Scrub(t.Context(), true, false)
		fails(t, "a scrub", err, errs.PermissionDenied)
		_, err = cell.Calibrate(t.Context(), 0, time.Second)
		fails(t, "a calibration", err, errs.PermissionDenied)
	})
}
