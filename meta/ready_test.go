package meta

import (
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"strake/internal/vfs"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// stallingFS is a file system whose syncs can be made to wait.
type stallingFS struct {
	vfs.FS
	stall atomic.Pointer[chan struct{}] // if set, syncs wait until it is closed
}

type stallingFile struct {
	vfs.File
	fs *stallingFS
}

func (s *stallingFS) Create(path string) (vfs.File, error) { return s.wrap(s.FS.Create(path)) }
func (s *stallingFS) Open(path string) (vfs.File, error)   { return s.wrap(s.FS.Open(path)) }

func (s *stallingFS) wrap(f vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return stallingFile{f, s}, nil
}

func (f stallingFile) Sync() error {
	if stall := f.fs.stall.Load(); stall != nil {
		<-*stall
	}
	return f.File.Sync()
}

func TestAFollowerIsNotReadyWhileItIsBehindTheLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		addrs := addresses(t, 3)
		var nodes []*node
		for _, a := range addrs {
			n := newNode(t, a, addrs...)
			n.cfg.FS = &stallingFS{FS: n.cfg.FS}
			nodes = append(nodes, n.start())
		}
		c := api(t, nodes...)
		var follower *node
		ask := func(n *node) error { return rpc.CheckHealth(t.Context(), policy(t), n.cfg.Advertise, rpc.Ready) }
		for _, n := range nodes {
			eventually(t, "every server is ready", func() bool { return ask(n) == nil })
			if n.replica.Leading() != nil {
				follower = n
			}
		}
		stall := make(chan struct{})
		follower.cfg.FS.(*stallingFS).stall.Store(&stall)
		resume := sync.OnceFunc(func() { close(stall) })
		defer resume()
		must(c, pb.MetaClient.OpenSession, &pb.OpenSessionRequest{Command: 1, Owner: "a", FollowsCompaction: true})
		if err := ask(follower); err == nil || !strings.Contains(err.Error(), "not ready: ") {
			t.Errorf("a follower that lacks an acknowledged command: %v", err)
		}
		resume()
		eventually(t, "the follower is ready again", func() bool { return ask(follower) == nil })
	})
}
