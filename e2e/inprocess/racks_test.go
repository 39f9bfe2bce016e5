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
	"strake/proto/pb"
)

const threeRacks = "any 1 rack, or any 2 servers"

func inRack(c *Cell, rack int) (servers []*Chunkd) {
	for i := rack; i < len(c.Chunkds); i += c.o.Racks {
		servers = append(servers, c.Chunkds[i])
	}
	return servers
}

// comesToLose waits until status says what the cell can lose, and has a warning with some words, or none of racks.
func comesToLose(t *testing.T, c *Cell, cell *client.Cell, text, warning string) {
	t.Helper()
	c.Within(15*time.Minute, "the cell can lose "+text, func() error {
		s, err := cell.Status(t.Context())
		warns := anyContains(s.Warnings, "loss of one rack")
		if err != nil || s.CanLoseText != text || warns != (warning != "") || warns && !anyContains(s.Warnings, warning) {
			return fmt.Errorf("it can lose %q, and warns of %q (%v)", s.CanLoseText, s.Warnings, err)
		}
		return nil
	})
}

func TestACellOfThreeRacksLosesEachInTurnWhileItIsWritten(t *testing.T) {
	bubble(t, func(t *testing.T) {
		const part = 6 * mib
		c := start(t, Options{Chunkds: 9, Racks: 3})
		cell, v := volume(t, c, 4*part, 4, 2)
		want := pattern(1, 4*part)
		write(t, v, want[:part], 0)
		for rack := range 3 {
			flush(t, v)
			comesToLose(t, c, cell, threeRacks, "")
			for _, s := range inRack(c, rack) {
				s.Kill()
			}
			written := (rack + 1) * part
			write(t, v, want[written:written+part], int64(written))
			holds(t, v, want[:written+part], 0)
			comesToLose(t, c, cell, "no server", "once the servers and devices that are down")
			for _, s := range inRack(c, rack) {
				s.Restart()
			}
		}
		comesToLose(t, c, cell, threeRacks, "")
		closed(t, v)
		holds(t, open(t, c.Dial(), "v", client.OpenOptions{}), want, 0)
	})
}

func TestDataFromAnOutageStaysWhereItIsWhileTheMovesArePaused(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 9, Racks: 3})
		cell, v := volume(t, c, 8*mib, 4, 2)
		pause := func(paused bool) {
			if _, err := pb.NewOperationsClient(cell.Internal().Leader()).PauseRackMoves(t.Context(), &pb.PauseRackMovesRequest{Paused: paused}); err != nil {
				t.Fatal(err)
			}
		}
		pause(true)
		for _, s := range inRack(c, 0) {
			s.Kill()
		}
		write(t, v, pattern(1, 8*mib), 0)
		closed(t, v)
		for _, s := range inRack(c, 0) {
			s.Restart()
		}
		time.Sleep(time.Minute)
		comesToLose(t, c, cell, "any 2 servers", "strake rebalance resume")
		pause(false)
		comesToLose(t, c, cell, threeRacks, "")
	})
}

// The writer first overwrites a tenth of its data, for which the rebuild leaves room, and then more than fits.
func TestWritersOutlastALongOutageOfARackAndTheCellRecovers(t *testing.T) {
	long(t)
	bubble(t, func(t *testing.T) {
		const size = 9 * smallDisk * 3 / 4 * 4 / 6
		c := start(t, Options{Chunkds: 9, Racks: 3, DiskBytes: smallDisk + diskOverhead, Timing: server.Timing{RebuildAfter: 10 * time.Second}})
		cell, v := volume(t, c, size, 4, 2)
		write(t, v, pattern(1, size), 0)
		flush(t, v)
		comesToLose(t, c, cell, threeRacks, "")
		for _, s := range inRack(c, 0) {
			s.Kill()
		}
		c.Within(time.Minute, "the rebuild leaves room", func() error {
			s, err := cell.Status(t.Context())
			if !anyContains(s.Problems, "leaves the remaining room to writes") {
				return fmt.Errorf("the problems are %q (%v)", s.Problems, err)
			}
			return nil
		})
		want, done := pattern(2, size), make(chan error)
		write(t, v, want[:size/10/mib*mib], 0)
		flush(t, v)
		go func() { done <- errOf(v.WriteAt(want, 0)) }()
		select {
		case err := <-done:
			t.Fatalf("an overwrite for which two racks have no room has not waited for the third: %v", err)
		case <-time.After(2 * time.Minute): // fake time
		}
		for _, s := range inRack(c, 0) {
			s.Restart()
		}
		succeeds(t, <-done)
		flush(t, v)
		comesToLose(t, c, cell, threeRacks, "")
		holds(t, v, want, 0)
	})
}

func TestADrainThatGivesUpARackMustBeAccepted(t *testing.T) {
	drainNeedsConsent(t, Options{Chunkds: 8, Racks: 3}, "rack", 2)
}

func TestADrainThatGivesUpAHostMustBeAccepted(t *testing.T) {
	drainNeedsConsent(t, Options{Chunkds: 8, ServersPerHost: 3}, "host", 7)
}

