package inprocess

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"strake/client"
)

// checkpointed makes a writer record a map checkpoint, by giving its collector something to do.
func checkpointed(t *testing.T, v *client.Volume) {
	t.Helper()
	for range 2 {
		write(t, v, pattern(1, 4*mib), 0)
		flush(t, v)
	}
	succeeds(t, errOf(v.Clean(t.Context())))
}

// fillUp writes a volume from an offset until the cell refuses. It returns how far it got, and the refusal.
func fillUp(t *testing.T, cell *client.Cell, name string, from int64) (end int64, err error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour) // fake time
	defer cancel()
	v, piece := open(t, cell, name, writing), pattern(2, mib/4)
	defer v.Close() // It repeats the refusal.
	for end = from; end < v.Size(); end += int64(len(piece)) {
		_, err = v.WriteDurable(ctx, piece, end)
		if err != nil {
			break
		}
	}
	fails(t, "a write to the full cell", err, client.ErrNoSpace)
	return end, err
}

func thin(t *testing.T, cell *client.Cell, name string, k, m int) {
	t.Helper()
	succeeds(t, errOf(cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: 400 * mib, K: k, M: m, Overcommit: true})))
}

func createReserved(t *testing.T, cell *client.Cell, name string, size int64, k, m int) error {
	return errOf(cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: size, K: k, M: m, ReserveSpace: true}))
}

func TestWhatWasWrittenSinceTheLastCheckpointIsNoGarbage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 48)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		thin(t, cell, "v", 2, 1)
		v := open(t, cell, "v", writing)
		checkpointed(t, v)
		write(t, v, pattern(2, 56*mib), 4*mib)
		closed(t, v)
		if got := described(t, cell, "v").GarbageBytes; got > 8*mib {
			t.Errorf("%d MiB count as garbage, but only 4 MiB were ever overwritten", got/mib)
		}
		fails(t, "a reservation of 40 MiB beside 60", createReserved(t, cell, "db", 40*mib, 2, 1), client.ErrNoSpace)
		status, err := cell.Status(t.Context())
		if err != nil || status.LiveBytes < 85*mib {
			t.Errorf("status counts %d MiB of live data with parity, want 90: %v", status.LiveBytes/mib, err)
		}
	})
}

func TestWhatASnapshotHoldsIsNoGarbage(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 48)
		stored(t, cell, "v", 40*mib, 2, 1)
		freeze(t, cell, "v@s")
		v := open(t, cell, "v", writing)
		for at := int64(0); at < 40*mib; at += mib / 4 {
			write(t, v, pattern(2, mib/8), at)
		}
		checkpointed(t, v)
		closed(t, v)
		fails(t, "a reservation of 24 MiB beside 60", createReserved(t, cell, "db", 24*mib, 2, 1), client.ErrNoSpace)
	})
}

func TestWhatANewGeometrySavesCountsOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 48)
		create(t, cell, "v", 32*mib, 1, 2)
		v := open(t, cell, "v", writing)
		write(t, v, pattern(1, 32*mib), 0)
		checkpointed(t, v)
		closed(t, v)
		freeze(t, cell, "v@s")
		defer closed(t, open(t, cell, "v@s", client.OpenOptions{})) // so the change stays a promise
		time.Sleep(5 * time.Second)                                 // fake time, for heartbeats to report the devices' use
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "v", client.GeometryOptions{K: 2, M: 1})))
		fails(t, "a reservation of 54 MiB beside 32", createReserved(t, cell, "db", 54*mib, 2, 1), client.ErrNoSpace)
	})
}

func TestADrainDoesNotTakeMoreFromAReservationThatLacksALittle(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 48, 48, 48, 48)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		succeeds(t, createReserved(t, cell, "db", 80*mib, 2, 1))
		thin(t, cell, "other", 2, 1)
		_, _ = fillUp(t, cell, "other", 0)
		// Map pages and relocations may take a little more than writes. So may an emergency.
		succeeds(t, errOf(cell.ReleaseEmergencyReserve(t.Context(), "other", time.Hour)))
		_, _ = fillUp(t, cell, "other", 100*mib)
		time.Sleep(5 * time.Second)
		_, _, err := cell.Drain(t.Context(), client.DrainOptions{Server: uint64(c.Chunkds[3].ID())})
		failsSaying(t, "drain", err, client.ErrNoSpace, "reserved")
	})
}

