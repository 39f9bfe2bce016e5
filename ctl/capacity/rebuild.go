package capacity

import (
	"math"

	"strake/meta/repair/reconcile"
)

// StreamRate is the rate at which one shard is rebuilt if no device or link is the bottleneck, in bytes
// per second. It is about what one core decodes and verifies.
const StreamRate = 200 << 20

// Rebuild is the time from the start of a rebuild to its end.
type Rebuild struct {
	Seconds   float64 `json:"seconds"`
	LimitedBy string  `json:"limited_by"` // devices, network or concurrency
}

// RebuildServer returns the time to rebuild all devices of a server. ok is false if every
// other server already holds a shard of each segment.
func (c Cell) RebuildServer() (r Rebuild, ok bool) {
	if c.Servers <= c.Geometry.Shards() {
		return r, false
	}
	return c.rebuild(c.Devices), true
}

// RebuildDevice returns the time to rebuild one device. In a cell of k+m servers its shards go
// to the other devices of its server, or to its replacement.
func (c Cell) RebuildDevice() Rebuild { return c.rebuild(1) }

// rebuild returns the time that the busiest resource needs to rebuild the given number of devices of one
// server.
func (c Cell) rebuild(lost int) Rebuild {
	k, peers := float64(c.Geometry.K), c.width()-1
	servers := float64(c.Servers - 1)
	devices := servers * float64(c.Devices)
	targetServers, targetDevices := servers, devices
	if c.Servers <= c.Geometry.Shards() {
		targetServers, targetDevices = 1, float64(max(1, c.Devices-1))
	}
	bytes := float64(lost) * c.DeviceBytes * c.Fill
	copysets := lost * c.permutations()
	perPeer := bytes / float64(copysets) * k / peers // read from each other member of a copyset

	busiest := expectedMax(devices, copysets, peers/devices)
	source := busiest * perPeer / c.ReadRate
	target := bytes / targetDevices * (1/c.WriteRate + 1/c.ReadRate) // written, and read back
	sent := expectedMax(servers, copysets, peers/servers) * perPeer
	received := k * bytes / targetServers
	atTargets := targetServers * float64(reconcile.SlotsOfServer(c.RebuildsPerDevice, int(targetDevices/targetServers)))
	// The busiest source's slots serve its share of all copysets.
	atSources := float64(c.RebuildsPerDevice*reconcile.SourceFactor*copysets) / busiest
	streams := min(float64(c.Rebuilds), atTargets, atSources)

	slowest := Rebuild{(source + target) / c.RebuildShare, "devices"}
	for _, r := range []Rebuild{
		{max(sent, received) / c.LinkRate / c.RebuildShare, "network"},
		{bytes / streams / StreamRate, "concurrency"},
	} {
		if r.Seconds > slowest.Seconds {
			slowest = r
		}
	}
	return slowest
}

// permutations is the number of copysets that a device is in.
func (c Cell) permutations() int { return int(math.Ceil(float64(c.Scatter) / (c.width() - 1))) }

// expectedMax returns the expected maximum of count independent binomial variables.
func expectedMax(count float64, trials int, p float64) (expected float64) {
	if p >= 1 {
		return float64(trials)
	}
	n, atMost := float64(trials), 0.0
	for x := 0.0; x < n; x++ {
		atMost += math.Exp(logChoose(n, x) + x*math.Log(p) + (n-x)*math.Log1p(-p))
		expected += 1 - math.Pow(min(atMost, 1), count) // the chance that the maximum exceeds x
	}
	return expected
}

// logChoose returns the logarithm of a binomial coefficient.
func logChoose(n, k float64) float64 {
	logFactorial := func(x float64) float64 { v, _ := math.Lgamma(x + 1); return v }
	return logFactorial(n) - logFactorial(k) - logFactorial(n-k)
}

func choose(n, k float64) float64 { return math.Exp(logChoose(n, k)) }
