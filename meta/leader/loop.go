package leader

import (
	"context"
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/fleet"
	"strake/meta/leafhashes"
	"strake/meta/repair/reconcile"
	"strake/meta/space"
	"strake/meta/state"
)

const (
	// minInterval is the least time between two rounds, however often the loop is woken.
	minInterval = 50 * time.Millisecond
	// maxDeviceUpdates limits the devices of one UpdateDevices command.
	maxDeviceUpdates = 256
)

// run is the control loop. It returns when ctx and all tasks have ended.
func (l *Leader) run(ctx context.Context) {
	running := task.NewGroup(l.rt)
	defer running.Wait()
	spawn := func(f func()) { running.Go(func() error { f(); return nil }) }
	spawn(func() { l.Store.RecordMembers(ctx) })
	spawn(func() { l.Prober.Run(ctx, l.Store.View) })
	spawn(func() {
		if witness := l.Chunks.FindLaterRestore(ctx, l.Store.View, l.Alive); witness != "" {
			l.superseded(witness)
		}
	})
	if l.probesLinks {
		spawn(func() { l.Links.Run(ctx) })
		spawn(func() { l.Readiness.Run(ctx) })
	}
	var nextScan, nextSpace time.Time
	var survey reconcile.Survey
	leaves := leafhashes.Sweeper{Store: l.Store}
	began := l.rt.Now()
	for ctx.Err() == nil {
		next := l.rt.Now().Add(l.Timing.Control)
		l.notifyWriters()
		if now := l.rt.Now(); !now.Before(nextSpace) {
			l.Space.Tick(l.Store.View())
			if l.Space.ForecastDue(l.Store.View()) {
				spawn(l.Space.Foresee)
			}
			if err := l.Space.Sweep(ctx); err != nil && ctx.Err() == nil {
				l.log.Warn("cannot delete the settings of purged volumes", "err", err)
			}
			if err := leaves.Sweep(ctx); err != nil && ctx.Err() == nil {
				l.log.Warn("cannot delete the leaf hashes of volumes without snapshots", "err", err)
			}
			nextSpace = now.Add(l.Timing.Control)
		}
		if survey.Due(l.Store.View(), l.rt.Now().Sub(began)) {
			nextScan = l.scanForLoss(nextScan)
			l.findSlowDevices()
			l.recordDevices(ctx)
			l.Shares.Tick(ctx)
		}
		view := l.Store.View()
		l.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
			p.SetPurgeAfter(space.KeepRemoved(view, l.Timing.PurgeAfter))
		})
		for _, t := range l.Planner.Plan(view) {
			spawn(func() { l.runTask(ctx, t) })
		}
		for _, listing := range l.Leaves.Due() {
			spawn(func() { l.listLeaves(ctx, listing) })
		}
		if task.WaitFor(ctx, l.rt, l.wake, next.Sub(l.rt.Now())) {
			_ = l.rt.Sleep(ctx, minInterval) // the loop checks ctx
		}
	}
}

// scanForLoss passes the lost segments to the planner if that is due, and returns when it is due next.
// It reads every segment of every missing device, so it is limited to 2 % of the time.
func (l *Leader) scanForLoss(due time.Time) time.Time {
	began := l.rt.Now()
	if began.Before(due) {
		return due
	}
	view := l.Store.View()
	lost := view.Lost(l.Alive.Present).All()
	l.Planner.With(func(p *reconcile.Planner, _ time.Duration) { p.NoteLost(view, lost) })
	endangered := false
	for range fleet.MaintenanceWindows(view, began) {
		health := view.Health(l.Alive.Present)
		endangered = health.AtRisk+health.Lost > 0
		break
	}
	l.endangered.Store(endangered)
	return began.Add(50 * l.rt.Now().Sub(began))
}

// Endangered reports whether data has no redundancy while some server is in maintenance.
func (l *Leader) Endangered() bool { return l.endangered.Load() }

func (l *Leader) holdsOffRebuild(view *state.View, id layout.ServerID) bool {
	w, in := fleet.MaintenanceOf(view, id, l.rt.Now())
	return in && (w.AtRisk || !l.Endangered())
}

// findSlowDevices logs the verdicts that changed. recordDevices then commits them.
func (l *Leader) findSlowDevices() {
	view := l.Store.View()
	for _, v := range l.Slow.Evaluate(view, l.Alive) {
		name := "device-sound"
		if v.Limps {
			name = "device-limps"
		}
		d, _ := view.Device(v.Device)
		l.log.Warn("device speed verdict changed", "device", v.Device, "server", d.Server, "limps", v.Limps, "err", v.Why)
		l.EventLog.Add(name, fmt.Sprintf("device %d of server %d: %s", v.Device, d.Server, v.Why))
	}
}

// recordDevices commits the statistics of devices that have changed significantly.
func (l *Leader) recordDevices(ctx context.Context) {
	updates := l.Alive.Changed(l.Store.View(), l.Slow.Slow, maxDeviceUpdates)
	if len(updates) == 0 {
		return
	}
	if err := l.Store.Do(ctx, state.UpdateDevices{Devices: updates}); err != nil && ctx.Err() == nil {
		l.log.Warn("cannot record device statistics", "err", err)
	}
}
