package failslow

import (
	"math/rand/v2"
	"testing"
	"time"

	"strake/internal/layout"
)

// firstVerdict probes devices as their servers would. Each is slow for a share of the time.
func firstVerdict(seed uint64, length time.Duration, shares []float64) (layout.DeviceID, time.Duration) {
	j, random := New(DefaultLimits()), rand.New(rand.NewPCG(seed, 3))
	var devices []Device
	for i := range shares {
		devices = append(devices, Device{ID: layout.DeviceID(i + 1), Server: layout.ServerID(i + 1)})
	}
	for now := time.Second; now <= length; now += time.Second {
		for i, d := range devices {
			for probe := 0; probe == 0 || probe < 4 && j.Suspected(d.ID); probe++ {
				m := Measure{Write: time.Millisecond}
				if random.Float64() < shares[i] {
					m.Write *= 100
				}
				j.Measured(d.ID, m, now)
			}
		}
		if verdicts := j.Look(devices, now); len(verdicts) > 0 {
			return verdicts[0].Device, now
		}
	}
	return 0, 0
}

func TestADeviceThatIsSlowATenthOfTheTimeIsNamedWithinTwoMinutes(t *testing.T) {
	for seed := range uint64(200) {
		if device, at := firstVerdict(seed, 2*time.Minute, []float64{0, 0, 0.1, 0, 0, 0}); device != 3 {
			t.Fatalf("seed %d: device %d was named after %v", seed, device, at)
		}
	}
}

func TestNoiseThatAllDevicesHaveNamesNone(t *testing.T) {
	for _, p := range []float64{0.002, 0.01, 0.02, 0.05, 0.2} {
		for seed := range uint64(10) {
			if device, at := firstVerdict(seed, time.Hour, []float64{p, p, p, p, p, p}); device != 0 {
				t.Errorf("share %v, seed %d: device %d was named after %v", p, seed, device, at)
			}
		}
	}
}

// A load that saturates most of a cell's devices often leaves the rest idle.
func TestAMajorityOfTheDevicesIsNeverSlow(t *testing.T) {
	for devices := 3; devices <= 9; devices++ {
		minority := (devices - 1) / 2
		for slow, wantNamed := range map[int]bool{minority: true, devices/2 + 1: false} {
			shares := make([]float64, devices)
			for i := range slow {
				shares[i] = 1
			}
			if device, _ := firstVerdict(1, time.Hour, shares); (device != 0) != wantNamed {
				t.Errorf("%d of %d devices take long, and the first that was named is %d", slow, devices, device)
			}
		}
	}
}

func TestTheSessionsOfOneTenantAreOneWitness(t *testing.T) {
	j, devices := New(DefaultLimits()), []Device{{ID: 1, Server: 1}, {ID: 2, Server: 2}}
	j.Look(devices, time.Second)
	for session, tenant := range []string{"a", "a", "a", "b"} {
		j.Say(uint64(session), 1, Word{Took: time.Second, Tenant: tenant}, time.Second)
		if verdicts := j.Look(devices, time.Second); (len(verdicts) > 0) != (tenant == "b") {
			t.Errorf("after the report of session %d, the verdicts are %v", session, verdicts)
		}
	}
}

func TestOneWitnessCannotKeepADeviceSlow(t *testing.T) {
	j, devices := New(DefaultLimits()), []Device{{ID: 1, Server: 1, Limps: true}}
	for now := time.Second; now < time.Minute; now += time.Second {
		j.Say(1, 1, Word{Took: time.Second}, now)
		j.Measured(1, Measure{Read: time.Millisecond, Write: time.Millisecond}, now)
		j.Look(devices, now)
	}
	if slow, why := j.Limps(1); slow {
		t.Errorf("the device is still slow: %s", why)
	}
}
