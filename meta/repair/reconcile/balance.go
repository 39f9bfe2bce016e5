package reconcile

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

const (
	// BalanceGoal is the largest difference between the fullest and the emptiest device at the end of a rebalance, in
	// thousandths of a device's capacity.
	BalanceGoal = 50
	// BalanceStart is the difference beyond which a rebalance starts by itself.
	BalanceStart = 2 * BalanceGoal
	// balanceCheck is the time between two checks of that difference. Two in a row must find it, because the
	// collection of garbage and orphans often evens the devices out by itself.
	balanceCheck = 10 * time.Second
	// balanceMoves limits the moves in flight from one device.
	balanceMoves = 2
)

// balancing is the state of a running rebalance: the bytes on each device according to its last heartbeat and the
// moves since, and where the scan for segments resumes.
type balancing struct {
	holds  map[layout.DeviceID]uint64 // bytes stored
	moving map[layout.DeviceID]int64  // net bytes that moves in flight add to the device
	leaves map[layout.DeviceID]int    // number of moves in flight from the device
	round  round

	automatic bool          // a rebalance that no operator has started is running
	wasUneven bool          // the last check found more than BalanceStart
	checkAt   time.Duration // when the next check is due
}

// round is one scan of the fuller devices for segments that can move.
type round struct {
	after     map[layout.DeviceID]layout.SegmentID
	exhausted map[layout.DeviceID]bool // scanned to the end
	moved     bool                     // a move has ended, so another round may find more
	read      int                      // records read
	// A rebalance first moves shards from above the mean to below it, so that none moves twice. The failure domains may
	// keep a whole rack on one side of the mean, so it then evens out any two devices.
	anyPair bool
}

func newRound(anyPair bool) round {
	return round{after: map[layout.DeviceID]layout.SegmentID{}, exhausted: map[layout.DeviceID]bool{}, anyPair: anyPair}
}

func newBalancing() balancing {
	return balancing{holds: map[layout.DeviceID]uint64{}, moving: map[layout.DeviceID]int64{}, leaves: map[layout.DeviceID]int{}, round: newRound(false)}
}

// Rebalancing reports whether a rebalance is running, at an operator's request or by itself.
func (p *Planner) Rebalancing(view *state.View) bool {
	return view.Cell().Rebalancing != 0 || p.balance.automatic
}

// Holds records the number of bytes that a device reports as stored.
func (p *Planner) Holds(id layout.DeviceID, bytes uint64) { p.balance.holds[id] = bytes }

// Moves returns the number of rebalance moves in flight.
func (p *Planner) Moves() (n int) {
	for _, moves := range p.balance.leaves {
		n += moves
	}
	return n
}

// Moving returns the number of bytes that the moves in flight may transfer.
func (p *Planner) Moving() (bytes uint64) {
	for _, n := range p.balance.moving {
		bytes += uint64(max(0, n))
	}
	return bytes
}

// Fill is how full one device is.
type Fill struct {
	Device layout.DeviceID
	Server layout.ServerID
	Tier   layout.Tier
	Total  uint64 // bytes that other files leave to shards, above 0
	Holds  int64  // bytes stored, as if all moves in flight had finished
}

// share is the fill in thousandths, rounded down.
func (f Fill) share() int64 { return f.Holds / max(1, int64(f.Total)/1000) }

// Fills lists the devices that a rebalance evens out, fullest first. They are those that take shards
// and whose usage is known.
func (p *Planner) Fills(view *state.View) (list []Fill) {
	for d := range view.AllDevices() {
		server, _ := view.Server(d.Server)
		holds, known := p.balance.holds[d.ID]
		total := d.Total - min(d.Total, p.figures[d.ID].Other)
		if known && d.State == state.DeviceUp && server.Up && total > 0 {
			list = append(list, Fill{Device: d.ID, Server: d.Server, Tier: d.Tier, Total: total, Holds: max(0, int64(holds)+p.balance.moving[d.ID])})
		}
	}
	slices.SortStableFunc(list, func(a, b Fill) int { return cmp.Compare(b.share(), a.share()) })
	return list
}

// Balance describes how unevenly the devices are filled, and how much a rebalance must move.
type Balance struct {
	Spread int64  // between the fullest device and the emptiest, in thousandths
	Mean   int64  // the overall fill, in thousandths
	Bytes  uint64 // the minimum that must move
}

// BalanceOf measures how even devices are, given the fullest first. Each tier is balanced by
// itself; the spread and the mean are those of the least even one.
func BalanceOf(fills []Fill) (b Balance) {
	var bytes uint64
	for _, tier := range layout.Tiers {
		of := balanceOfTier(fillsIn(fills, tier))
		bytes += of.Bytes
		if tier == layout.Hot || of.Spread > b.Spread {
			b = of
		}
	}
	b.Bytes = bytes
	return b
}

