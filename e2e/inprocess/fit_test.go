package inprocess

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
)

// cellOf starts a cell whose servers have about so many MiB for data. The least is 46.
func cellOf(t *testing.T, sizes ...int64) (*Cell, *client.Cell) {
	long(t)
	var disks sync.Map // by server; the servers start concurrently
	c := start(t, Options{Chunkds: len(sizes), DiskBytes: smallDisk + diskOverhead, Disk: func(server int) (vfs.FS, error) {
		disk, _ := disks.LoadOrStore(server, memfs.New(memfs.Options{Capacity: sizes[server%len(sizes)]*mib + diskOverhead}))
		return disk.(vfs.FS), nil
	}})
	return c, c.Dial()
}

// stored creates a volume and writes all of it. It returns once heartbeats have reported that.
func stored(t *testing.T, cell *client.Cell, name string, size, k, m int) {
	t.Helper()
	create(t, cell, name, int64(size), k, m)
	v := open(t, cell, name, writing)
	write(t, v, pattern(1, size), 0)
	closed(t, v)
	time.Sleep(5 * time.Second) // fake time
}

func described(t *testing.T, cell *client.Cell, name string) client.VolumeInfo {
	t.Helper()
	v, err := cell.Volume(t.Context(), name)
	succeeds(t, err)
	return v
}

func awaitRewrite(t *testing.T, c *Cell, cell *client.Cell, name string) {
	t.Helper()
	c.Within(time.Hour, name+" is rewritten", func() error {
		if v := described(t, cell, name); v.ReshapeBytes > 0 {
			return fmt.Errorf("%d bytes are left: %s", v.ReshapeBytes, v.WaitsFor)
		}
		return nil
	})
}

func anyContains(list []string, text string) bool {
	return slices.ContainsFunc(list, func(s string) bool { return strings.Contains(s, text) })
}

// warningsOf returns the warnings in the explanation of a volume, which must be healthy.
func warningsOf(t *testing.T, cell *client.Cell, name string) (list []string) {
	t.Helper()
	e, err := cell.ExplainVolume(t.Context(), name)
	if err != nil || !e.Healthy {
		t.Fatalf("%s is not healthy: %+v, %v", name, e.Findings, err)
	}
	for _, f := range e.Findings {
		if f.Warning {
			list = append(list, f.Text)
		}
	}
	return list
}

func TestASizeMustFitUnevenServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 400)
		failsSaying(t, "create", errOf(cell.CreateVolume(t.Context(), "v", client.VolumeOptions{Size: 300 * mib})), client.ErrNoSpace, "differ in size")
		create(t, cell, "v", 80*mib, 2, 1)
		succeeds(t, errOf(cell.CreateVolume(t.Context(), "thin", client.VolumeOptions{Size: 300 * mib, Overcommit: true})))
	})
}

func TestANarrowingDrainFinishesOrChangesNothing(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 48, 48, 48)
		stored(t, cell, "v", 8*mib, 2, 1)
		stored(t, cell, "more", 42*mib, 2, 1)
		freeze(t, cell, "v@s")
		succeeds(t, errOf(cell.CloneVolume(t.Context(), "v@s", "clone")))
		drain := client.DrainOptions{Server: uint64(c.Chunkds[2].ID()), Narrow: true}
		_, _, err := cell.Drain(t.Context(), drain)
		failsSaying(t, "a drain of 50 MiB to servers of 48", err, client.ErrNoSpace, "as 1+1")
		if v := described(t, cell, "v"); v.K != 2 {
			t.Fatalf("the refused drain has narrowed v to %d+%d", v.K, v.M)
		}
		succeeds(t, cell.RemoveVolume(t.Context(), "more", true))
		c.Eventually("the drain is accepted", func() error {
			_, _, err := cell.Drain(t.Context(), drain)
			return err
		})
		awaitRewrite(t, c, cell, "v")
		if v := described(t, cell, "clone"); v.K != 1 {
			t.Errorf("the clone is still %d+%d, too wide for two servers", v.K, v.M)
		}
	})
}

func TestADrainOrRemovalNeedsRoomOnTheRightServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 400, 96, 96, 48)
		stored(t, cell, "v", 52*mib, 1, 2)
		id := uint64(c.Chunkds[1].ID())
		failsSaying(t, "drain", errOf(cell.ChangeServer(t.Context(), id, client.DrainDevices)), client.ErrNoSpace, "no room")
		failsSaying(t, "remove", errOf(cell.ChangeServer(t.Context(), id, client.RemoveDevices)), client.ErrConflict, "no room")
		succeeds(t, errOf(cell.ChangeServer(t.Context(), uint64(c.Chunkds[3].ID()), client.DrainDevices)))
	})
}

func TestADrainDoesNotTakeReservedSpaceAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 48, 48, 48, 48)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		succeeds(t, errOf(cell.CreateVolume(t.Context(), "db", client.VolumeOptions{Size: 88 * mib, K: 2, M: 1, ReserveSpace: true})))
		id := uint64(c.Chunkds[3].ID())
		failsSaying(t, "drain", errOf(cell.ChangeServer(t.Context(), id, client.DrainDevices)), client.ErrNoSpace, "reserved")
		succeeds(t, errOf(cell.ReserveSpace(t.Context(), "db", false)))
		succeeds(t, errOf(cell.ChangeServer(t.Context(), id, client.DrainDevices)))
	})
}

func TestAChangeCountsThoseThatWereAcceptedBeforeIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 48)
		wider := client.GeometryOptions{K: 1, M: 2}
		stored(t, cell, "a", 24*mib, 2, 1)
		stored(t, cell, "b", 24*mib, 2, 1)
		freeze(t, cell, "a@s")
		defer closed(t, open(t, cell, "a@s", client.OpenOptions{})) // so the first change stays a promise
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "a", wider)))
		fails(t, "the second change", errOf(cell.SetGeometry(t.Context(), "b", wider)), client.ErrNoSpace)
	})
}

