package meta

import (
	"strings"
	"sync/atomic"
	"testing"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
)

// tooOld is the newest level of release 0.5.0.
const tooOld = uint32(version.OldestPeerLevel - 1)

func wantRefusal(t *testing.T, what string, err error, kind errs.Kind) {
	t.Helper()
	if errs.KindOf(err) != kind || !strings.Contains(err.Error(), "through 0.6.0") {
		t.Errorf("%s: got %v, want an error of kind %v that names the upgrade", what, err, kind)
	}
}

func TestAnOldChunkServerIsRefused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := api(t, cell(t, 1)...)
		r := newChunk(t, c, 1).registration(1)
		r.NewestLevel = uint32(version.OldestPeerLevel)
		id := must(c, pb.MetaClient.RegisterServer, r).Server
		must(c, pb.MetaClient.Heartbeat, &pb.HeartbeatRequest{Server: id, NewestLevel: r.NewestLevel})
		for _, level := range []uint32{0, tooOld} {
			r.NewestLevel = level
			_, err := call(c, pb.MetaClient.RegisterServer, r)
			wantRefusal(t, "its registration", err, errs.Version)
			_, err = call(c, pb.MetaClient.Heartbeat, &pb.HeartbeatRequest{Server: id, NewestLevel: level})
			wantRefusal(t, "its heartbeat", err, errs.Version)
		}
		status := must(c, pb.MetaClient.Status, &pb.StatusRequest{})
		if !strings.Contains(status.String(), "through 0.6.0") {
			t.Errorf("the status does not name the upgrade: %v", status)
		}
	})
}

func TestAnOldClientIsRefusedWithAnErrorThatItReports(t *testing.T) {
	bubble(t, func(t *testing.T) {
		server, current, _ := chunks(t, 3)
		old := api(t, server)
		_, err := call(old, pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 901})
		wantRefusal(t, "a session of 0.3.0", err, errs.Version)

		w := write(old, "a", 2, 1)
		_, err = call(old, pb.MetaClient.KeepSession, &pb.KeepSessionRequest{Session: w.session, FollowsCompaction: true, TimesCalls: true})
		wantRefusal(t, "a renewal of 0.5.0", err, errs.LeaseLost)
		_, err = call(old, pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 902, FollowsCompaction: true})
		wantRefusal(t, "its next session", err, errs.Version)
		_, err = call(old, pb.MetaClient.AcquireLease, &pb.AcquireLeaseRequest{Command: 903, Session: w.session, Name: "a"})
		wantRefusal(t, "its next lease", err, errs.Version)

		session := write(current, "bb", 2, 1).session
		must(current, pb.MetaClient.KeepSession, &pb.KeepSessionRequest{Session: session, FollowsCompaction: true, TimesCalls: true, Release: "0.6.0"})
	})
}

func TestAnOldMetadataServerCannotJoin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		first := cell(t, 1)[0]
		c := api(t, first)
		must(c, pb.MetaClient.Status, &pb.StatusRequest{})
		old := newNode(t, address(t), first.cfg.Advertise)
		old.cfg.reads = func() uint32 { return tooOld }
		old.start()
		_, err := call(c, pb.MetaClient.AddMember, &pb.AddMemberRequest{Address: old.cfg.Advertise})
		wantRefusal(t, "adding it", err, errs.Version)
		wantRefusal(t, "connecting to it", first.checkPeer(t.Context(), old.cfg.Advertise), errs.Version)
	})
}

func TestAServerDoesNotFollowAnOldLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addrs := addresses(t, 3)
		var old atomic.Bool
		var nodes []*node
		for _, a := range addrs {
			n := newNode(t, a, addrs...)
			n.cfg.reads = func() uint32 {
				if old.Load() && n.replica.Leader() == a {
					return tooOld
				}
				return uint32(version.OldestPeerLevel)
			}
			nodes = append(nodes, n.start())
		}
		must(api(t, nodes...), pb.MetaClient.Status, &pb.StatusRequest{})
		follower := nodes[0]
		if follower.replica.Leader() == addrs[0] {
			follower = nodes[1]
		}
		if err := follower.Close(); err != nil {
			t.Fatal(err)
		}
		old.Store(true)
		follower.cfg.reads = nil
		wantRefusal(t, "the upgraded follower", <-follower.start().Fatal(), errs.Version)
	})
}
