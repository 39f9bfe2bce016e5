package state

import (
	"hash/fnv"
	"slices"

	"strake/internal/errs"
	"strake/meta/state/internal/catalog"
)

// needsDedup reports whether retries of the command are detected by looking up its ID in Recent.
func needsDedup(c Command) bool {
	switch c.Type() {
	case TypeOpenSession, TypeCreateVolume, TypeResizeVolume, TypeRemoveVolume, TypeUndeleteVolume, TypeAcquireLease,
		TypeSetClass, TypeRemoveClass, TypeRenewReservation,
		TypeCreateSnapshots, TypeRemoveSnapshot, TypeCloneVolume, TypeRollbackVolume:
		return true
	case TypeUpdateTables:
		return c.CommandID() != 0
	}
	return false
}

// fingerprint hashes the part of a command that the client chose.
func fingerprint(c Command) uint64 {
	if r, ok := c.(completed); ok {
		c = r.request()
	}
	h := fnv.New64a()
	h.Write(Encode(c))
	return h.Sum64()
}

// repeated looks up the command's ID. It returns the original result for a retry, and a conflict if a
// different command used the ID. ok is false if the command is new.
func (t *machine) repeated(c Command) (r Result, ok bool) {
	was, found := t.Recent.Get(c.CommandID())
	if !found || !needsDedup(c) {
		return Result{}, false
	}
	if was.Print != fingerprint(c) {
		return refused(errs.New(errs.Conflict, "repeat command", "command id %d was used at log index %d by another command", was.ID, was.Index).
			WithHint("generate a new command id for each new command")), true
	}
	r = Result{Repeat: true, Cell: t.Cell.ID, Session: was.Session, Volume: was.Volume, Epoch: was.Epoch}
	if c.Type() == TypeAcquireLease {
		return t.repeatedLease(r), true
	}
	return r, true
}

// remember records a command's result for retries, and evicts the oldest entries beyond MaxRecent.
func (t *machine) remember(c Command, r *Result) {
	if !needsDedup(c) {
		return
	}
	t.PutRemembered(&catalog.Remembered{ID: c.CommandID(), Index: t.Applied, Print: fingerprint(c),
		Session: r.Session, Volume: r.Volume, Epoch: r.Epoch})
	for t.RecentOrder.Len() > MaxRecent {
		_, id, _ := t.RecentOrder.PopMin()
		t.Recent.Delete(id)
	}
}

// completed is a command to which the leader adds something: placements, or its clock.
type completed interface {
	// request returns the part that the client chose, which is the same in each retry.
	request() Command
}

func (c AllocateSegments) request() Command { c.Placed = nil; return c }
func (c CloseEpoch) request() Command       { c.AtUnix = 0; return c }
func (c RemoveVolume) request() Command     { c.AtUnix = 0; return c }
func (c Reserve) request() Command          { c.CapacityBytes, c.CapacityOps, c.Joint = 0, 0, false; return c }
func (c RollbackVolume) request() Command   { c.AtUnix = 0; return c }
func (c SetClass) request() Command         { c.CapacityBytes, c.CapacityOps = 0, 0; return c }

// request omits the time and the writers' barrier replies, which may differ in a retry.
func (c CreateSnapshots) request() Command {
	c.AtUnix, c.Items = 0, slices.Clone(c.Items)
	for i := range c.Items {
		c.Items[i].Epoch, c.Items[i].Seq = 0, 0
	}
	return c
}
