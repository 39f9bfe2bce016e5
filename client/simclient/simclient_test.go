package simclient

import (
	"context"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task/fiber"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/transport"
)

// mailbox is a World whose replies and timers the test delivers by hand. Package e2e/sim
// tests the adapter against a whole cell.
type mailbox struct {
	World
	asked  []int // metadata servers
	meta   []func(any, error)
	chunks []func(*ChunkReply, error)
	timers []func()
}

func (*mailbox) Now() time.Duration                { return 0 }
func (*mailbox) MetaServers() int                  { return 3 }
func (*mailbox) ServerAt(string) layout.ServerID   { return 1 }
func (m *mailbox) After(_ time.Duration, f func()) { m.timers = append(m.timers, f) }

func (m *mailbox) Meta(server int, _ proto.Message, done func(any, error)) {
	m.asked, m.meta = append(m.asked, server), append(m.meta, done)
}

func (m *mailbox) Chunk(_ layout.ServerID, _ any, done func(*ChunkReply, error)) {
	m.chunks = append(m.chunks, done)
}

func TestAMetadataCallFollowsTheLeaderAndIgnoresLateReplies(t *testing.T) {
	w, fibers := &mailbox{}, &fiber.Pool{}
	defer fibers.Close()
	c := New(w, nil, Options{Pool: fibers})
	var reply *pb.OpenSessionReply
	c.Go(func() {
		reply, _ = session.Do(context.Background(), &metaConn{Client: c}, pb.MetaClient.OpenSession, &pb.OpenSessionRequest{})
	})
	w.meta[0](nil, NotLeader{Leader: 2})
	w.meta[0](&pb.OpenSessionReply{Session: 6}, nil)
	w.meta[1](&pb.OpenSessionReply{Session: 7}, nil)
	if !slices.Equal(w.asked, []int{0, 2}) || reply.GetSession() != 7 {
		t.Errorf("asked servers %v and got %v", w.asked, reply)
	}
}

// The writer reuses its calls, so a repeated reply must not complete the next use.
func TestEachSubmitOfACallCompletesOnce(t *testing.T) {
	w := &mailbox{}
	n, _ := pool{New(w, nil, Options{}), map[string]*conn{}}.Peek("1", transport.Shared)
	var results []errs.Kind
	call := &transport.Call{Request: frame.Request{Kind: frame.Ping}, Done: func(c *transport.Call) { results = append(results, errs.KindOf(c.Err)) }}
	for range 2 {
		if err := n.Submit(call); err != nil {
			t.Fatal(err)
		}
		w.chunks[0](&ChunkReply{}, nil)
	}
	for _, expire := range w.timers {
		expire()
	}
	if !slices.Equal(results, []errs.Kind{errs.OK, errs.Unavailable}) || n.Err() == nil {
		t.Errorf("results %v, connection error %v", results, n.Err())
	}
}
