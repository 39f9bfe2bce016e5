package space

import (
	"fmt"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/govern"
	"strake/meta/state"
	"strake/meta/wire"
)

// Refusal returns why the writes of a volume's writer are being refused, or nil. byQuota means that the
// tenant's quota is the cause, not the cell's space.
func (g *Governor) Refusal(view *state.View, v *state.Volume) (byQuota bool, err error) {
	r, ok := g.reportOf(v)
	if !ok || r.FullSince.IsZero() || r.Reclaimable > 0 {
		return false, nil
	}
	g.mu.Lock()
	l := g.limits(view, v).Refusing()
	g.mu.Unlock()
	if !l.Refuses(v.Geometry) {
		return false, nil
	}
	return l.Scope.Tenant != "", g.WithEmergencyHint(view, v.ID, g.ErrLimit(view, l))
}

// Slowdown says how and why a volume's writes are slowed for lack of space, and what would help.
// text is empty if they are not.
func (g *Governor) Slowdown(view *state.View, v *state.Volume) (text, hint string) {
	r, ok := g.reportOf(v)
	if !ok || !r.Waiting && r.WriteLimit == 0 || g.now().Sub(r.At) > 2*govern.ReportAge {
		return "", ""
	}
	g.mu.Lock()
	limits := g.limits(view, v)
	g.mu.Unlock()
	where, hint := "the cell", "for more speed, delete data or add devices"
	if name := limits.Tightest().Scope.Tenant; name != "" {
		where, hint = "the quota of tenant "+name, "for more speed, delete data or have the quota raised"
	} else if limits.Tier.Missing() > 0 {
		hint = "start the servers that are down; " + hint
	}
	how, why := "are slowed to "+layout.SizeText(uint64(r.WriteLimit))+"/s", ""
	if r.Waiting {
		how = "wait for space"
	}
	if r.Reclaimable > 0 {
		why = ", and " + layout.SizeText(uint64(r.Reclaimable)) + " of the volume's garbage is being collected"
	}
	return fmt.Sprintf("writes to %s %s: %s is nearly full%s", wire.Subject(view, v), how, where, why), hint
}

// ErrLimit returns the error for a segment that a limit refuses. It says what holds the space, and
// how to free it. The caller does not hold g.mu.
func (g *Governor) ErrLimit(view *state.View, l *govern.Limit) error {
	switch {
	case l.Scope.Tenant != "":
		return g.errQuota(view, l.Scope.Tenant)
	case l.ForWork:
		return errs.New(errs.NoSpace, "place segment", "the space that is left is needed to finish a drain, or a change of a volume's geometry or tier").
			WithHint("delete data, add devices, or cancel that work; strake server ls and strake volume show NAME say what it waits for")
	case l.Reserved > 0:
		return errs.New(errs.NoSpace, "place segment", "the space that is left is needed for the %s that are reserved for other volumes",
			layout.SizeText(uint64(l.Reserved))).
			WithHint("delete data, add devices, or end a reservation: strake volume set NAME --reserve-space=false")
	case l.Pool.Reclaimable+l.Pool.Coming == 0:
		return errs.New(errs.NoSpace, "place segment", "the cell is full").WithHint("delete data, or add devices")
	}
	return ErrAwaitsGarbage()
}

// ErrAwaitsGarbage returns the error for a segment that is refused until garbage has been collected.
func ErrAwaitsGarbage() error {
	return errs.New(errs.NoSpace, "place segment", "the cell is nearly full, and garbage is being collected").
		WithHint("writes continue by themselves; for more speed, delete data or add devices")
}

func (g *Governor) errQuota(view *state.View, name string) error {
	record, _ := state.Tenants.Get(view, name)
	err := errStored("place segment", name, record, AccountOf(view, name, g.Garbage))
	if reserved := ReservedBy(view, name); reserved > 0 {
		err.Message += ", of which volumes have reserved " + layout.SizeText(reserved)
	}
	return err
}