func TestTheLimitForOverwritesCountsReservations(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, cell := cellOf(t, 64, 64, 64, 64)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		succeeds(t, createReserved(t, cell, "db", 24*mib, 2, 2))
		status, err := cell.Status(t.Context())
		succeeds(t, err)
		size := int(status.OverwriteLimitBytes/2) / mib * mib // as 2+2
		stored(t, cell, "v", size, 2, 2)
		stored(t, cell, "more", 4*mib, 2, 2)
		_, warnings, err := cell.SetMaintenanceWithWarnings(t.Context(), uint64(c.Chunkds[3].ID()), time.Hour, false)
		if err != nil || !anyContains(warnings, "run out of space") || !anyContains(warnings, "reserv") {
			t.Errorf("past the limit, maintenance warns %q, %v", warnings, err)
		}
		succeeds(t, cell.RemoveVolume(t.Context(), "more", true))
		time.Sleep(5 * time.Second)
		c.Chunkds[3].Kill()
		v := open(t, cell, "v", writing)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute) // less than the delay of the rebuild
		defer cancel()
		for at := int64(0); at < int64(size); at += mib {
			if _, err := v.WriteDurable(ctx, pattern(2, mib), at); err != nil {
				c.Chunkds[3].Restart()
				t.Fatalf("the overwrite stopped after %d of %d MiB: %v", at/mib, size/mib, err)
			}
		}
		closed(t, v)
	})
}

func TestThinWritesLeaveTheRoomOfWorkThatWasAccepted(t *testing.T) {
	narrow := func(t *testing.T, c *Cell, cell *client.Cell) error {
		_, _, err := cell.Drain(t.Context(), client.DrainOptions{Server: uint64(c.Chunkds[2].ID()), Narrow: true})
		return err
	}
	widen := func(t *testing.T, _ *Cell, cell *client.Cell) error {
		return errOf(cell.SetGeometry(t.Context(), "v", client.GeometryOptions{K: 1, M: 2}))
	}
	for _, test := range []struct {
		name, writer string
		accept       func(*testing.T, *Cell, *client.Cell) error
	}{{"drain", "other", narrow}, {"geometry", "other", widen}, {"own writes", "v", widen}} {
		t.Run(test.name, func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				c, cell := cellOf(t, 96, 96, 96) // The rules for space need devices of 128 MiB, with their logs.
				stored(t, cell, "v", 24*mib, 2, 1)
				freeze(t, cell, "v@s")
				succeeds(t, errOf(cell.ResizeVolume(t.Context(), "v", 96*mib, false)))
				thin(t, cell, "other", 1, 1)
				reader := open(t, cell, "v@s", client.OpenOptions{})
				succeeds(t, test.accept(t, c, cell))
				end, err := fillUp(t, cell, test.writer, 24*mib)
				failsSaying(t, "the last write", err, client.ErrNoSpace, "needed to finish")
				if written := end - 24*mib; written < 58*mib {
					t.Errorf("only %d MiB were written, and about 61 fit beside the rewrite", written/mib)
				}
				closed(t, reader)
				time.Sleep(5 * time.Minute) // fake time
				if v := described(t, cell, "v"); v.ReshapeBytes > 0 {
					t.Errorf("%d bytes were not rewritten: %s", v.ReshapeBytes, v.WaitsFor)
				}
			})
		})
	}
}

func TestARewriteThatCannotFinishKeepsNoRoomFromWrites(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 48)
		stored(t, cell, "v", 56*mib, 2, 1)
		freeze(t, cell, "v@s")
		defer closed(t, open(t, cell, "v@s", client.OpenOptions{}))
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "v", client.GeometryOptions{K: 1, M: 2, Overcommit: true})))
		stored(t, cell, "other", 24*mib, 2, 1)
	})
}

func TestGarbageAloneDoesNotMakeACellDegraded(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		_, cell, sizeFor := smallCell(t)
		thin(t, cell, "v", 2, 1)
		v, model := open(t, cell, "v", writing), pattern(1, sizeFor(70))
		write(t, v, model, 0)
		problems := func() []string {
			time.Sleep(time.Second) // fake time
			status, err := cell.Status(t.Context())
			succeeds(t, err)
			return status.Problems
		}
		overwriteRandomly(t, v, model, 2, 2*len(model), 256<<10, func() {
			if list := problems(); len(list) > 0 {
				t.Fatalf("at 70 %%, the cell has the problems %q", list)
			}
		})
		write(t, v, pattern(3, sizeFor(17)), int64(len(model)))
		flush(t, v)
		time.Sleep(15 * time.Second)
		if list := problems(); !anyContains(list, "% full") {
			t.Errorf("at 87 %%, the cell has the problems %q", list)
		}
		closed(t, v)
	})
}

