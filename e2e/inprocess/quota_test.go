package inprocess

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"strake/client"
)

// imported creates a 2+1 volume that is full of data.
func imported(t *testing.T, cell *client.Cell, name string, size int) {
	t.Helper()
	create(t, cell, name, int64(size), 2, 1)
	rewriteAll(t, cell, name, 1, size)
}

func rewriteAll(t *testing.T, cell *client.Cell, name string, seed uint64, size int) {
	t.Helper()
	v := open(t, cell, name, writing)
	write(t, v, pattern(seed, size), 0)
	closed(t, v)
}

// failsSaying checks an error's kind, and that its message or hint has some texts.
func failsSaying(t *testing.T, what string, err error, kind client.Kind, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if said := fmt.Sprint(err, "; ", client.HintOf(err)); client.KindOf(err) != kind || !strings.Contains(said, text) {
			t.Errorf("%s: got %s, want %v with %q", what, said, kind, text)
		}
	}
}

func TestATenantPastItsStoredQuotaGetsNothingNewUntilItFreesSpace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		for _, name := range []string{"v", "gone", "ckpt.run.s1.x"} {
			imported(t, acme, name, 4*mib)
		}
		succeeds(t, errOf(acme.CreateSnapshots(ctx, "v@s")), acme.RemoveVolume(ctx, "gone", false))
		rewriteAll(t, acme, "v", 2, 4*mib)
		info := got[client.TenantInfo](t)(admin.SetTenant(ctx, "acme", client.TenantChange{QuotaStored: new(uint64(22 * mib))}))
		for _, bytes := range []uint64{info.Charged.Live, info.Charged.Snapshots, info.Charged.Removed, info.Charged.Checkpoints} {
			if bytes < 6*mib || bytes > 7*mib {
				t.Fatalf("charged %+v, want 6 MiB of each", info.Charged)
			}
		}
		for what, err := range map[string]error{
			"create":   errOf(acme.CreateVolume(ctx, "w", client.VolumeOptions{Size: mib})),
			"clone":    errOf(acme.CloneVolume(ctx, "v@s", "w")),
			"snapshot": errOf(acme.CreateSnapshots(ctx, "v@t")),
			"tag":      errOf(admin.CreateTags(ctx, "acme/v@t")),
			"import":   acme.CheckImport(ctx, "v"),
		} {
			failsSaying(t, what, err, client.ErrNoSpace, "MiB in removed volumes", "quota is 22", "--now", "--quota-stored")
		}
		if said, err := acme.ExplainVolume(ctx, "v"); err != nil || said.Healthy || !strings.Contains(fmt.Sprint(said.Findings), "quota is 22") {
			t.Errorf("explain does not name the quota: %+v, %v", said, err)
		}
		create(t, admin, "neighbour", mib, 2, 1)
		_, _, rollback := acme.RollbackVolume(ctx, "v@s", false)
		succeeds(t, rollback, errOf(acme.UndeleteVolume(ctx, "gone", 0)), errOf(acme.CreateSnapshots(ctx, "ckpt.run.s1.x@data")))

		succeeds(t, acme.RemoveVolume(ctx, "gone", true))
		create(t, acme, "w", 64*mib, 2, 1) // at once, while the segments are being deleted
		err := writeUntilRefused(ctx, exportedAs(t, acme, "w"), 64*mib)
		failsSaying(t, "a write", err, client.ErrNoSpace, "MiB in snapshots", "snapshot ls")
	})
}

func TestADiscardMakesNoRoomBeyondTheStoredQuota(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		acme := dialTenant(t, c, "acme")
		imported(t, acme, "full", 16*mib)
		create(t, acme, "v", 64*mib, 2, 1)
		succeeds(t, errOf(c.Dial().SetTenant(ctx, "acme", client.TenantChange{QuotaStored: new(uint64(4 * mib))})))
		v := open(t, acme, "v", writing)
		for i := range int64(5) {
			succeeds(t, v.Discard(ctx, 63*mib, block))
			_, err := v.WriteAt(pattern(1, block), i*block)
			fails(t, "a write after a discard", err, client.ErrNoSpace)
		}
	})
}

