package agent

import (
	"context"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/task"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
	"strake/proto/pb"
)

func TestStallReportsShareOneConnection(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("d@v1", map[string][]byte{"f": {1}})
	shared, err := OpenShared(t.Context(), "d@v1", agentclient.Options{Socket: n.cfg.Socket})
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
	shared, err := OpenShared(t.Context(), "d@v1", agentclient.Options{Socket: n.cfg.Socket, WaitForAgent: true})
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
	l.conn = agentclient.NewConn(socket.(*net.UnixConn))
	shared.idle <- l

	ctx, cancel := iotimeout.With(t.Context(), 100*time.Millisecond)
	defer cancel()
	n.refused("a read", shared.ReadBatch(ctx, []client.Range{{Buf: make([]byte, 1)}}), errs.Deadline)
}

func TestAMountBehindTheAgentIsListedWithItsRelease(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("d@v1", map[string][]byte{"f": {1}})
	for job, release := range map[string]string{"trainer": "", "models": "9.9"} {
		o := agentclient.Options{Socket: n.cfg.Socket, Job: job, MountRelease: release}
		shared, err := OpenShared(t.Context(), "d@v1", o)
		n.must(err)
		defer shared.Close()
	}
	leader := pb.NewOperationsClient(n.admin.Internal().Leader())
	_, err := leader.ReportMounts(t.Context(), &pb.ReportMountsRequest{Host: "gpu7", Mounts: n.server.mounts()})
	n.must(err)
	reply, err := leader.ListReleases(t.Context(), &pb.ListReleasesRequest{})
	n.must(err)
	mounts := slices.DeleteFunc(reply.Programs, func(p *pb.Program) bool { return p.Host != "gpu7" })
	if len(mounts) != 1 || mounts[0].Release != "9.9" {
		t.Errorf("the mounts are %v, want one of release 9.9", mounts)
	}
}

func TestACallThatCreatesATenantSaysSo(t *testing.T) {
	t.Parallel()
	a := startNode(t, 0).connect("")
	for _, want := range []int{1, 0} {
		var result struct {
			Handle  uint32
			Notices []string
		}
		a.must(a.call("checkpoint.begin", map[string]any{"name": "visoin/run", "step": want}, &result))
		if result.Handle == 0 || len(result.Notices) != want {
			t.Errorf("got %+v, want a handle and %d notices", result, want)
		}
	}
}

func TestAMountLearnsOfACrowdThroughTheAgent(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("d@v1", map[string][]byte{"f": randomBytes(1 << 20)})
	shared, err := OpenShared(t.Context(), "d@v1", agentclient.Options{Socket: n.cfg.Socket})
	n.must(err)
	defer shared.Close()
	read := func() context.Context {
		ctx := call.Begin(t.Context(), time.Now())
		n.must(shared.ReadBatch(ctx, []client.Range{{Buf: make([]byte, 4096)}}))
		return ctx
	}
	if ctx := read(); call.WasCrowded(ctx) || call.WasThrottled(ctx) {
		t.Error("an idle cell has asked for restraint")
	}
	n.server.mu.Lock()
	for s := range n.server.sessions {
		if v, err := held[*volume](s, 1); err == nil {
			crowded := *v
			crowded.reader = crowdedReader{v.reader}
			s.mu.Lock()
			s.handles[1] = &crowded
			s.mu.Unlock()
		}
	}
	n.server.mu.Unlock()
	if ctx := read(); !call.WasCrowded(ctx) || call.WasThrottled(ctx) {
		t.Error("the crowd has not reached the mount")
	}
}

// crowdedReader stands for chunk servers that report a crowd, which takes dozens of readers.
type crowdedReader struct{ batchReader }

func (r crowdedReader) ReadBatchIn(ctx context.Context, class string, ranges []client.Range) error {
	call.NoteCrowded(ctx)
	return r.batchReader.ReadBatchIn(ctx, class, ranges)
}
