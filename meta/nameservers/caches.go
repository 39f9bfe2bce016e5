package nameservers

import (
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

// A cache shrinks in steps, because it takes some seconds to reclaim the space of evicted data.
const (
	// While a writer is refused space, a cache evicts 1/refusedSteps of its data every refusedStep.
	refusedSteps = 16
	refusedStep  = 2 * time.Second
	// While its tier is so full that status warns, it evicts the excess every nearlyFullStep. In that case it
	// keeps at least 1/minShare of the tier, which is also the smallest step.
	nearlyFullStep = 10 * time.Second
	minShare       = 100
	// freedWithin is how long writers wait after a cache's last step.
	freedWithin = 20 * time.Second
	// reportedWithin is how long writers wait for a name server to report its cache's size.
	reportedWithin = 10 * time.Second
	// releaseAfter is how long a limit stays in force after it was last needed.
	releaseAfter = 10 * time.Second
)

// spacePressure is a period in which other data needs a cache's space. The zero value is none.
type spacePressure struct {
	began, neededAt time.Time
	steppedAt       time.Time // zero until the first step, which sets the fields below
	first           uint64    // the cache's size at the first step, in bytes
	limit           uint64
}

func (s *spacePressure) limited() bool { return !s.steppedAt.IsZero() }

// step lowers the limit by the given number of bytes, but not below least, unless the last step was less than an
// interval ago. used is 0 while the name server has not reported, and step then sets no limit.
func (s *spacePressure) step(now time.Time, interval time.Duration, used, by, least uint64) {
	if s.began.IsZero() {
		s.began = now
	}
	s.neededAt = now
	from := used
	if s.limited() {
		from = min(s.limit, used)
	}
	if from > least && now.Sub(s.steppedAt) >= interval {
		s.first = max(s.first, used)
		s.limit, s.steppedAt = from-min(by, from-least), now
	}
}

// GiveWay makes caches shrink for a writer that was refused space in a tier or, if tenant is not empty, in that tenant's
// quota. It reports whether the writer should wait for them. The wait is bounded even if they free nothing.
func (c *Controller) GiveWay(view *state.View, tier layout.Tier, tenant string) (wait bool) {
	now := c.rt.Now()
	for _, v := range view.FileSystems() {
		inScope := tenant == v.Tenant || tenant == "" && tier == v.Tier
		if !v.FileSystem.Cache || !inScope {
			continue
		}
		used := c.Server(v).GetUsedBytes()
		c.with(v.ID, func(fs *fileSystem) {
			s := &fs.spacePressure
			s.step(now, refusedStep, used, max(s.first, used)/refusedSteps+layout.BlockSize, 0)
			unreported := !s.limited() && now.Sub(s.began) < reportedWithin && len(view.DataVolumes(v.ID)) > 0
			wait = wait || unreported || now.Sub(s.steppedAt) < freedWithin
		})
	}
	return wait
}

// cacheLimit returns the size to which a cache that holds the given number of bytes must shrink, or 0 if it need not.
func (c *Controller) cacheLimit(view *state.View, v *state.Volume, used uint64) (limit uint64) {
	now, fill := c.rt.Now(), c.fillOf(view, v.Tier)
	withoutParity := func(bytes uint64) uint64 { return bytes / uint64(v.Geometry.Shards()) * uint64(v.Geometry.K) }
	c.with(v.ID, func(fs *fileSystem) {
		s := &fs.spacePressure
		if layout.Warn(fill.room, fill.taken) {
			least := withoutParity(fill.room / minShare)
			excess := withoutParity(fill.taken - fill.room/20*17)
			s.step(now, nearlyFullStep, used, excess+least, least)
		}
		if now.Sub(s.neededAt) > releaseAfter {
			*s = spacePressure{}
		}
		if s.limited() {
			limit = max(s.limit, 1)
		}
	})
	return limit
}

// tierFill is how full the devices of a tier are, in bytes.
type tierFill struct{ room, taken uint64 }

func (c *Controller) fillOf(view *state.View, tier layout.Tier) tierFill {
	return c.fill[tier].Get(view, c.rt.Now(), func() (fill tierFill) {
		for _, d := range placement.Of(view, c.leader.Alive.Present, c.leader.Alive.Usage).In(tier).Devices {
			if d.State == state.DeviceUp || d.State == state.DeviceLimping {
				fill.room += d.Total - min(d.Total, d.Other)
				fill.taken += d.Used + d.Reserved
			}
		}
		return fill
	})
}
