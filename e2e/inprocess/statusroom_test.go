package inprocess

import (
	"fmt"
	"testing"
	"time"

	"strake/client"
)

// The room that an empty cell reports can be written, and then shows as its data. That holds while the volume is open, too.
func TestTheRoomInTheStatusCanBeWritten(t *testing.T) {
	for _, sizes := range [][]int64{{64, 64, 64}, {48, 96, 200}} {
		t.Run(fmt.Sprint(sizes), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				_, cell := cellOf(t, sizes...)
				status := func() client.CellStatus {
					time.Sleep(5 * time.Second) // fake time, for the heartbeats
					s, err := cell.Status(t.Context())
					succeeds(t, err)
					return s
				}
				room := int(status().RoomBytes)
				near := func(what string, got uint64, want int) {
					t.Helper()
					if miss := int(got) - want; max(miss, -miss) > room/50 {
						t.Errorf("%s is %d bytes, want about %d", what, got, want)
					}
				}
				const first = 5 * mib
				size := room * 97 / 100 / mib * mib
				create(t, cell, "v", int64(size), 2, 1)
				v := open(t, cell, "v", writing)
				write(t, v, pattern(1, first), 0)
				flush(t, v)
				near("the data of an open volume", status().DataBytes, first)
				write(t, v, pattern(2, size-first), first)
				closed(t, v)
				full := status()
				near("the data", full.DataBytes, size)
				near("the room", full.RoomBytes, room-size)
			})
		})
	}
}