func TestATenantCanFillItsStoredQuotaAndOverwriteIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		c := start(t, Options{Chunkds: 3})
		succeeds(t, errOf(c.Dial().CreateTenant(t.Context(), "acme", client.TenantChange{QuotaStored: new(uint64(24 * mib))})))
		v, model := filledVolume(t, dialTenant(t, c, "acme"), "v", 16*mib)
		overwriteRandomly(t, v, model, 1, 2*len(model), 16<<10, nil)
		holds(t, v, model, 0)
	})
}

func TestAReservationIsKeptFromTheTenantsOtherVolumes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		succeeds(t, errOf(admin.CreateTenant(ctx, "acme", client.TenantChange{QuotaStored: new(uint64(24 * mib))})),
			errOf(acme.CreateVolume(ctx, "v", client.VolumeOptions{Size: 8 * mib, K: 2, M: 1, ReserveSpace: true})))
		create(t, acme, "w", 64*mib, 2, 1)
		w := exportedAs(t, acme, "w")
		failsSaying(t, "a write", writeUntilRefused(ctx, w, 64*mib), client.ErrNoSpace, "have reserved 12", "--emergency-reserve")
		for seed := range uint64(3) {
			rewriteAll(t, acme, "v", seed, 8*mib)
		}
		// A file system at its tenant's quota needs a few writes to delete files.
		succeeds(t, errOf(admin.ReleaseEmergencyReserve(ctx, "acme/w", time.Hour)))
		diskWrite(t, w, pattern(1, mib), 60*mib, true)
	})
}

func TestASizeQuotaBoundsStoredBytesButNeverOverwrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3, Client: unattended}), t.Context()
		acme := dialTenant(t, c, "acme")
		succeeds(t, errOf(c.Dial().CreateTenant(ctx, "acme", client.TenantChange{QuotaBytes: new(uint64(4 * mib))})))
		imported(t, acme, "v", 4*mib)
		v := open(t, acme, "v", writing)
		for seed := range uint64(4) {
			write(t, v, pattern(seed, 4*mib), 0)
		}
		closed(t, v)
		if info := got[client.TenantInfo](t)(acme.LookUpTenant(ctx, "acme")); info.StoredBytes < info.StoredLimit || info.StoredLimit != 16*mib {
			t.Fatalf("%+v: too little garbage for this test", info)
		}
		succeeds(t, errOf(acme.CreateSnapshots(ctx, "v@s")), acme.RemoveVolume(ctx, "v", true)) // garbage causes no refusal

		for range 2 {
			imported(t, acme, "scratch", 4*mib)
			succeeds(t, acme.RemoveVolume(ctx, "scratch", false))
		}
		imported(t, acme, "scratch", 4*mib)
		failsSaying(t, "a snapshot", errOf(acme.CreateSnapshots(ctx, "scratch@s")), client.ErrNoSpace, "4 times its size quota")
		rewriteAll(t, acme, "scratch", 2, 4*mib)
		succeeds(t, acme.RemoveVolume(ctx, "scratch", false))
		fails(t, "a fourth volume", errOf(acme.CreateVolume(ctx, "scratch", client.VolumeOptions{Size: mib})), client.ErrNoSpace)
	})
}

func TestTheTimeForRemovedVolumesIsASetting(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		keep := func(d time.Duration, purge bool) error {
			return errOf(admin.SetCellSettings(ctx, client.CellChange{KeepRemoved: &d, Purge: purge}))
		}
		create(t, acme, "v", mib, 2, 1)
		succeeds(t, keep(10*time.Minute, false), acme.RemoveVolume(ctx, "v", false))
		if s := got[client.CellSettings](t)(acme.CellSettings(ctx)); s.KeepRemoved != 10*time.Minute {
			t.Errorf("got %+v", s)
		}
		fails(t, "as a tenant", errOf(acme.SetCellSettings(ctx, client.CellChange{KeepRemoved: new(time.Hour)})), client.ErrPermissionDenied)
		fails(t, "a negative time", keep(-time.Second, true), client.ErrInvalidArgument)
		fails(t, "years", keep(1000*24*time.Hour, true), client.ErrInvalidArgument)
		failsSaying(t, "a time that purges", keep(0, false), client.ErrConflict, "acme/v")
		succeeds(t, keep(5*time.Second, false))
		c.Within(time.Minute, "it is purged", func() error {
			if list, err := acme.RemovedVolumes(ctx, "v"); err != nil || len(list) > 0 {
				return errors.Join(err, errors.New("it is listed"))
			}
			return nil
		})
	})
}

