package filestress

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// A mount may refuse a lock that nobody holds if the holder's node is silent, or if it learns of a close only much later. Both
// take a stall. A call that waits for no lock and takes stallTime shows one, which excuses refusals for stallMemory after it.
const stallTime, stallMemory = 100 * time.Millisecond, 2 * time.Second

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

// excuses reports whether a call explains another's refusal, whatever locks were held.
func (c lockCall) excuses(refused lockCall) bool {
	if c.Request.Waits {
		return !refused.Request.Tests && c.Time.overlaps(refused.Time) && c.conflicts(refused)
	}
	return c.Time.duration() >= stallTime && refused.Time.overlaps(span{c.Time.Start, c.Time.End + int64(stallMemory)})
}

// checkLocks returns a fault if the calls have no valid order.
func checkLocks(h *history, _ []string) []string {
	slices.SortFunc(h.Locks, func(a, b lockCall) int { return cmp.Compare(a.Time.Start, b.Time.Start) })
	var operations []porcupine.Operation
	var text strings.Builder
	workers := 0
	for _, c := range h.Locks {
		workers = max(workers, c.Worker+1)
		excused := c.Refused && slices.ContainsFunc(h.Locks, func(other lockCall) bool { return other.excuses(c) })
		if !excused {
			operations = append(operations, porcupine.Operation{ClientId: c.Worker, Input: c, Call: c.Time.Start, Return: c.Time.End})
		}
		fmt.Fprintf(&text, "%s  process %d on node %d: %+v, refused: %v, excused: %v\n",
			c.Time.relativeTo(h.Locks[0].Time.Start), c.Worker, c.Node, c.Request, c.Refused, excused)
	}
	model := porcupine.Model{
		Init: func() any { return lockTable(make([]byte, slotOf(workers, 0, 0))) },
		Step: func(state, call, _ any) (bool, any) { return state.(lockTable).step(call.(lockCall)) },
	}
	if porcupine.CheckOperations(model, operations) {
		return nil
	}
	return []string{"the calls for locks have no valid order\n" + text.String()}
}