func TestRebuildStatusNamesTheReaderThatADrainWaitsFor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Client: client.Config{Owner: "gpu7"}})
		cell := c.Dial()
		stored(t, cell, "v", mib, 2, 1)
		freeze(t, cell, "v@s")
		defer closed(t, open(t, cell, "v@s", client.OpenOptions{}))
		_, _, err := cell.Drain(t.Context(), client.DrainOptions{Server: uint64(c.Chunkds[2].ID()), Narrow: true})
		succeeds(t, err)
		time.Sleep(30 * time.Second) // fake time, for the planner to look at every segment
		r, err := cell.Rebuild(t.Context())
		if err != nil || r.Homeless > 0 || !strings.Contains(r.HeldUpBy, "v@s is open by reader gpu7") {
			t.Errorf("%d segments lack a device, and the drain is held up by %q: %v", r.Homeless, r.HeldUpBy, err)
		}
	})
}

func TestAGeometryThatNeedsMoreServersSaysSo(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 3}).Dial()
		stored(t, cell, "v", mib, 2, 1)
		succeeds(t, createReserved(t, cell, "db", mib, 2, 1))
		for _, name := range []string{"v", "db"} {
			_, err := cell.SetGeometry(t.Context(), name, client.GeometryOptions{K: 4, M: 1})
			failsSaying(t, name, err, client.ErrInvalidArgument, "needs 5 servers")
		}
	})
}

func TestAThinVolumeIsToldWhatCanReallyBeWritten(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 48, 48)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		succeeds(t, createReserved(t, cell, "db", 40*mib, 2, 1))
		v, err := cell.CreateVolume(t.Context(), "v", client.VolumeOptions{Size: 400 * mib, K: 2, M: 1, Overcommit: true})
		succeeds(t, err)
		var told float64
		for _, warning := range v.Warnings {
			_, _ = fmt.Sscanf(warning, "at most %f MiB", &told) // The other warnings do not match.
		}
		end, _ := fillUp(t, cell, "v", 0)
		if written := float64(end) / mib; told < written || told > written+4 {
			t.Errorf("%.1f MiB were written after the warnings %q", written, v.Warnings)
		}
	})
}

func TestARefusalNamesItsMargin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, cell := cellOf(t, 48, 64, 80, 96, 112)
		time.Sleep(5 * time.Second) // fake time, for heartbeats to report the devices' use
		err := createReserved(t, cell, "db", 208*mib, 2, 1)
		failsSaying(t, "reserve", err, client.ErrNoSpace, "margin")
		hint := client.HintOf(err)
		if strings.Contains(hint, "end a reservation") {
			t.Errorf("the hint is %q, but the cell has no reservation", hint)
		}
	})
}

func TestARolledBackVolumeIsNotCalledAClone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 3, Client: client.Config{Owner: "gpu7"}})
		cell := c.Dial()
		stored(t, cell, "rb", 8*mib, 2, 1)
		freeze(t, cell, "rb@a")
		v := open(t, cell, "rb", writing)
		write(t, v, pattern(2, mib), 0)
		closed(t, v)
		_, _, err := cell.RollbackVolume(t.Context(), "rb@a", false)
		succeeds(t, err)
		succeeds(t, errOf(cell.SetGeometry(t.Context(), "rb", client.GeometryOptions{K: 1, M: 2})))
		c.Within(time.Hour, "rb is rewritten", func() error {
			info := described(t, cell, "rb")
			if strings.Contains(info.WaitsFor, "clone") {
				t.Fatalf("the change waits because %q", info.WaitsFor)
			}
			if info.ReshapeBytes > 0 {
				return fmt.Errorf("%d bytes are left", info.ReshapeBytes)
			}
			return nil
		})
	})
}

func TestLoweringParityNamesARemovedClone(t *testing.T) {
	bubble(t, func(t *testing.T) {
		cell := start(t, Options{Chunkds: 3}).Dial()
		stored(t, cell, "gold", mib, 1, 2)
		freeze(t, cell, "gold@v1")
		succeeds(t, errOf(cell.CloneVolume(t.Context(), "gold@v1", "payroll")))
		succeeds(t, cell.RemoveVolume(t.Context(), "payroll", false))
		_, err := cell.SetGeometry(t.Context(), "gold", client.GeometryOptions{K: 2, M: 1})
		if !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "payroll (removed)") {
			t.Errorf("got %v, want a conflict that names the clone", err)
		}
	})
}
