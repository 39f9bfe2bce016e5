package inprocess

import (
	"context"
	"testing"
	"time"

	"strake/client"
)

// Under this limit the copy of the tail would take most of a minute.
func TestALimitOnBackgroundHoldsNoRecoveryUp(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := start(t, Options{Chunkds: 4})
		next := c.Dial()
		class, err := next.Class(t.Context(), "background")
		if err != nil {
			t.Fatal(err)
		}
		class.Reservation, class.Limit = client.Rate{}, client.Rate{Bytes: 256 << 10}
		if _, err := next.SetClass(t.Context(), class); err != nil {
			t.Fatal(err)
		}
		limit(t, c, next, client.Rate{Bytes: 1 << 30}) // who knows this one knows the one before
		first, v := volume(t, c, 64*mib, 2, 1)
		want := pattern(7, 4*mib)
		write(t, v, want, 0)
		flush(t, v)
		first.Abandon()
		gone := segments(t, c, "v")[0].Placements[0].Server
		for _, s := range c.Chunkds {
			if uint64(s.ID()) == gone {
				s.Kill()
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), slow*10*time.Second)
		defer cancel()
		if v, err = next.Open(ctx, "v", forced); err != nil {
			t.Fatal(err)
		}
		holds(t, v, want, 0)
		closed(t, v)
	})
}
