package admission

import (
	"testing"
	"time"
)

func TestFlowsThatAllWantMoreConnectionsSettleAtFairShares(t *testing.T) {
	table, now, busy := NewConnections(120), time.Unix(1, 0), true
	connect := func(flow Flow) (accepted bool) {
		c := &Connection{Busy: func() bool { return busy || flow.Class == 1 }}
		table.Add(c, now)
		dropped, _ := table.Assign(c, flow, now)
		return dropped != c
	}
	flows, shares := []Flow{{1, 1}, {1, 2}, {1, 3}, {2, 1}}, []int{20, 20, 20, 60}
	for _, flow := range flows {
		for range 200 {
			connect(flow)
		}
	}
	now = now.Add(idleAfter)
	for i, flow := range flows {
		if got := len(table.byFlow[flow]); got != shares[i] || connect(flow) {
			t.Errorf("%+v has %d connections, want %d and no more", flow, got, shares[i])
		}
	}
	busy = false
	if !connect(flows[0]) {
		t.Error("a connection was refused although another class has idle ones")
	}
}

func TestABurstAtTheLimitWaitsUntilEarlierConnectionsHaveHadTimeToGreet(t *testing.T) {
	table, now := NewConnections(8), time.Unix(1, 0)
	for !table.MustWait(now) {
		if table.Add(&Connection{}, now) != nil {
			t.Fatal("a connection was dropped at once")
		}
	}
	if table.MustWait(now.Add(helloTimeout)) {
		t.Error("silent connections keep new ones out")
	}
}
