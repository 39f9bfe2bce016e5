package inprocess

import (
	"context"
	"errors"
	"regexp"
	"testing"
	"time"

	"strake/client"
)

// Both cells have a server 1, a device 1, a session 1 and a segment 1.
func TestNobodyIsServedByAnotherCellWhileItsOwnIsAway(t *testing.T) {
	c, other := Start(t, Options{Chunkds: 3}), Start(t, Options{Chunkds: 3})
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
	turnedAway := regexp.MustCompile("heartbeat failed.*the caller belongs to cell")
	c.Eventually("the chunk server is turned away", func() error {
		if !turnedAway.MatchString(c.log.String()) {
			return errors.New("its log does not say so")
		}
		return nil
	})
}
