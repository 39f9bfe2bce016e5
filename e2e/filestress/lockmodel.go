package filestress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

const (
	// closingTime is how long after a close a mount delays conflicting lock calls, while it waits for the
	// kernel to report that this was the file's last close. If the report takes longer, the calls are
	// refused until it arrives.
	closingTime = 200 * time.Millisecond
	// unresponsiveAfter is the least time without a heartbeat after which a node counts as unresponsive. It
	// may then have granted locks of which no other node knows.
	unresponsiveAfter = time.Second
	// stallTime is the threshold for a stall: if a call that waits for no lock takes this long, the machine
	// has stalled.
	stallTime = 100 * time.Millisecond
)

// lockTable is the state of the model. It has a lockMode for each process, kind and byte.
type lockTable string

func slotOf(worker int, kind lockKind, offset int) int {
	return (worker*int(lockKinds)+int(kind))*lockedBytes + offset
}

// conflicts reports whether two calls ask for locks that cannot both be held.
func (c lockCall) conflicts(other lockCall) bool {
	a, b := c.Request, other.Request
	sameOwner := c.Worker == other.Worker && a.Kind == b.Kind
	overlap := (a.Kind == flock) == (b.Kind == flock) && a.First <= b.Last && b.First <= a.Last
	return !sameOwner && overlap && min(a.Mode, b.Mode) != unlocked && max(a.Mode, b.Mode) == exclusive
}

// refuses reports whether a lock is held that conflicts with a call.
func (t lockTable) refuses(c lockCall) bool {
	for slot := range len(t) {
		owner, offset := slot/lockedBytes, slot%lockedBytes
		held := lockRequest{Kind: lockKind(owner) % lockKinds, Mode: lockMode(t[slot]), First: offset, Last: offset}
		if held.Mode != unlocked && c.conflicts(lockCall{Worker: owner / int(lockKinds), Request: held}) {
			return true
		}
	}
	return false
}

// step returns whether a call is possible in a state, and the state after it.
func (t lockTable) step(c lockCall) (possible bool, next lockTable) {
	possible = t.refuses(c) == c.Refused
	if !possible || c.Refused || c.Request.Tests {
		return possible, t
	}
	modes := []byte(t)
	for i := c.Request.First; i <= c.Request.Last; i++ {
		modes[slotOf(c.Worker, c.Request.Kind, i)] = byte(c.Request.Mode)
	}
	return true, lockTable(modes)
}

// excuseFor returns the documented deviation (see totals.go) that allows a lock to be refused regardless of
// which locks were held, or "".
func excuseFor(refused lockCall, calls []lockCall) excuse {
	stalled := slices.ContainsFunc(calls, func(c lockCall) bool { return !c.Request.Waits && c.stalls(stallTime, refused) })
	for _, c := range calls {
		switch {
		case c.Request.Waits && !refused.Request.Tests && c.Time.overlaps(refused.Time) && c.conflicts(refused):
			return behindWaiter
		case stalled && c.closesLockAgainst(refused) && refused.Time.End-c.Time.Start >= int64(closingTime):
			return afterSlowClose
		case c.Node != refused.Node && !c.Request.Waits && c.stalls(unresponsiveAfter, refused):
			return unresponsivePeer
		}
	}
	return ""
}

// stalls reports whether a call has taken at least the given duration, during a refusal or just before it.
func (c lockCall) stalls(least time.Duration, refused lockCall) bool {
	return c.Time.duration() >= least && refused.Time.overlaps(span{c.Time.Start, c.Time.End + int64(closingTime)})
}

// closesLockAgainst reports whether a call is a close that releases a lock which conflicts with the other
// call, and whose release the kernel reports asynchronously. POSIX locks do not count, because they are
// released before the close returns.
func (c lockCall) closesLockAgainst(other lockCall) bool {
	const closedFile = -1 // A closed file is a different lock owner from the process's next open file.
	for offset, mode := range c.Closed {
		held := lockRequest{Kind: c.Request.Kind, Mode: mode, First: offset, Last: offset}
		if held.Kind != posixLock && other.conflicts(lockCall{Worker: closedFile, Request: held}) {
			return true
		}
	}
	return false
}

// checkLocks reports a violation if the calls are not linearizable.
func checkLocks(h *history, _ []string, excused excuses) []string {
	slices.SortFunc(h.Locks, func(a, b lockCall) int { return cmp.Compare(a.Time.Start, b.Time.Start) })
	var ordered, excusable []lockCall
	var text strings.Builder
	for _, c := range h.Locks {
		hasExcuse := c.Refused && excuseFor(c, h.Locks) != ""
		if hasExcuse {
			excusable = append(excusable, c)
		} else {
			ordered = append(ordered, c)
		}
		fmt.Fprintf(&text, "%s  process %d on node %d: %+v, refused: %v, excused: %v\n",
			c.Time.relativeTo(h.Locks[0].Time.Start), c.Worker, c.Node, c.Request, c.Refused, hasExcuse)
	}
	if !haveValidOrder(ordered) {
		return []string{"the calls for locks have no valid order\n" + text.String()}
	}
	for _, c := range excusable { // Most of these refusals also conflict with a held lock, and need no excuse.
		if with := append(ordered, c); haveValidOrder(with) {
			ordered = with
		} else {
			excused[excuseFor(c, h.Locks)]++
		}
	}
	return nil
}

func haveValidOrder(calls []lockCall) bool {
	var operations []porcupine.Operation
	workers := 0
	for _, c := range calls {
		workers = max(workers, c.Worker+1)
		operations = append(operations, porcupine.Operation{ClientId: c.Worker, Input: c, Call: c.Time.Start, Return: c.Time.End})
	}
	model := porcupine.Model{
		Init: func() any { return lockTable(make([]byte, slotOf(workers, 0, 0))) },
		Step: func(state, call, _ any) (bool, any) { return state.(lockTable).step(call.(lockCall)) },
	}
	return porcupine.CheckOperations(model, operations)
}
