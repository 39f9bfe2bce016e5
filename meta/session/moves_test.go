package session

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// movers asks for moves, each for another volume, in a cell with the smallest budget.
type movers struct {
	limiter MoveLimiter
	view    *state.View
	now     time.Time
	volume  layout.VolumeID
}

func newMovers(t *testing.T, servers int) *movers {
	s := state.New()
	commands := []state.Command{state.FormCell{Cell: 1}}
	for i := range byte(servers) {
		commands = append(commands, state.RegisterServer{UUID: layout.UUID{i + 1},
			Devices: []state.DeviceReport{{UUID: layout.UUID{1, i + 1}, Total: 1 << 40, Incarnation: 1}}})
	}
	for i, c := range commands {
		if r := s.Apply(uint64(i+1), c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return &movers{view: s.View()}
}

// leave returns how many of some writers may leave a server.
func (m *movers) leave(server layout.ServerID, writers int) (granted int) {
	for range writers {
		m.volume++
		if m.limiter.Take(m.now, m.volume, server, m.view) == 0 {
			granted++
		}
	}
	return granted
}

func TestASlowServerCostsTheCellOneMove(t *testing.T) {
	m := newMovers(t, 96)
	if got := m.leave(1, 640); got != 640 {
		t.Fatalf("%d of 640 writers may leave the slow server", got)
	}
	if wait := m.limiter.Take(m.now, m.volume, 1, m.view); wait != time.Second {
		t.Errorf("a volume's second move waits %v, want a second", wait)
	}
	others := 0
	for id := range layout.ServerID(95) {
		others += m.leave(id+2, 1)
	}
	if others != minCellMoves-1 {
		t.Errorf("%d moves are left for other servers, want %d", others, minCellMoves-1)
	}
}

func TestAnOverloadLetsWritersLeaveOnlyAFewServers(t *testing.T) {
	for servers, want := range map[int]int{6: 1, 18: 1, 96: 5} {
		m, abandoned := newMovers(t, servers), 0
		for id := range layout.ServerID(servers) {
			if m.leave(id+1, 100) == 100 {
				abandoned++
			}
		}
		if abandoned != want {
			t.Errorf("all writers left %d of %d servers, want %d", abandoned, servers, want)
		}
	}
}

func TestASlowServerTakesThePlaceOfEarlierOnes(t *testing.T) {
	m := newMovers(t, 18)
	m.leave(1, 2)
	if got := m.leave(2, 100); got != 100 {
		t.Errorf("after stray timeouts at another server, %d of 100 writers may leave", got)
	}
	m.now = m.now.Add(time.Minute)
	if got := m.leave(3, 100); got != 100 {
		t.Errorf("a minute after another slow server, %d of 100 writers may leave", got)
	}
}
