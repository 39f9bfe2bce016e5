package inprocess

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"strake/client"
)

// twoCells starts two cells on one network.
func twoCells(t *testing.T, chunkds int) (*Cell, *Cell) {
	c := start(t, Options{Chunkds: chunkds})
	return c, start(t, Options{Chunkds: chunkds, Network: c.o.Network})
}

// Both cells have a server 1, a device 1, a session 1 and a segment 1.
func TestNobodyIsServedByAnotherCellWhileItsOwnIsAway(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, other := twoCells(t, 3)
		create(t, other.Dial(), "v", mib, 2, 1)
		c.Address += "," + other.Address
		c.Chunkds[0].Kill()
		c.Chunkds[0].Restart()
		cell := c.Dial()
		defer cell.Abandon()
		if err := c.Metas[0].Stop(); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := cell.Volume(ctx, "v")
		fails(t, "a look at the other cell's volume", err, client.ErrUnavailable)
		turnedAway(c, "heartbeat failed")
	})
}

// turnedAway waits until the cell logs that a call has met another cell.
func turnedAway(c *Cell, call string) {
	line := regexp.MustCompile(call + ".*the caller belongs to cell")
	c.Eventually("another cell refuses: "+call, func() error {
		if !line.MatchString(c.log.String()) {
			return errors.New("the log does not say so")
		}
		return nil
	})
}

// The address of a chunk server passes to one of another cell, which has the same shards by name.
func TestNoCellTouchesAnothersShardsAtAnAddressOfItsOwn(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, other := twoCells(t, 2)
		cell, mine := volume(t, c, mib, 1, 1)
		_, theirs := volume(t, other, mib, 1, 1)
		for _, v := range []*client.Volume{mine, theirs} {
			write(t, v, pattern(1, 4096), 0)
			flush(t, v)
		}
		for i, s := range c.Chunkds {
			s.control.mu.Lock()
			s.control.target = other.Chunkds[i].control.address
			s.control.mu.Unlock()
			s.control.sever()
		}
		cell.Abandon()
		cell = c.Dial()
		if _, err := cell.Open(t.Context(), "v", forced); err == nil || !strings.Contains(err.Error(), "belongs to cell") {
			t.Fatalf("a take-over that reaches only strangers: %v", err)
		}
		c.Eventually("the volume is removed", func() error { return cell.RemoveVolume(t.Context(), "v", true) })
		turnedAway(c, "task=delete")
		write(t, theirs, pattern(2, 4096), 0)
		closed(t, theirs)
	})
}
