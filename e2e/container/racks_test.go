package container_test

import (
	"errors"
	"testing"

	"strake/client"
	"strake/e2e/container"
	"strake/internal/skiptest"
)

const racks, serversInRack = 3, 3

func TestACellOfThreeRacksLosesEachInTurn(t *testing.T) {
	c := start(t, container.Options{Chunkds: racks * serversInRack, Racks: racks})
	loseEachRack(t, c, startLoad(t, c))
}

func TestACellThatTheLastReleaseFilledLosesEachRackOnceItSaysThatItCan(t *testing.T) {
	opts := container.Options{Images: images(t), Chunkds: racks * serversInRack, Racks: racks}
	current := opts.Images.Strake
	previous, _, err := stage.engine.BuildPrevious(t.Context(), t.TempDir())
	if errors.Is(err, container.ErrNoPrevious) {
		skiptest.Missing(t, "no build of the last release: %v", err)
	}
	must(t, err)
	opts.Images.Strake = previous.Strake
	c := stage.engine.Start(t, seed(), opts)
	var loads []*load
	for range 4 {
		loads = append(loads, startLoadOf(t, c, previous.Loader))
	}
	for _, l := range loads[1:] {
		l.end()
	}
	replaceAll(t, c, loads[0], current, c.Metas, c.Chunkds)
	loseEachRack(t, c, loads[0], loads[1:]...)
}

// loseEachRack kills each rack with one metadata server, and verifies the finished loads meanwhile. It ends the running one.
func loseEachRack(t *testing.T, c *container.Cell, l *load, finished ...*load) {
	for rack := range racks {
		c.WaitStatus("the cell can lose a rack", func(s client.CellStatus) bool { return s.Health == "healthy" && s.CanLose["rack"] == 1 })
		lost := []*container.Node{c.Metas[rack]}
		for i := rack; i < len(c.Chunkds); i += racks {
			lost = append(lost, c.Chunkds[i])
		}
		killAll(t, lost)
		c.Note("rack %d is down", rack)
		l.progress(100)
		c.WaitStatus("only that rack is down, and all data is readable", func(s client.CellStatus) bool {
			return s.ServersDown == serversInRack && s.SegmentsLost == 0
		})
		for _, ended := range finished {
			ended.verify(ended.check)
		}
		for _, n := range lost {
			must(t, n.Start(t.Context()))
		}
		c.WaitUp()
	}
	l.end()
}
