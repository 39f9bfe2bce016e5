package inprocess

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
)

// tiered starts a cell with hot and warm servers.
func tiered(t *testing.T, hot, warm int) *Cell {
	c := start(t, Options{Chunkds: hot, Metas: 3})
	for range warm {
		c.AddChunkdIn(layout.Warm)
	}
	c.WaitUp(c.Dial(), hot+warm)
	return c
}

// onlyIn waits until one tier stores all data, and returns its status.
func onlyIn(t *testing.T, c *Cell, cell *client.Cell, tier layout.Tier) (status client.TierStatus) {
	t.Helper()
	c.Eventually("all data is "+tier.String(), func() error {
		s, err := cell.Status(t.Context())
		if err != nil || len(s.Tiers) != 2 || s.Tiers[tier].UsedBytes == 0 || s.Tiers[1-tier].UsedBytes > 0 {
			return fmt.Errorf("%+v %v", s.Tiers, err)
		}
		status = s.Tiers[tier]
		return nil
	})
	return status
}

func TestAVolumeMovesBetweenTiersWhileItIsInUse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := tiered(t, 3, 3)
		cell, v := volume(t, c, 32*mib, 2, 1)
		old, want := pattern(1, 10*mib), pattern(2, 12*mib)
		write(t, v, old, 0)
		freeze(t, cell, "v@a")
		write(t, v, want[:mib], 0)
		freeze(t, cell, "v@b")
		closed(t, v)
		if _, _, err := cell.RollbackVolume(t.Context(), "v@a", false); err != nil { // v@b now belongs to a former branch
			t.Fatal(err)
		}
		onlyIn(t, c, cell, layout.Hot)

		v = open(t, cell, "v", writing)
		write(t, v, want[:4*mib], 0)
		info, err := cell.MoveVolume(t.Context(), "v", client.MoveOptions{Tier: " Warm"})
		if err != nil || info.Tier != "warm" || info.OffTierBytes < 15*mib {
			t.Fatalf("%+v %v", info, err)
		}
		for _, m := range c.Metas { // one of them leads
			if err := m.Stop(); err != nil {
				t.Fatal(err)
			}
			m.Start()
		}
		write(t, v, want[4*mib:], 4*mib)
		holds(t, v, want, 0)
		closed(t, v)
		if s := onlyIn(t, c, cell, layout.Warm); s.Devices != 3 || s.Volumes != 1 {
			t.Errorf("the warm tier is %+v", s)
		}
		if info, err = cell.Volume(t.Context(), "v"); err != nil || info.OffTierBytes != 0 {
			t.Errorf("%+v %v", info, err)
		}
		KillAll(c.Chunkds[:3]...)
		frozenAs(t, cell, "v", want, 0)
		frozenAs(t, cell, "v@a", old, 0)
		frozenAs(t, cell, "v@b", slices.Concat(want[:mib], old[mib:]), 0)
	})
}

func TestARebuildUsesTheOtherTierUntilItsOwnHasAPlace(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := tiered(t, 1, 3)
		cell := c.Dial()
		if _, err := cell.CreateVolume(t.Context(), "v", client.VolumeOptions{Size: 8 * mib, Tier: "warm"}); err != nil {
			t.Fatal(err)
		}
		v, want := open(t, cell, "v", writing), pattern(1, 4*mib)
		write(t, v, want, 0)
		closed(t, v)
		onlyIn(t, c, cell, layout.Warm)

		servers, err := cell.Servers(t.Context())
		if err != nil || servers[1].Devices[0].Tier != "warm" {
			t.Fatalf("%+v %v", servers, err)
		}
		c.Chunkds[1].Kill()
		c.WaitUp(cell, 3)
		if err := cell.ChangeDevice(t.Context(), servers[1].Devices[0].ID, client.RemoveDevices); err != nil {
			t.Fatal(err)
		}
		c.Eventually("the lost shards are rebuilt on the hot device", func() error {
			s, err := cell.Status(t.Context())
			if info, _ := cell.Volume(t.Context(), "v"); err != nil || s.SegmentsDegraded > 0 || info.OffTierBytes == 0 {
				return fmt.Errorf("%+v %+v %v", s, info, err)
			}
			return nil
		})
		c.AddChunkdIn(layout.Warm)
		onlyIn(t, c, cell, layout.Warm)
		frozenAs(t, cell, "v", want, 0)
	})
}

func TestEachTierAdmitsOnlyWhatItCanHold(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 4, DiskBytes: 256 * mib})
		cell, ctx := c.Dial(), t.Context()
		refused := func(what string, err, kind error, text string) {
			t.Helper()
			if fails(t, what, err, kind); err == nil || !strings.Contains(err.Error(), text) {
				t.Errorf("%s: %v, want %q in it", what, err, text)
			}
		}
		_, err := cell.CreateVolume(ctx, "w", client.VolumeOptions{Size: mib, Tier: "warm"})
		refused("no warm servers", err, client.ErrInvalidArgument, "the warm tier has 0")
		_, err = cell.CreateVolume(ctx, "w", client.VolumeOptions{Size: mib, Tier: "cold"})
		refused("an unknown tier", err, client.ErrInvalidArgument, `"cold"`)

		c.AddChunkdIn(layout.Warm)
		c.AddChunkdIn(layout.Warm)
		create(t, cell, "wide", mib, 2, 2)
		create(t, cell, "large", 400*mib, 1, 1)
		_, err = cell.MoveVolume(ctx, "wide", client.MoveOptions{Tier: "warm"})
		refused("too few servers", err, client.ErrInvalidArgument, "the warm tier has 2")
		_, err = cell.MoveVolume(ctx, "large", client.MoveOptions{Tier: "warm"})
		refused("too little space", err, client.ErrNoSpace, "the warm tier's capacity")
		_, err = cell.CreateVolume(ctx, "huge", client.VolumeOptions{Size: 600 * mib, K: 1, M: 1})
		refused("space of both tiers", err, client.ErrNoSpace, "the hot tier's capacity")
		if _, err = cell.MoveVolume(ctx, "large", client.MoveOptions{Tier: "warm", Overcommit: true}); err != nil {
			t.Error(err)
		}
	})
}

func TestReservationsAreAdmittedAgainstTheirTier(t *testing.T) {
	long(t)
	c := start(t, Options{Chunkds: 2}) // on real time, which a calibration measures
	c.AddChunkdIn(layout.Warm)
	c.AddChunkdIn(layout.Warm)
	cell, ctx := c.Dial(), t.Context()
	for _, s := range c.Chunkds[:2] {
		if _, err := cell.Calibrate(ctx, uint64(s.ID()), 200*time.Millisecond); err != nil {
			t.Fatal(err)
		}
	}
	want := client.Reservation{Job: "a", Class: "training", Rate: client.Rate{Bytes: 1 << 20}, TTL: time.Hour}
	c.Eventually("the hot tier admits it", func() error { _, err := cell.Reserve(ctx, want, false); return err })
	want.Job, want.Tier = "b", "warm"
	got, err := cell.Reserve(ctx, want, true)
	if err != nil || got.Fits || got.Unmeasured != 2 || got.Reserved != (client.Rate{}) {
		t.Errorf("the warm tier, which is not measured: %+v %v", got, err)
	}
}
