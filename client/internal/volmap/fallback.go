package volmap

import (
	"context"
	"sync/atomic"
	"time"

	"strake/client/internal/salvage"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// minRebuildInterval is how long a tree that was built from all headers is used before a failed read may trigger a
// rebuild of it. Without that limit, each read of a lost block would list the whole volume several times.
const minRebuildInterval = 5 * time.Second

// fallback is the state with which a read-only Map keeps working when its volume's log or map is lost.
//
// Every stripe header names the blocks that its stripe holds. If no block is ever overwritten with
// different content, any header that survives therefore leads to the right bytes, whatever else is lost.
type fallback struct {
	active   atomic.Bool // the tree was built from headers
	pageLost atomic.Bool // a map page under the tree's initial root cannot be read

	// The rest is guarded by follower.updating.
	builtAt  time.Time
	builtFor layout.Seq // follower.flushed at that time
	builtOn  uint64     // the number of the root at that time; a later one may have freed segments that the tree names
	unlisted error      // if not nil, the tree may lack blocks of segments whose servers did not answer
}

// FromHeaders reports whether the Map has fallen back to the headers of all segments.
func (m *Map) FromHeaders() bool { return m.follower.fallback.active.Load() }

// lost reports whether a failure to read the log or the map is permanent, so that waiting would not help.
func (m *Map) lost(err error) bool {
	return salvage.BeyondParity(err) && (m.cfg.Salvage || errs.KindOf(err) != errs.Unavailable)
}

func (m *Map) notePageError(err error) {
	if m.cfg.WriteOnce && m.lost(err) {
		m.follower.fallback.pageLost.Store(true)
	}
}

// followOrFallBack is Follow for a volume whose blocks are written once.
func (m *Map) followOrFallBack(ctx context.Context, view *pb.OpenVolumeReply) error {
	f, state, rt := &m.follower, &m.follower.fallback, m.cfg.Log.Session.RT
	root := view.GetRoot().GetNumber()
	unchanged := state.builtFor == f.flushed && state.builtOn == root
	if m.FromHeaders() && state.unlisted == nil && unchanged && rt.Now().Sub(state.builtAt) < minRebuildInterval {
		return nil
	}
	if root != f.root { // the page that failed may just have been replaced
		state.pageLost.Store(false)
	}
	if !state.pageLost.Load() {
		err := m.followLog(ctx, view)
		if err == nil {
			state.active.Store(false)
			state.unlisted = nil
		}
		if !m.lost(err) {
			return err
		}
	}
	remains, _, err := m.cfg.Log.Remains(ctx, m.id, WholeLog, WholeLog)
	if err != nil {
		return err
	}
	m.install(remains.tree)
	state.active.Store(true)
	state.builtAt, state.builtFor, state.builtOn, state.unlisted = rt.Now(), f.flushed, root, nil
	if remains.unlisted > 0 && !m.cfg.Salvage {
		state.unlisted = errs.New(errs.Unavailable, "", "the servers of %s do not answer", layout.CountText(remains.unlisted, "segment", "segments"))
	}
	return nil
}