func TestReservedSpaceIsCheckedAndKept(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 2, DiskBytes: 128 * mib}), t.Context()
		cell := c.Dial()
		reserved := func(name string, size int64) error {
			return errOf(cell.CreateVolume(ctx, name, client.VolumeOptions{Size: size, K: 1, M: 1, ReserveSpace: true}))
		}
		succeeds(t, reserved("v", 60*mib))
		failsSaying(t, "a second reservation", reserved("w", 60*mib), client.ErrNoSpace, "reserved for other volumes")
		fails(t, "the refused volume", errOf(cell.Volume(ctx, "w")), client.ErrNotFound)
		failsSaying(t, "growth", errOf(cell.ResizeVolume(ctx, "v", 115*mib, false)), client.ErrNoSpace, "reserve space")

		succeeds(t, cell.RemoveVolume(ctx, "v", false), reserved("w", 60*mib))
		if v := got[client.VolumeInfo](t)(cell.UndeleteVolume(ctx, "v", 0)); v.GuaranteedBytes != 0 || len(v.Warnings) != 1 {
			t.Errorf("undeleted without room for its reservation: %+v", v)
		}
		succeeds(t, errOf(cell.ReserveSpace(ctx, "w", false)), errOf(cell.ReserveSpace(ctx, "v", true)), cell.RemoveVolume(ctx, "v", false))
		time.Sleep(time.Second) // of the bubble's clock: the settings of a removed volume outlast sweeps
		if v := got[client.VolumeInfo](t)(cell.UndeleteVolume(ctx, "v", 0)); v.GuaranteedBytes < 120*mib {
			t.Errorf("undeleted with room for its reservation: %+v", v)
		}
		fillCell(t, cell, "filler")
		rewriteAll(t, cell, "v", 1, 60*mib)
	})
}

func TestAReservationMustFitTheQuotaAndTheTier(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, ctx := start(t, Options{Chunkds: 3}), t.Context()
		admin, acme := c.Dial(), dialTenant(t, c, "acme")
		succeeds(t, errOf(admin.CreateTenant(ctx, "acme", client.TenantChange{QuotaStored: new(uint64(20 * mib))})))
		create(t, acme, "v", 8*mib, 2, 1)
		create(t, acme, "w", 8*mib, 2, 1)
		succeeds(t, errOf(acme.ReserveSpace(ctx, "v", true)))
		failsSaying(t, "beyond the quota", errOf(acme.ReserveSpace(ctx, "w", true)), client.ErrNoSpace, "quota is 20")
		fails(t, "a lower quota", errOf(admin.SetTenant(ctx, "acme", client.TenantChange{QuotaStored: new(uint64(mib))})), client.ErrConflict)
		failsSaying(t, "an empty tier", errOf(acme.MoveVolume(ctx, "v", client.MoveOptions{Tier: "warm"})), client.ErrNoSpace, "warm tier")
		fails(t, "another tenant's volume", errOf(dialTenant(t, c, "other").ReserveSpace(ctx, "acme/v", false)), client.ErrNotFound)
	})
}

func TestAnAdministratorReleasesTheEmergencyReserveForATime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		// The first release is 0.5% of the cell, less what others have already taken from the reserve.
		c, ctx := start(t, Options{Chunkds: 2, DiskBytes: 192 * mib}), t.Context()
		cell := c.Dial()
		create(t, cell, "acme/v", 16*mib, 1, 1)
		fillCell(t, cell, "filler")
		d := exportedAs(t, cell, "acme/v")
		failsSaying(t, "a write", writeUntilRefused(ctx, d, 16*mib), client.ErrNoSpace, "--emergency-reserve")
		fails(t, "as a tenant", errOf(dialTenant(t, c, "acme").ReleaseEmergencyReserve(ctx, "v", time.Minute)), client.ErrPermissionDenied)
		fails(t, "for days", errOf(cell.ReleaseEmergencyReserve(ctx, "acme/v", 48*time.Hour)), client.ErrInvalidArgument)
		warned := func() bool {
			s, err := cell.Status(ctx)
			succeeds(t, err)
			return strings.Contains(strings.Join(s.Warnings, "\n"), "acme/v may use the emergency reserve")
		}
		if v := got[client.VolumeInfo](t)(cell.ReleaseEmergencyReserve(ctx, "acme/v", 20*time.Second)); v.EmergencyUntil.IsZero() || !warned() {
			t.Errorf("released until %v; status warns: %v", v.EmergencyUntil, warned())
		}
		diskWrite(t, d, pattern(1, mib/2), 15*mib, true)
		time.Sleep(21 * time.Second) // of the bubble's clock
		if warned() {
			t.Error("status still warns")
		}
	})
}

