package inprocess

import (
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
)

func TestAGeometryChangeThatDoesNotFitIsRefused(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 4, DiskBytes: 96 * mib}).Dial()
		// A segment at 1+3 needs room on every device. "small" has that even if one device gets a shard of every segment.
		for name, size := range map[string]int{"big": 48 * mib, "other": 32 * mib, "small": mib} {
			succeeds(t, errOf(cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: int64(size), K: 2, M: 1})))
			v := open(t, cell, name, writing)
			write(t, v, pattern(1, size), 0)
			succeeds(t, v.Close())
		}
		succeeds(t, errOf(cell.CreateSnapshots(t.Context(), "big@s")))
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		if _, err := cell.SetGeometry(t.Context(), "big", client.GeometryOptions{K: 1, M: 3}); errs.KindOf(err) != errs.NoSpace {
			t.Errorf("got %v, want no space", err)
		}
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "small", client.GeometryOptions{K: 1, M: 3})))
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "big", client.GeometryOptions{K: 3, M: 1})))
	})
}

func TestTheDefaultGeometrySurvivesAHost(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, want := range []struct{ servers, perHost, k, m int }{{3, 2, 1, 1}, {6, 3, 2, 2}, {6, 2, 4, 2}, {6, 6, 4, 2}} {
			cell := start(t, Options{Chunkds: want.servers, ServersPerHost: want.perHost}).Dial()
			v := got[client.VolumeInfo](t)(cell.CreateVolume(t.Context(), "v", client.VolumeOptions{Size: mib}))
			if v.K != want.k || v.M != want.m {
				t.Errorf("%d servers, %d on a host: got %d+%d, want %d+%d", want.servers, want.perHost, v.K, v.M, want.k, want.m)
			}
		}
	})
}
