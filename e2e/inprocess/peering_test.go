package inprocess

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/client/janitor"
	"strake/client/peering"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/meta/peers"
	"strake/proto/pb"
	"strake/proto/token"
)

// heldDigests is a janitor whose digests begin once release is closed.
type heldDigests struct {
	*janitor.Janitor
	release chan struct{}
}

func (h heldDigests) DigestTag(ctx context.Context, id layout.SnapshotID) error {
	select {
	case <-h.release:
		return h.Janitor.DigestTag(ctx, id)
	case <-ctx.Done():
		return ctx.Err()
	}
}

func join(t *testing.T, cell *client.Cell, tag, address string) *peering.Membership {
	t.Helper()
	m := got[*peering.Membership](t)(peering.Join(t.Context(), cell, open(t, cell, tag, client.OpenOptions{}), address, false))
	t.Cleanup(m.Close)
	return m
}

func TestAnAgentWaitsForATagsLeavesAndGetsThemFromTheNextLeaderToo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		release := make(chan struct{})
		c := start(t, Options{Chunkds: 3, Metas: 3, TLS: true, Recoverer: func(j *janitor.Janitor) Jobs { return heldDigests{j, release} }})
		cell, v := volume(t, c, 4*peering.LeafBytes, 2, 1)
		data := map[uint64][]byte{0: pattern(1, 4*mib), 1: make([]byte, block), 3: pattern(2, block)}
		for leaf, p := range data {
			write(t, v, p, int64(leaf)*peering.LeafBytes)
		}
		succeeds(t, errOf(cell.CreateTags(t.Context(), "v@new")))
		tag, reports := open(t, cell, "v@new", client.OpenOptions{}), 0
		check := func(progress func(peering.Progress)) {
			t.Helper()
			d := got[peering.Digest](t)(peering.AwaitDigest(t.Context(), cell, tag, progress))
			if want := readyTag(t, c, cell, "v@new").Digest; hex.EncodeToString(d.Root[:]) != want || len(d.Leaves) != 2 {
				t.Fatalf("got %x, want the digest %s of two leaves", d, want)
			}
			for _, leaf := range d.Leaves {
				var h peering.Hasher
				h.Add(data[leaf.Number], leaf.Offset())
				if !h.Matches(leaf) {
					t.Errorf("leaf %d does not match its data", leaf.Number)
				}
			}
		}
		check(func(peering.Progress) {
			reports++
			if reports == 3 {
				close(release)
			}
		})
		stopLeader(t, c, cell)
		check(nil)
	})
}

func TestAnAgentLearnsThatATagCannotGetLeaves(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var paused atomic.Bool
		paused.Store(true)
		c, ctx := start(t, Options{Chunkds: 3, Recoverer: func(j *janitor.Janitor) Jobs { return pausedDigests{j, &paused} }}), t.Context()
		cell, v := volume(t, c, mib, 2, 1)
		write(t, v, pattern(1, block), 0)
		old := got[[]client.SnapshotInfo](t)(cell.CreateTags(ctx, "v@version1"))[0]
		succeeds(t, errOf(pb.NewMetaClient(cell.Internal().Leader()).MarkTagReady(ctx, &pb.MarkTagReadyRequest{Snapshot: old.ID, Digest: make([]byte, 32)})),
			errOf(cell.CreateTags(ctx, "v@failing")), errOf(cell.CreateSnapshots(ctx, "v@snapshot")))
		await := func(name string) error {
			return errOf(peering.AwaitDigest(ctx, cell, open(t, cell, name, client.OpenOptions{}), nil))
		}
		for _, name := range []string{"v", "v@snapshot", "v@version1", "v@failing"} {
			if err := await(name); !errors.Is(err, peering.ErrNoDigest) {
				t.Errorf("%s: got %v", name, err)
			}
		}
		paused.Store(false)
		readyTag(t, c, cell, "v@failing")
		succeeds(t, await("v@failing"))
	})
}