func TestWaitingWritesCannotUseUpTheEmergencyReserve(t *testing.T) {
	for name, quota := range map[string]uint64{"cell": 0, "quota": 16 * mib} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				long(t)
				c, ctx := start(t, Options{Chunkds: 2, DiskBytes: 128 * mib}), t.Context()
				cell := c.Dial()
				succeeds(t, errOf(cell.CreateTenant(ctx, "acme", client.TenantChange{QuotaStored: &quota})))
				create(t, cell, "acme/v", 100*mib, 1, 1)
				release := func() error { return errOf(cell.ReleaseEmergencyReserve(ctx, "acme/v", time.Hour)) }
				succeeds(t, release())
				d := exportedAs(t, cell, "acme/v")
				failsSaying(t, "a write", writeUntilRefused(ctx, d, 100*mib), client.ErrNoSpace, "detach acme/v --force")
				if s := got[client.CellStatus](t)(cell.Status(ctx)); !strings.Contains(fmt.Sprint(s.Problems, s.Warnings), "acme/v get no space") {
					t.Errorf("status does not name the volume: %q %q", s.Problems, s.Warnings)
				}
				fails(t, "a second release under the same writer", release(), client.ErrConflict)
				succeeds(t, d.Close(ctx), release())
				diskWrite(t, exportedAs(t, cell, "acme/v"), pattern(1, mib*3/4), 99*mib, true)
			})
		})
	}
}

func TestAReservationOutlastsSnapshots(t *testing.T) {
	bubble(t, func(t *testing.T) {
		long(t)
		c, ctx := start(t, Options{Chunkds: 2, DiskBytes: 96 * mib}), t.Context()
		cell := c.Dial()
		succeeds(t, errOf(cell.CreateVolume(ctx, "v", client.VolumeOptions{Size: 16 * mib, K: 1, M: 1, ReserveSpace: true})))
		rewriteAll(t, cell, "v", 1, 16*mib)
		freeze(t, cell, "v@fits")
		fillCell(t, cell, "filler")
		rewriteAll(t, cell, "v", 2, 16*mib)
		failsSaying(t, "a snapshot", errOf(cell.CreateSnapshots(ctx, "v@s")), client.ErrNoSpace, "could not keep its reservation")
		rewriteAll(t, cell, "v", 3, 16*mib)
	})
}

func TestAListingSaysWhatEachSnapshotFrees(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell, ctx := start(t, Options{Chunkds: 3}).Dial(), t.Context()
		create(t, cell, "v", 4*mib, 2, 1)
		for i, size := range []int{4 * mib, 4 * mib, block, 4 * mib, 4 * mib} {
			rewriteAll(t, cell, "v", uint64(i), size)
			succeeds(t, errOf(cell.CreateSnapshots(ctx, fmt.Sprint("v@s", i))))
		}
		succeeds(t, errOf(cell.CloneVolume(ctx, "v@s3", "clone")))
		v := open(t, cell, "v", writing)
		write(t, v, pattern(9, 4*mib), 0)
		succeeds(t, errOf(v.Clean(ctx)))
		closed(t, v)
		time.Sleep(10 * time.Second) // of the bubble's clock, until nothing changes
		list, _, err := cell.SnapshotsWithSpace(ctx, "v", 0, 0, false)
		if err != nil || len(list) != 5 || list[0].FreesBytes+list[0].CleanableBytes < 6*mib {
			t.Fatalf("got %+v, %v", list, err)
		}
		for _, s := range list {
			if one := got[client.SnapshotInfo](t)(cell.Snapshot(ctx, s.Name)); one.FreesBytes != s.FreesBytes || one.CleanableBytes != s.CleanableBytes {
				t.Errorf("%s frees %d+%d in the list, and %d+%d alone", s.Name, s.FreesBytes, s.CleanableBytes, one.FreesBytes, one.CleanableBytes)
			}
		}
	})
}
