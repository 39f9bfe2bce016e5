package inprocess

import (
	"os"
	"testing"
	"time"

	"strake/client"
	"strake/client/filesys"
	"strake/internal/version"
	"strake/node/export"
	"strake/proto/pb"
)

const monitoredObjective = 100 * time.Millisecond

// startMonitored starts a cell in which inference has an objective that is not enforced.
func startMonitored(t *testing.T) (*Cell, *client.Cell) {
	c := start(t, Options{Chunkds: 3})
	admin := c.Dial()
	changeClass(t, admin, "inference", func(c *client.Class) { c.SLO, c.SLOBytes, c.Enforce = monitoredObjective, 64<<10, false })
	time.Sleep(slow * 5 * time.Second)
	return c, admin
}

func clientLatency(t *testing.T, cell *client.Cell) *pb.GetClientLatencyReply {
	leader := pb.NewClientLatencyClient(cell.Internal().Leader())
	return got[*pb.GetClientLatencyReply](t)(leader.GetClientLatency(t.Context(), &pb.GetClientLatencyRequest{}))
}

// wantCalls checks how many calls a caller sees, and returns how many of them were late.
func wantCalls(t *testing.T, cell *client.Cell, want uint64) (late uint64) {
	t.Helper()
	var timely uint64
	for _, c := range clientLatency(t, cell).Calls {
		timely, late = timely+c.Hour.Timely, late+c.Hour.Late
	}
	if timely+late != want {
		t.Errorf("got %d timely and %d late calls, want %d in all", timely, late, want)
	}
	return late
}

func TestClientLatencyIsWhatTheApplicationMeasures(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, admin := startMonitored(t)
		name := filled(t, admin, "v")
		limit := int64(5)
		succeeds(t, errOf(admin.SetVolumeQoS(t.Context(), name, client.QoSChange{LimitOps: &limit})))
		v := open(t, admin, name, client.OpenOptions{Class: "inference"})
		measured := lateReads(t, v, 40, monitoredObjective)
		time.Sleep(slow * 5 * time.Second)
		if late := wantCalls(t, c.Dial(), 40); measured < 10 || late != uint64(measured) {
			t.Errorf("%d calls are reported late, and the application measured %d", late, measured)
		}
		changeClass(t, admin, "inference", func(c *client.Class) { c.SLO = time.Second })
		wantCalls(t, admin, 0)
	})
}

func TestClientLatencyCountsEachCallOfAShortLivedClientOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, admin := startMonitored(t)
		ctx, p := t.Context(), pattern(2, block)
		name := filled(t, admin, "v")
		cell := c.Dial().ForJob("", "inference")
		v := open(t, cell, name, writing)
		write(t, v, p, 0)
		flush(t, v)
		succeeds(t, v.ReadBatch(ctx, []client.Range{{Buf: p[:10]}, {Offset: block, Buf: p[10:]}}))
		succeeds(t, errOf(v.ReadAt(make([]byte, 65<<10), 0))) // too large to count
		succeeds(t, errOf(v.ReadIn(ctx, "training", p, 0)))   // has no objective
		closed(t, v)
		disk := got[*export.Volume](t)(export.Open(ctx, cell, name, export.Options{}))
		succeeds(t, disk.Write(ctx, p, 0, false))
		succeeds(t, disk.Read(ctx, p, 0))
		succeeds(t, disk.Flush(ctx))
		succeeds(t, disk.Close(ctx))
		succeeds(t, cell.Close())
		wantCalls(t, admin, 6)
	})
}

func TestClientLatencyCountsReadsOfFilesButNotTheFileSystemsOwnWork(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, admin := startMonitored(t)
		ctx := t.Context()
		succeeds(t, errOf(admin.CreateFileSystem(ctx, "f", client.FileSystemOptions{Size: 64 * mib, Class: "inference"})))
		fs := got[*filesys.FS](t)(filesys.Open(ctx, admin, "f", filesys.Options{}))
		file := got[*filesys.File](t)(fs.OpenFile(ctx, "a", os.O_CREATE|os.O_WRONLY, 0o644))
		succeeds(t, errOf(file.WriteAt(ctx, pattern(1, 6*mib), 0)))
		succeeds(t, file.Close(ctx))
		file = got[*filesys.File](t)(fs.OpenFile(ctx, "a", os.O_RDONLY, 0))
		p := make([]byte, 64<<10)
		for i := range int64(96) { // prefetches serve most of them
			succeeds(t, errOf(file.ReadAt(ctx, p, i*int64(len(p)))))
		}
		succeeds(t, file.Close(ctx))
		succeeds(t, fs.Close(ctx))
		time.Sleep(slow * 5 * time.Second)
		wantCalls(t, admin, 96)
	})
}

func TestClientLatencyIgnoresRepeatsAndKeepsTenantsApart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, admin := startMonitored(t)
		speech, vision := dialTenant(t, c, "speech"), dialTenant(t, c, "vision")
		meta := pb.NewMetaClient(dialRaw(t, c, "speech").Leader())
		opened := got[*pb.OpenSessionReply](t)(meta.OpenSession(t.Context(), &pb.OpenSessionRequest{Command: 1, FollowsCompaction: true}))
		renewal := &pb.KeepSessionRequest{Session: opened.Session, Release: version.Release}
		renewal.Calls = []*pb.CallCount{{Number: 1, Objective: opened.Objectives[0], Late: 7}, {Number: 2, Late: 100}}
		for range 2 {
			succeeds(t, errOf(meta.KeepSession(t.Context(), renewal)))
		}
		renewal.Calls = []*pb.CallCount{{Number: 3, Tenant: "vision", Objective: opened.Objectives[0], Late: 1}}
		succeeds(t, errOf(meta.KeepSession(t.Context(), renewal)))
		wantCalls(t, admin, 8)
		wantCalls(t, speech, 8)
		wantCalls(t, vision, 0)
	})
}

func TestClientLatencyStartsAgainOnlyWhenTheObjectiveChanges(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, admin := startMonitored(t)
		v := open(t, admin, filled(t, admin, "v"), client.OpenOptions{Class: "inference"})
		for _, interim := range []time.Duration{time.Second, 0} {
			lateReads(t, v, 10, monitoredObjective)
			time.Sleep(slow * 5 * time.Second)
			changeClass(t, admin, "inference", func(c *client.Class) { c.Weight, c.Enforce = c.Weight+1, true })
			wantCalls(t, admin, 10)

			changeClass(t, admin, "inference", func(c *client.Class) { c.SLO, c.SLOBytes, c.Enforce = interim, 0, false })
			changed := time.Now()
			changeClass(t, admin, "inference", func(c *client.Class) { c.SLO, c.SLOBytes = monitoredObjective, 64<<10 })
			wantCalls(t, admin, 0)
			time.Sleep(slow * 5 * time.Second)
			counted := time.Duration(clientLatency(t, admin).CountedNs)
			if counted < slow*5*time.Second || counted > time.Since(changed) {
				t.Errorf("the figure claims to cover %v, and the objective is %v old", counted, time.Since(changed))
			}
		}
	})
}