func TestAgentsFindEachOtherAgainAfterAChangeOfLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Metas: 3, Timing: patient})
		admin := c.Dial()
		createTagged(t, admin, "v", "t", pattern(1, block))
		first, second := join(t, c.Dial(), "v@t", "first:1"), join(t, c.Dial(), "v@t", "second:1")
		before := fmt.Sprint(second.List())
		stopLeader(t, c, admin)
		succeeds(t, second.Refresh(t.Context()))
		time.Sleep(peers.RenewEvery + 5*time.Second)
		third := join(t, admin, "v@t", "third:1")
		if after := fmt.Sprint(second.List()); after != before || third.List().Self.Rank != 2 {
			t.Errorf("the second had %s and has %s; the third has %v", before, after, third.List())
		}
		first.Close()
		third.SetComplete(true)
		time.Sleep(peers.RenewEvery)
		if list := second.List(); len(list.Upstream) != 1 || list.Upstream[0].Address != "third:1" || !list.Upstream[0].Complete {
			t.Errorf("the second has %v", list)
		}
		for _, bad := range []string{"", "host", "host:0", "host:65536"} {
			_, err := peering.Join(t.Context(), admin, open(t, admin, "v@t", client.OpenOptions{}), bad, false)
			fails(t, "the address "+bad, err, client.ErrInvalidArgument)
		}
	})
}

func TestANewLeaderSoonHearsOfAnAgentWithManyTags(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Metas: 3, Timing: patient})
		admin, holder := c.Dial(), c.Dial()
		createTagged(t, admin, "v", "t", pattern(1, block))
		for port := range 10 { // The last of these memberships is renewed only every few minutes.
			join(t, holder, "v@t", fmt.Sprint("other:", port+1))
		}
		join(t, holder, "v@t", "holder:1").SetComplete(true)
		time.Sleep(peers.RenewEvery)
		stopLeader(t, c, admin)
		time.Sleep(peers.RenewEvery + time.Second)
		if list := join(t, admin, "v@t", "late:1").List(); list.Self.Rank != 11 {
			t.Errorf("an agent that joins after 11 others has %v", list)
		}
	})
}

func TestOnlyTheReadersOfATagAreItsPeers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3, TLS: true, Timing: patient}), t.Context()
		withTenants(t, c, "a", "b")
		dial := func(name, tenant string) (*client.Cell, identity.Identity) {
			policy := c.PolicyOf(identity.Client, name, tenant)
			return c.DialAs(policy), policy.Credentials.Identity()
		}
		a1, id1 := dial("a1", "a")
		a2, id2 := dial("a2", "a")
		b, idB := dial("b", "b")
		createTagged(t, a1, "v", "private", pattern(1, block))
		createTagged(t, b, "v", "private", pattern(1, block))
		succeeds(t, errOf(a1.CreateTags(ctx, "v@shared")), errOf(a1.ShareTag(ctx, "v@shared", "b")))
		server, caller, owner := join(t, a1, "v@private", "a1:1"), join(t, a2, "v@private", "a2:1"), join(t, a1, "v@shared", "a1:1")
		twin, guest := join(t, b, "v@private", "b:1"), join(t, b, "a/v@shared", "b:1")
		if len(caller.List().Upstream) != 1 || len(twin.List().Upstream)+len(guest.List().Upstream) != 0 {
			t.Errorf("tenant a sees %v, and tenant b %v and %v", caller.List(), twin.List(), guest.List())
		}

		succeeds(t, errOf(server.Admit(id2, caller.Proof())), errOf(owner.Admit(idB, guest.Proof())))
		for name, err := range map[string]error{
			"another's proof":              errOf(server.Admit(id1, caller.Proof())),
			"no proof":                     errOf(server.Admit(id2, nil)),
			"no TLS":                       errOf(server.Admit(identity.Identity{Role: identity.Insecure}, caller.Proof())),
			"a tag with the same digest":   errOf(server.Admit(idB, twin.Proof())),
			"a later tag that it may read": errOf(server.Admit(idB, guest.Proof())),
		} {
			if kind := errs.KindOf(err); kind != errs.Unauthenticated && kind != errs.PermissionDenied {
				t.Errorf("%s: got %v", name, err)
			}
		}

		leader, id := pb.NewPeersClient(b.Internal().Leader()), uint64(server.Tag())
		fails(t, "another tenant's leaves", errOf(leader.GetTagLeaves(ctx, &pb.GetTagLeavesRequest{Snapshot: id})), client.ErrNotFound)
		announcement := &pb.AnnounceRequest{Session: uint64(b.Internal().Session().ID()), Snapshot: id, Address: "b:1"}
		fails(t, "another tenant's members", errOf(leader.Announce(ctx, announcement)), client.ErrNotFound)
		fails(t, "a client's report", errOf(leader.ReportTagLeaves(ctx, &pb.ReportTagLeavesRequest{Snapshot: id})), client.ErrPermissionDenied)

		expired := caller.Proof()
		time.Sleep(token.Lifetime + time.Second)
		fails(t, "an expired proof", errOf(server.Admit(id2, expired)), client.ErrUnauthenticated)
		succeeds(t, errOf(server.Admit(id2, caller.Proof())))
	})
}
