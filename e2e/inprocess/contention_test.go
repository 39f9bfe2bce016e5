package inprocess

import (
	"math/rand/v2"
	"testing"
	"time"

	"strake/client"
)

func atRandom(n int64) int64 {
	return rand.New(rand.NewPCG(uint64(n), 0)).Int64N(jobVolume/jobPiece) * jobPiece
}

// besideGreedy runs a test on emulated devices that the class "greedy" keeps busy with reads of the volume "v".
func besideGreedy(t *testing.T, weight int64, test func(*testing.T, *Cell, *client.Cell)) {
	long(t)
	bubble(t, func(t *testing.T) {
		c, admin := startEmulated(t, false)
		succeeds(t, errOf(admin.AddClass(t.Context(), client.Class{Name: "greedy", Weight: weight})))
		v := open(t, c.Dial(), filled(t, admin, "v"), client.OpenOptions{Class: "greedy"})
		_, stop := keepReading(t, v, 48, atRandom)
		defer stop()
		time.Sleep(3 * time.Second)
		test(t, c, admin)
	})
}

func TestAShallowReaderThatMovesFromDeviceToDeviceGetsItsReservation(t *testing.T) {
	const reserved = mib / 2
	for _, kind := range []string{"class", "job", "checkpoints"} {
		t.Run(kind, func(t *testing.T) {
			besideGreedy(t, 10000, func(t *testing.T, c *Cell, admin *client.Cell) {
				class := "training"
				switch kind {
				case "class":
					changeClass(t, admin, class, func(c *client.Class) { c.Reservation.Bytes = reserved })
				case "job":
					reserve(t, c, admin, "run", reserved)
				default:
					want := client.Reservation{Job: "run", Class: class, Rate: client.Rate{Bytes: mib}, CheckpointBytes: reserved, TTL: time.Hour}
					if a := got[client.Admission](t)(admin.Reserve(t.Context(), want, false)); a.Reserved.Bytes != mib+reserved {
						t.Errorf("admitted %+v, want both rates to count", a)
					}
					class = "checkpoint"
				}
				v := open(t, c.Dial().ForJob("run", class), "v", client.OpenOptions{})
				rate, stop := keepReading(t, v, 2, func(n int64) int64 { return n/6*mib + (5-n%6)*2*jobPiece })
				defer stop()
				time.Sleep(10 * time.Second)
				wantRatio(t, "of the reservation", rate(30*time.Second)/reserved, 0.9, 1.25)
			})
		})
	}
}

func TestReadsThatWaitBehindAnotherClassAreNotHedged(t *testing.T) {
	besideGreedy(t, 3000, func(t *testing.T, c *Cell, _ *client.Cell) {
		v := open(t, c.Dial(), "v", client.OpenOptions{})
		_, stop := keepReading(t, v, 3, atRandom)
		defer stop()
		time.Sleep(20 * time.Second) // until replies have shown the queues
		before := v.Stats()
		time.Sleep(100 * time.Second)
		s := v.Stats()
		wantRatio(t, "extra requests for each read", float64(s.ExtraRequests-before.ExtraRequests)/float64(s.Reads-before.Reads), 0, 0.6) // over 1 if the queues are ignored
	})
}
