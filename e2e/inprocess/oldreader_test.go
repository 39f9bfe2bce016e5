package inprocess

import (
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/export"
	"strake/proto/pb"
)

// oldReader opens v@s as a client from before compaction does, in a session that it never renews.
func oldReader(t *testing.T, c *Cell) (meta pb.MetaClient, open *pb.CloseSnapshotRequest) {
	t.Helper()
	meta = pb.NewMetaClient(metaAs(t, c, c.Policy).Leader())
	session, err := meta.OpenSession(t.Context(), &pb.OpenSessionRequest{Command: uint64(time.Now().UnixNano()), Owner: "gpu7 pid 42"})
	succeeds(t, err)
	r, err := meta.OpenSnapshot(t.Context(), &pb.OpenSnapshotRequest{Session: session.Session, Volume: "v", Name: "s"})
	succeeds(t, err)
	return meta, &pb.CloseSnapshotRequest{Session: session.Session, Snapshot: r.Snapshot.Id}
}

func TestASnapshotIsNotCompactedUnderAPausedReaderOfAnEarlierRelease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newVersioned(t, Options{Chunkds: 3, Client: unattended})
		h.burst(3)
		h.snapshot("v@s")
		oldReader(t, h.c)
		time.Sleep(30 * time.Second) // fake time, in which its session expires
		succeeds(t, h.c.Metas[0].Stop())
		h.c.Metas[0].Start()
		h.c.WaitUp(h.cell, 3)
		h.v.Close() // it may have lost its lease
		h.v = open(t, h.cell, "v", forced)
		if r := collect(t, h.v); r.Moved != 0 {
			t.Errorf("%d bytes were moved under the reader", r.Moved)
		}
		meta, reopened := oldReader(t, h.c)
		succeeds(t, errOf(meta.CloseSnapshot(t.Context(), reopened)))
		collect(t, h.v)
		h.check()
	})
}

func TestAGeometryChangeOutlastsADeadReaderOfAnEarlierRelease(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		timing := quick()
		timing.Control = time.Second // minutes pass
		c := start(t, Options{Chunkds: 3, Timing: timing})
		cell := c.Dial()
		stored(t, cell, "v", mib, 2, 1)
		freeze(t, cell, "v@s")
		oldReader(t, c)
		time.Sleep(30 * time.Second) // fake time, in which its session expires
		v, err := cell.SetGeometry(t.Context(), "v", client.GeometryOptions{K: 1, M: 2})
		if err != nil || !strings.Contains(v.WaitsFor, "left open by gpu7 pid 42") {
			t.Errorf("the change waits for %q, %v; want the reader", v.WaitsFor, err)
		}
		time.Sleep(10 * time.Minute)
		awaitRewrite(t, c, cell, "v")
	})
}

func TestAnExportFailsVisiblyIfItsRemovedSnapshotIsGone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell, node := c.Dial(), c.Dial()
		stored(t, cell, "v", mib, 2, 1)
		freeze(t, cell, "v@s")
		disk, err := export.Open(t.Context(), node, "v@s", export.Options{})
		succeeds(t, err)
		defer disk.Close(t.Context())
		succeeds(t, cell.RemoveVolume(t.Context(), "v", true))
		meta := pb.NewMetaClient(metaAs(t, c, c.Policy).Leader())
		create(t, cell, "other", mib, 2, 1)
		defer open(t, node, "other", writing).Close() // its lease shows the node's session
		other, err := meta.GetVolume(t.Context(), &pb.GetVolumeRequest{Name: "other"})
		succeeds(t, err)
		succeeds(t, errOf(meta.CloseSession(t.Context(), &pb.CloseSessionRequest{Session: other.Volume.HolderSession})))
		time.Sleep(30 * time.Second) // fake time, in which its data is deleted
		if err := disk.Read(t.Context(), make([]byte, block), 0); err == nil || disk.Err() == nil {
			t.Errorf("a read returns %v, and the export reports %v; want both to fail", err, disk.Err())
		}
	})
}
