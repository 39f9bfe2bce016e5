package inprocess

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/meta/server"
)

// comesToAdvise waits until a problem or a warning of status has some words, and returns that status.
func comesToAdvise(t *testing.T, c *Cell, cell *client.Cell, words string) (s client.CellStatus) {
	t.Helper()
	c.Within(time.Minute, "status says "+words, func() (err error) {
		s, err = cell.Status(t.Context())
		if !anyContains(s.Problems, words) && !anyContains(s.Warnings, words) {
			return fmt.Errorf("it says %q and %q (%v)", s.Problems, s.Warnings, err)
		}
		return nil
	})
	return s
}

func TestARackIsNotGivenUpWhileNoServerCanTakeItsShards(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const size = 6 * smallDisk / 2 * 4 / 6
		c := start(t, Options{Chunkds: 6, Racks: 3, DiskBytes: smallDisk + diskOverhead, Timing: server.Timing{RebuildAfter: 10 * time.Second}})
		cell, v := volume(t, c, size, 4, 2)
		write(t, v, pattern(1, size), 0)
		closed(t, v)
		rack := inRack(c, 0)
		id := uint64(rack[0].ID())
		KillAll(rack...)
		s := comesToAdvise(t, c, cell, "the rebuild is stuck")
		if !anyContains(s.Problems, "a 4+2 segment needs 6 servers, and only 4 can take shards") || anyContains(s.Problems, "device replace") {
			t.Errorf("the problems are %q", s.Problems)
		}
		_, err := cell.ChangeServer(t.Context(), id, client.RemoveDevices)
		if !errors.Is(err, errs.Conflict) || !strings.Contains(errs.HintOf(err), "--at-risk") {
			t.Errorf("replacing a server of the rack: %v", err)
		}

		_, err = cell.ChangeServer(t.Context(), id, client.RemoveAtRisk)
		succeeds(t, err)
		comesToAdvise(t, c, cell, "is down, and its devices were replaced\nstart it with new, empty drives")
		rack[0].Restart()
		comesToAdvise(t, c, cell, "was replaced, and cannot return\nrestart its server with a new, empty drive")
	})
}

func TestStatusSuspectsTheNameOfAZoneWithOneServer(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 6, Racks: 3})
		cell, _ := volume(t, c, mib, 4, 2)
		c.Chunkds[0].Kill()
		c.Chunkds[0].Domain = "typo/r/h"
		c.Chunkds[0].Restart()
		comesToAdvise(t, c, cell, "check the --domain of the server that is alone in its zone")
	})
}

func TestStatusDoesNotCountADrainedServerInItsRack(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 8, Racks: 3})
		cell, _ := volume(t, c, mib, 4, 2)
		o := client.DrainOptions{Server: uint64(c.Chunkds[2].ID())}
		_, _, err := cell.Drain(t.Context(), o)
		const rack = "zone/rack-2"
		if err == nil || !strings.Contains(err.Error(), "too few servers would be left in "+rack) {
			t.Errorf("the drain says %v", err)
		}
		o.AtRisk = true
		_, _, err = cell.Drain(t.Context(), o)
		succeeds(t, err)
		comesToAdvise(t, c, cell, fmt.Sprintf("%q has 1 server", rack))
	})
}
