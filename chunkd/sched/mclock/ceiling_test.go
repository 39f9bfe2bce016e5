package mclock

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

func TestACeilingSparesReservationsAndUrgentRebuilds(t *testing.T) {
	job, rest, other, urgent := reading(jobOf(1), 16), reading(jobOf(0), 16), reading(flowOf(one, 2), 16), reading(flowOf(one, layout.UrgentTenantID), 16)
	d := withJobs(t, []int64{300}, job, rest, other, urgent)
	d.core.SetCeiling(0, one, qos.Work(qos.Rate{Ops: 100}))
	d.warmed(time.Second, 4*time.Second)
	for l, want := range map[*load]float64{job: 350, rest: 50, other: 100, urgent: 500} {
		within(t, "operations of "+l.String(), float64(l.ops)/4, want, 0.05)
	}
	if got := d.core.Restraint(d.now, other.Key); got != Throttled {
		t.Errorf("the restraint is %d, so clients would take the device for slow", got)
	}
	d.core.SetCeiling(d.now, one, 0)
	d.warmed(time.Second, 4*time.Second)
	within(t, "operations without the ceiling", float64(other.ops)/4, 700.0/3, 0.05)
}

func TestSlowedWritesAreCutToFitTheirCeiling(t *testing.T) {
	c, key := New(Options{}), flowOf(one, 1)
	c.SetCeiling(0, one, 1<<30)
	for ceiling, want := range map[int64]int{0: MaxWrite, 64 << 20: 128 << 10, 4 << 20: minSlowedWrite} {
		c.SetWriteCeiling(one, ceiling)
		if got := c.WriteQuantumOf(key); got != want {
			t.Errorf("at %d bytes a second, a piece has %d bytes, want %d", ceiling, got, want)
		}
	}
	c.SetWriteCeiling(one, 4<<20)
	if err := c.SetFlow(0, key, qos.Params{Reservation: qos.Rate{Bytes: 1 << 30}}); err != nil {
		t.Fatal(err)
	}
	if got := c.WriteQuantumOf(key); got != MaxWrite {
		t.Errorf("with a reservation, a piece has %d bytes, want %d", got, MaxWrite)
	}
}
