package meta

import (
	"strings"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/proto/pb"
)

func (n *node) isFenced() {
	n.t.Helper()
	s, err := Start(n.t.Context(), n.cfg)
	if err == nil {
		s.Close()
	}
	if errs.KindOf(err) != errs.Conflict || !strings.Contains(err.Error(), "fenced") {
		n.t.Fatalf("start of %s: got %v, want a fenced directory", n.cfg.Advertise, err)
	}
}

// stopsFenced waits for a running server to fence itself.
func (n *node) stopsFenced() {
	n.t.Helper()
	select {
	case <-n.Fatal():
	case <-time.After(timeout):
		n.t.Fatalf("%s keeps running", n.cfg.Advertise)
	}
	n.Close()
	n.isFenced()
}

func TestOldDirectoriesAreFencedAfterARecovery(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addrs := addresses(t, 3)
		var nodes []*node
		for _, a := range addrs {
			nodes = append(nodes, newNode(t, a, addrs...))
		}
		survivor := nodes[0]
		survivor.cfg.FS, survivor.cfg.Dir = nil, t.TempDir()
		for _, n := range nodes {
			n.start()
		}
		must(api(t, nodes...), pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 1, Owner: "before", FollowsCompaction: true})
		for _, n := range nodes {
			eventually(t, "it knows the session", func() bool { return len(n.machine.View().Sessions()) == 1 })
		}
		for _, n := range nodes {
			n.Close()
		}
		recovered := newNode(t, addrs[0], addrs[0])
		for _, target := range []*node{newNode(t, addrs[0], addrs[0]), recovered} { // the fence allows another attempt
			if _, err := Recover(t.Context(), target.cfg, Restoration{File: survivor.cfg.Dir, Yes: true}); err != nil {
				t.Fatal(err)
			}
			survivor.isFenced()
		}
		c := api(t, recovered.start())
		nodes[1].start()
		nodes[2].start()
		nodes[1].stopsFenced()
		nodes[2].stopsFenced()
		must(c, pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 2, Owner: "after", FollowsCompaction: true})
		if recovered.machine.View().Restoration() == 0 {
			t.Error("the old majority has overwritten the recovered state")
		}
	})
}

func TestAnOldLeaderLearnsOfARestoreFromTheChunkServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		old, c, servers := chunks(t, 1)
		f := servers[0]
		f.silence()
		beat := &pb.HeartbeatRequest{Server: f.id, NewestLevel: uint32(version.Newest), Restored: 1 << 50}
		if _, err := call(c, pb.MetaClient.Heartbeat, beat); errs.KindOf(err) != errs.WrongCell {
			t.Errorf("a heartbeat from a later restore: got %v", err)
		}
		f.mu.Lock()
		f.restored = beat.Restored
		f.mu.Unlock()
		old.stopsFenced()
	})
}
