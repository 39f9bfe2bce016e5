package space

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/meta/state"
)

const secondReleaseHint = "give up the writes that wait (strake detach %[1]s --force, and unmount it), " +
	"then release the rest of the emergency reserve: strake volume set %[1]s --emergency-reserve 1h"

// released returns how much of the emergency reserve a volume may use now. The caller holds g.mu.
func (g *Governor) released(view *state.View, v *state.Volume) govern.Release {
	switch s, _ := VolumeSettings.Get(view, Key(v)); {
	case !s.Emergency(g.now()) && !v.IsIndex() && !g.overdraws(v.ID):
		return govern.Unreleased
	case s.EmergencyAll:
		return govern.FullRelease
	}
	return govern.FirstRelease
}

// IndexFull reports whether a file system must refuse new names. That is the case when an ordinary volume
// could get no segment of any width, even with the first part of the emergency reserve
// (govern.FirstRelease). The rest of the reserve is for removing files.
func (g *Governor) IndexFull(view *state.View, index *state.Volume) bool {
	narrowest := layout.Geometry{K: 1, M: index.Geometry.M}
	g.mu.Lock()
	defer g.mu.Unlock()
	limits := g.limitsOf(view, govern.Volume{Tier: index.Tier, Tenant: index.Tenant, Geometry: narrowest, Release: govern.FirstRelease}, 0)
	return g.core.Exhausted(g.now(), limits, func(scope govern.Scope) int64 { return storedIn(view, scope) })
}

// Release changes a volume's settings so that it may use the emergency reserve for the duration d. A d of 0
// revokes that permission. Error: Conflict if its waiting writes have used up the first part.
func (g *Governor) Release(view *state.View, v *state.Volume, s *Settings, d time.Duration) error {
	now := g.store.Runtime.Now()
	s.EmergencyAll = s.EmergencyAll && s.Emergency(now) && d > 0
	if d == 0 {
		s.EmergencyUntil = 0
		return nil
	}
	g.mu.Lock()
	needsRest := slices.ContainsFunc(g.limitsWith(view, v, govern.FirstRelease).List, func(l govern.Limit) bool { return l.FirstReleaseSpent() })
	g.mu.Unlock()
	if _, refused := g.Refusal(view, v); needsRest && refused != nil && !s.EmergencyAll {
		return errs.New(errs.Conflict, "", "the first part of the emergency reserve is used up, and the volume's waiting writes could take the rest").
			WithHint(secondReleaseHint, v.FullName())
	}
	s.EmergencyUntil, s.EmergencyAll = now.Add(d).Unix(), s.EmergencyAll || needsRest
	return nil
}

// WithEmergencyHint adds a hint to the error for a refused segment. The hint says how a file system on the
// volume can free space.
func (g *Governor) WithEmergencyHint(view *state.View, id layout.VolumeID, err error) error {
	v, ok := view.Volume(id)
	needsNone := v.IsData() || layout.IsScratchVolume(v.Name) // Files can always be removed, and a restore removes its volume.
	if !ok || errs.KindOf(err) != errs.NoSpace || needsNone {
		return err
	}
	hint := errs.EmergencyAdvice + "strake volume set %s --emergency-reserve 1h"
	if s, _ := VolumeSettings.Get(view, Key(&v)); s.Emergency(g.store.Runtime.Now()) {
		hint = "or " + secondReleaseHint
		if s.EmergencyAll {
			hint = "%s has used up the emergency reserve"
		}
	}
	return &errs.Error{Kind: errs.NoSpace, Cause: err, Hint: errs.HintOf(err) + "; " + fmt.Sprintf(hint, v.FullName())}
}

// Emergencies iterates over the volumes that may use the emergency reserve, with the time left.
func Emergencies(view *state.View, now time.Time) iter.Seq2[*state.Volume, time.Duration] {
	return func(yield func(*state.Volume, time.Duration) bool) {
		for v, settings := range Settled(view) {
			if settings.Emergency(now) && !yield(v, time.Unix(settings.EmergencyUntil, 0).Sub(now)) {
				return
			}
		}
	}
}
