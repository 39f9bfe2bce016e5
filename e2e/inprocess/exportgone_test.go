package inprocess

import (
	"testing"
	"time"

	"strake/node/export"
	"strake/proto/pb"
)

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
