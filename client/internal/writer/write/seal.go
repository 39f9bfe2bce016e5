package write

import (
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Vacate closes segments as if they were full, for example to drain one of their devices. The device still
// works, so no stripe is displaced and no server is avoided. Segments that are not open or spare are ignored.
func (c *Core) Vacate(now time.Duration, ids []layout.SegmentID) {
	if c.err != nil {
		return
	}
	for _, s := range slices.Concat(c.open, c.spares) {
		if slices.Contains(ids, s.pub.ID) {
			c.close(s, full)
		}
	}
	c.step(now)
}

// Sealing reports whether a segment has ended and its seal is not recorded yet.
func (c *Core) Sealing(id layout.SegmentID) bool {
	return slices.ContainsFunc(c.closed, func(s *segment) bool { return s.pub.ID == id })
}

// sealAll requests a seal for each closed segment that has no unflushed stripes (I4 in doc.go).
func (c *Core) sealAll(now time.Duration) {
	for _, s := range c.closed {
		if c.sealable(s) && s.retry.passed(now) {
			s.sealing = true
			seal := c.sealOf(s).Clone()
			c.do(Action{Kind: SealSegment, Seal: &seal})
		}
	}
}

// sealable makes an abandoned segment wait until its acknowledged stripes are complete elsewhere. Its seal drops them, and a
// writer that is cut off before the move ends could then not resume. In a full cell, the move may need the room that the seal frees.
func (c *Core) sealable(s *segment) bool {
	if s.kept > 0 && !c.Starved() {
		return false
	}
	return s.live == 0 && !s.sealing && (!c.unrecorded || s.recorded.Count == s.seal.Count)
}

// sealOf returns the seal to record for s. A map segment is sealed as of the last recorded root.
func (c *Core) sealOf(s *segment) stripe.Seal {
	if c.forMap {
		return s.recorded
	}
	return s.seal
}

// Sealed answers a SealSegment.
func (c *Core) Sealed(now time.Duration, id layout.SegmentID, err error) {
	if c.err != nil {
		return
	}
	for _, s := range c.closed {
		if s.pub.ID != id || !s.sealing {
			continue
		}
		s.sealing = false
		switch {
		case err == nil:
			c.closed = remove(c.closed, s)
		case fatalMetaError(err):
			c.end(errs.Wrap(err, "seal segment %d", id))
		default: // the metadata service is unavailable: keep writing and retry the seal later
			s.retry.refused(now, retryMax)
		}
		break
	}
	c.step(now)
}

// fatalMetaError reports whether an error from the metadata service stops the writer: another writer took the
// volume, or the command was rejected as invalid. All other errors are retried.
func fatalMetaError(err error) bool {
	switch errs.KindOf(err) {
	case errs.StaleEpoch, errs.LeaseLost, errs.Conflict, errs.InvalidArgument, errs.NotFound, errs.PermissionDenied:
		return true
	}
	return false
}