// drainNeedsConsent drains a server of a domain that has only two. The first server's domain has three.
func drainNeedsConsent(t *testing.T, o Options, domain string, number int) {
	bubble(t, func(t *testing.T) {
		c := start(t, o)
		cell, v := volume(t, c, mib, 4, 2)
		write(t, v, pattern(1, mib), 0)
		closed(t, v)
		id := uint64(c.Chunkds[number].ID())
		for _, narrow := range []bool{false, true} {
			_, _, err := cell.Drain(t.Context(), client.DrainOptions{Server: id, Narrow: narrow})
			if !errors.Is(err, errs.Conflict) || !strings.Contains(err.Error(), "loss of one "+domain) || !strings.Contains(errs.HintOf(err), "--yes") {
				t.Fatalf("a drain in the smallest %s: %v", domain, err)
			}
		}
		succeeds(t, cell.MayChangeServer(t.Context(), uint64(c.Chunkds[0].ID()), client.DrainDevices))
		_, _, err := cell.Drain(t.Context(), client.DrainOptions{Server: id, AtRisk: true})
		succeeds(t, err)
	})
}

func TestDataFromTheOutageOfAHostMovesOffTheOtherHosts(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 9, ServersPerHost: 3})
		cell, v := volume(t, c, 8*mib, 4, 2)
		for _, s := range c.Chunkds[:3] {
			s.Kill()
		}
		write(t, v, pattern(1, 8*mib), 0)
		flush(t, v)
		for _, s := range c.Chunkds[:3] {
			s.Restart()
		}
		comesToLose(t, c, cell, "any 1 host, or any 2 servers", "")
	})
}

// A cell in Kubernetes does this in the upgrade that gives it its nodes' labels.
func TestServersThatComeBackInZonesSpreadTheirData(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 8})
		cell, v := volume(t, c, 64*mib, 4, 2)
		want := pattern(1, 64*mib)
		write(t, v, want, 0)
		closed(t, v)
		for i, s := range c.Chunkds {
			c.Eventually("the server can stop", func() error { return mayStop(t, cell, false, s) })
			id := s.ID()
			s.Kill()
			s.Domain = fmt.Sprintf("zone-%d/rack/host-%d", i%3, i)
			s.Restart()
			if s.ID() != id {
				t.Fatalf("server %d came back as server %d", id, s.ID())
			}
		}
		comesToLose(t, c, cell, "any 1 zone, or any 2 servers", "")
		KillAll(c.Chunkds[0], c.Chunkds[3], c.Chunkds[6])
		holds(t, open(t, c.Dial(), "v", client.OpenOptions{}), want, 0)
	})
}

func TestStatusSaysWhyTwoRacksAreTooFew(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 8, Racks: 2})
		cell, v := volume(t, c, mib, 4, 2)
		write(t, v, pattern(1, mib), 0)
		comesToLose(t, c, cell, "any 2 servers", "use 3 racks with at least 2 servers each, or a geometry of --k 2 --m 2")
		if s, err := cell.Status(t.Context()); err != nil || s.Health != "healthy" || s.CanLose["rack"] != 0 || s.CanLose["server"] != 2 {
			t.Errorf("%+v (%v)", s, err)
		}
	})
}

// The volume's only data is in an open segment, and the leader still counts the killed server as up.
func TestNoServerMayStopRightAfterAnotherWasKilled(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{})
		cell, v := volume(t, c, mib, 4, 2)
		write(t, v, pattern(1, 4096), 0)
		if err := errors.Join(mayStop(t, cell, false, c.Chunkds[0]), mayStop(t, cell, true, c.Chunkds[:2]...)); err != nil {
			t.Fatal(err)
		}
		if err := mayStop(t, cell, true, c.Chunkds[:3]...); !errors.Is(err, errs.Conflict) {
			t.Errorf("three of six servers: %v", err)
		}
		c.Chunkds[1].Kill()
		if err := mayStop(t, cell, false, c.Chunkds[0]); !errors.Is(err, errs.Conflict) {
			t.Errorf("right after a kill: %v", err)
		}
	})
}

func TestANewLeaderPromisesNothingUntilItHasHeardFromTheServers(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{})
		cell, v := volume(t, c, mib, 4, 2)
		write(t, v, pattern(1, mib), 0)
		closed(t, v)
		if err := c.Metas[0].Stop(); err != nil {
			t.Fatal(err)
		}
		for _, s := range c.Chunkds {
			s.Kill()
		}
		c.Metas[0].Start()
		c.Eventually("the leader has stopped waiting for the servers", func() error {
			s, err := cell.Status(t.Context())
			if s.CanLose["server"] > 0 {
				t.Fatalf("with %d servers up, the cell can lose %s", s.ServersUp, s.CanLoseText)
			}
			if s.CanLoseText != "no server" {
				return fmt.Errorf("it can lose %q (%v)", s.CanLoseText, err)
			}
			return nil
		})
	})
}