func TestAMoveNeedsRoomInItsTier(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 48, 48)
		c.AddChunkdIn(layout.Warm)
		c.AddChunkdIn(layout.Warm)
		stored(t, cell, "a", 24*mib, 1, 1)
		succeeds(t, errOf(cell.MoveVolume(t.Context(), "a", client.MoveOptions{Tier: "warm"})))
		c.Eventually("a has moved", func() error {
			if left := described(t, cell, "a").OffTierBytes; left > 0 {
				return fmt.Errorf("%d bytes are left", left)
			}
			return nil
		})
		stored(t, cell, "b", 26*mib, 1, 1)
		failsSaying(t, "move", errOf(cell.MoveVolume(t.Context(), "b", client.MoveOptions{Tier: "warm"})), client.ErrNoSpace, "the warm tier has")
		succeeds(t, errOf(cell.MoveVolume(t.Context(), "b", client.MoveOptions{Tier: "warm", Overcommit: true})))
		if why := described(t, cell, "b").WaitsFor; !strings.Contains(why, "the warm tier has") {
			t.Errorf("the move waits for %q, want room in the warm tier", why)
		}
	})
}

func TestOverwritesContinueUpToTheLimitThatStatusGives(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 48, 48, 48, 48)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		status, err := cell.Status(t.Context())
		succeeds(t, err)
		size := int(status.OverwriteLimitBytes/2) / mib * mib // as 2+2
		if size < 16*mib {
			t.Fatalf("the limit is %d bytes, want nearly half of the cell", status.OverwriteLimitBytes)
		}
		stored(t, cell, "v", size, 2, 2)
		id := uint64(c.Chunkds[3].ID())
		warned := func() (inStatus, byMaintenance bool) {
			status, err := cell.Status(t.Context())
			succeeds(t, err)
			_, warnings, err := cell.SetMaintenanceWithWarnings(t.Context(), id, time.Hour, false)
			if err != nil || status.Health != "healthy" {
				t.Fatalf("the cell is %s: %q, %v", status.Health, status.Problems, err)
			}
			return anyContains(status.Warnings, "with one server down"), anyContains(warnings, "run out of space")
		}
		stored(t, cell, "more", 4*mib, 2, 2)
		if inStatus, byMaintenance := warned(); !inStatus || !byMaintenance {
			t.Errorf("past the limit, status warns: %v; maintenance warns: %v", inStatus, byMaintenance)
		}
		succeeds(t, cell.RemoveVolume(t.Context(), "more", true))
		time.Sleep(5 * time.Second)
		if inStatus, byMaintenance := warned(); inStatus || byMaintenance {
			t.Errorf("below the limit, status warns: %v; maintenance warns: %v", inStatus, byMaintenance)
		}
		c.Chunkds[3].Kill()
		v, model := open(t, cell, "v", writing), pattern(1, size)
		overwriteRandomly(t, v, model, 2, 2*size, 256<<10, nil)
		holds(t, v, model, 0)
		closed(t, v)
	})
}

func TestACloneShowsTheToleranceOfWhatItInherits(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3})
		cell := c.Dial()
		stored(t, cell, "gold", mib, 1, 2)
		freeze(t, cell, "gold@v1")
		succeeds(t, errOf(cell.CloneVolume(t.Context(), "gold@v1", "payroll")))
		if v := described(t, cell, "payroll"); v.Tolerance != 2 || v.Weakest != "" {
			t.Errorf("a new clone of 1+2 has tolerance %d by %q", v.Tolerance, v.Weakest)
		}
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "gold", client.GeometryOptions{K: 2, M: 1, WeakenClones: true})))
		awaitRewrite(t, c, cell, "gold")
		if v := described(t, cell, "payroll"); v.M != 2 || v.Tolerance != 1 || v.Weakest != "2+1" || !v.WeakestInherited {
			t.Errorf("the clone is described as %+v, want tolerance 1 by inherited 2+1", v)
		}
		if warnings := warningsOf(t, cell, "payroll"); !anyContains(warnings, "1 server, not 2") {
			t.Errorf("explain warns %q", warnings)
		}
	})
}

func TestAGeometryChangeNamesTheReaderThatItWaitsFor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Client: client.Config{Owner: "gpu7"}})
		cell := c.Dial()
		stored(t, cell, "v", mib, 2, 1)
		freeze(t, cell, "v@s")
		_, _, err := cell.RollbackVolume(t.Context(), "v@s", false)
		succeeds(t, err)
		reader := open(t, cell, "v@s", client.OpenOptions{})
		v, err := cell.SetGeometry(t.Context(), "v", client.GeometryOptions{K: 1, M: 2})
		if err != nil || anyContains(v.Warnings, "origin") {
			t.Errorf("after a rollback the change warns %q, %v; it has no other origin than itself", v.Warnings, err)
		}
		if !strings.Contains(v.WaitsFor, "v@s is open by reader gpu7") || v.Tolerance != 1 || v.WeakestInherited {
			t.Errorf("it waits for %q with tolerance %d, inherited: %v", v.WaitsFor, v.Tolerance, v.WeakestInherited)
		}
		if warnings := warningsOf(t, cell, "v"); !anyContains(warnings, "gpu7") {
			t.Errorf("explain warns %q", warnings)
		}
		closed(t, reader)
		awaitRewrite(t, c, cell, "v")
		if v := described(t, cell, "v"); v.Tolerance != 2 || v.WaitsFor != "" {
			t.Errorf("afterwards it waits for %q with tolerance %d", v.WaitsFor, v.Tolerance)
		}
	})
}
