package agent

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/task"
	wire "strake/proto/agent"
)

func TestStallReportsShareOneConnection(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("d@v1", map[string][]byte{"f": {1}})
	shared, err := OpenShared(t.Context(), "d@v1", Options{Socket: n.cfg.Socket})
	n.must(err)
	n.must(shared.sendStall(t.Context(), time.Second))
	shared.options.Socket += ".gone" // no further connection can be made
	n.must(shared.sendStall(t.Context(), time.Second))
	if got := n.metric("strake_agent_stall_seconds_total", unnamedJob); got != 2 {
		t.Errorf("the agent has %v seconds of stall, want 2", got)
	}
	n.must(shared.Close())
	if shared.sendStall(t.Context(), time.Second) == nil {
		t.Error("a report after Close was sent")
	}
	n.awaitReleased()
}

func TestOnlyARequestThatAsksExcludesTheLimitFromItsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limited := func(ctx context.Context, _ *session, _ []byte) (any, error) {
			defer iotimeout.Pause(ctx)(false)
			return none{}, task.Real.Sleep(ctx, time.Minute)
		}
		c := &session{server: &Server{methods: methods{"limited": limited}}, job: &job{}}
		for flags, want := range map[wire.Flags]errs.Kind{0: errs.Deadline, wire.ExcludeLimit: errs.OK} {
			r := &request{Request: wire.Request{Op: wire.OpCall, Flags: flags, TimeoutMS: 1000}, body: []byte(`{"method": "limited"}`)}
			if err := c.execute(t.Context(), r); errs.KindOf(err) != want {
				t.Errorf("flags %d: got %v, want %v", flags, err, want)
			}
		}
	})
}

func TestAnIOTimeoutEndsAReadFromAStuckAgent(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("d@v1", map[string][]byte{"f": {1}})
	shared, err := OpenShared(t.Context(), "d@v1", Options{Socket: n.cfg.Socket, WaitForAgent: true})
	n.must(err)
	defer shared.Close()
	shared.options.Socket += ".stuck"
	stuck, err := net.Listen("unix", shared.options.Socket) // it never answers
	n.must(err)
	defer stuck.Close()
	socket, err := net.Dial("unix", shared.options.Socket)
	n.must(err)
	l := <-shared.idle
	n.must(l.conn.Close())
	l.conn = newConn(socket.(*net.UnixConn))
	shared.idle <- l

	ctx, cancel := iotimeout.With(t.Context(), 100*time.Millisecond)
	defer cancel()
	n.refused("a read", shared.ReadBatch(ctx, []client.Range{{Buf: make([]byte, 1)}}), errs.Deadline)
}