func fillsIn(fills []Fill, tier layout.Tier) []Fill {
	return slices.DeleteFunc(slices.Clone(fills), func(f Fill) bool { return f.Tier != tier })
}

func balanceOfTier(fills []Fill) (b Balance) {
	if len(fills) == 0 {
		return b
	}
	b.Spread = fills[0].share() - fills[len(fills)-1].share()
	var holds, total int64
	for _, f := range fills {
		holds, total = holds+f.Holds, total+int64(f.Total)
	}
	b.Mean = holds / max(1, total/1000)
	if b.Spread <= BalanceGoal {
		return b
	}
	var over, under int64
	for _, f := range fills {
		over += max(0, f.share()-b.Mean-BalanceGoal/2) * (int64(f.Total) / 1000)
		under += max(0, b.Mean-BalanceGoal/2-f.share()) * (int64(f.Total) / 1000)
	}
	b.Bytes = uint64(max(over, under))
	return b
}

// rebalance moves sealed segments from full devices to empty ones. It pauses while shards are lost, draining or
// moving apart, or while awaitsDevice is true. It ends the rebalance when the devices are even, or when no segment
// of a fuller device can move.
func (pl *plan) rebalance() {
	b := &pl.p.balance
	pl.checkBalance()
	if !pl.p.Rebalancing(pl.view) {
		b.round = newRound(false)
		return
	}
	if totals, _ := pl.p.Progress(); pl.p.rebuilds.waiting.count() > 0 || totals.Shards+totals.Moving+pl.p.spreading.inFlight > 0 {
		return
	}
	fills := pl.p.Fills(pl.view)
	if len(fills) < 2 || pl.awaitsDevice() {
		return
	}
	if BalanceOf(fills).Spread <= BalanceGoal {
		pl.endRebalance("devices are even")
		return
	}
	mover := &mover{builder: builder{pl: pl}, scan: pl.p.limits.Scan}
	if !mover.continueRound(fills) || len(b.leaves) > 0 {
		return
	}
	if b.round.moved || !b.round.anyPair {
		b.round = newRound(b.round.anyPair || !b.round.moved)
		mover.continueRound(fills)
		return
	}
	pl.endRebalance("no other segment can move: its failure domains leave no choice, or it is larger than the gap")
}

// checkBalance starts an automatic rebalance if the devices stay uneven.
func (pl *plan) checkBalance() {
	switch b := &pl.p.balance; {
	case pl.movesPaused():
		b.automatic, b.wasUneven = false, false
	case !b.automatic && pl.now >= b.checkAt:
		uneven := BalanceOf(pl.p.Fills(pl.view)).Spread > BalanceStart
		b.automatic = uneven && b.wasUneven
		b.wasUneven, b.checkAt = uneven, pl.now+balanceCheck
	}
}

// endRebalance ends the rebalance once its moves have ended. The failure domains may keep the devices uneven for
// good, so the next check waits the longer the more the last round has read.
func (pl *plan) endRebalance(why string) {
	b := &pl.p.balance
	if len(b.leaves) > 0 {
		return
	}
	b.automatic, b.wasUneven, b.checkAt = false, false, pl.now+rest(b.round.read)
	if began := pl.view.Cell().Rebalancing; began != 0 {
		pl.add(EndRebalance{Began: began, Why: why})
	}
}

// awaitsDevice reports whether a device that should hold shards is unreachable but not dead, or has not reported its
// usage to this leader yet. Without that device, the others may wrongly appear even or impossible to balance.
func (pl *plan) awaitsDevice() bool {
	return slices.ContainsFunc(pl.view.Devices(), func(d state.Device) bool {
		_, known := pl.p.balance.holds[d.ID]
		return d.State != state.DeviceDead && d.Wish == state.WishNone && !(known && pl.reachable(&d))
	})
}

// begin accounts for a move that has been issued.
func (b *balancing) begin(t *Rebuild) {
	b.moving[t.Device] += t.Bytes
	b.moving[t.Old.Device] -= t.Bytes
	b.leaves[t.Old.Device]++
}

// done reverses begin. The bytes of a successful move are accounted for until heartbeats report them.
func (b *balancing) done(t *Rebuild, ok bool) {
	for device, bytes := range map[layout.DeviceID]int64{t.Device: t.Bytes, t.Old.Device: -t.Bytes} {
		if ok {
			b.holds[device] = uint64(max(0, int64(b.holds[device])+bytes))
		}
		b.moving[device] -= bytes
		if b.moving[device] == 0 {
			delete(b.moving, device)
		}
	}
	b.round.moved = true
	b.leaves[t.Old.Device]--
	if b.leaves[t.Old.Device] == 0 {
		delete(b.leaves, t.Old.Device)
	}
}
