package meta

import (
	"context"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"

	"strake/internal/errs"
	"strake/internal/vfs/memfs"
	"strake/meta/replica"
	"strake/proto/pb"
)

// leaderOf gives the node that leads, and the others.
func leaderOf(t *testing.T, nodes []*node) (leader *node, others []*node) {
	t.Helper()
	eventually(t, "one leads", func() bool {
		leader, others = nil, nil
		for _, n := range nodes {
			if leader == nil && n.replica.Leading() == nil {
				leader = n
			} else {
				others = append(others, n)
			}
		}
		return leader != nil
	})
	return leader, others
}

// This test runs on TCP, because it needs the name localhost.
func TestOnlyAnEmptyServerIsAddedAndByItsOwnName(t *testing.T) {
	t.Parallel()
	first, foreign := cell(t, 1)[0], cell(t, 1)[0]
	must(api(t, first), pb.MetaClient.Status, &pb.StatusRequest{})
	must(api(t, foreign), pb.MetaClient.Status, &pb.StatusRequest{})
	for _, c := range []struct {
		what, address, says string
		want                errs.Kind
	}{
		{"nobody", address(t), "is unreachable", errs.Unavailable},
		{"a member under another name", strings.Replace(first.cfg.Advertise, "127.0.0.1", "localhost", 1), first.cfg.Advertise, errs.InvalidArgument},
		{"another cell's server", foreign.cfg.Advertise, "not empty", errs.Conflict},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, err := first.api.AddMember(ctx, &pb.AddMemberRequest{Address: c.address})
		cancel()
		if errs.KindOf(err) != c.want || !strings.Contains(err.Error(), c.says) || len(first.replica.Members()) != 1 {
			t.Fatalf("%s: got %v and the members %v, want %v that says %q", c.what, err, first.replica.Members(), c.want, c.says)
		}
	}
}

func TestNoMemberIsRemovedThatTheMajorityNeeds(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := cell(t, 3)
		leader, others := leaderOf(t, nodes)
		dead, live := others[0], others[1]
		dead.Close()
		c := api(t, leader, live)
		for _, n := range []*node{live, leader} {
			_, err := call(c, pb.MetaClient.RemoveMember, &pb.RemoveMemberRequest{Address: n.cfg.Advertise})
			if errs.KindOf(err) != errs.Conflict || errs.HintOf(err) == "" {
				t.Fatalf("one of the two that are left: %v", err)
			}
		}
		must(c, pb.MetaClient.RemoveMember, &pb.RemoveMemberRequest{Address: dead.cfg.Advertise})
		must(c, pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 1, Owner: "a", FollowsCompaction: true})
	})
}

// sighting notes that a log has a line with some text.
type sighting struct {
	text string
	seen atomic.Bool
}

func (s *sighting) Write(p []byte) (int, error) {
	if strings.Contains(string(p), s.text) {
		s.seen.Store(true)
	}
	return len(p), nil
}

// A member that lost its disk, and is started without peers, forms a cell of its own. The
// first entries of both logs are alike by index and term, which is all that raft compares.
func TestRaftSpeaksToNoServerOfAnotherCell(t *testing.T) {
	t.Run("formed", func(t *testing.T) {
		bubble(t, func(t *testing.T) { meetsAnotherCell(t, true, "belongs to cell") })
	})
	t.Run("forming", func(t *testing.T) {
		bubble(t, func(t *testing.T) { meetsAnotherCell(t, false, "a cell of its own") })
	})
}

func meetsAnotherCell(t *testing.T, formed bool, logged string) {
	addrs := addresses(t, 3)
	refusal := &sighting{text: logged}
	var nodes []*node
	for _, a := range addrs {
		n := newNode(t, a, addrs...)
		n.cfg.Logger = slog.New(slog.NewTextHandler(refusal, &slog.HandlerOptions{Level: slog.LevelDebug}))
		nodes = append(nodes, n.start())
	}
	must(api(t, nodes...), pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 1, Owner: "a", FollowsCompaction: true})
	for _, n := range nodes {
		eventually(t, "it knows the cell", func() bool { return n.machine.View().Cell().ID != 0 })
	}
	for _, n := range nodes {
		n.Close()
	}
	foreign := nodes[0]
	foreign.cfg.FS, foreign.cfg.Peers = memfs.New(memfs.Options{}), nil
	if formed {
		must(api(t, foreign.start()), pb.MetaClient.Status, &pb.StatusRequest{})
		foreign.Close()
	}
	foreign.cfg.Raft = replica.Timing{Heartbeat: 10 * timeout} // it stays as it starts: nothing is applied
	foreign.start()

	must(api(t, nodes[1].start(), nodes[2].start()), pb.MetaClient.Status, &pb.StatusRequest{})
	eventually(t, "it is met", func() bool { return refusal.seen.Load() || foreign.replica.Leader() != "" })
	if leader := foreign.replica.Leader(); leader != "" {
		t.Errorf("it follows %s", leader)
	}
}
