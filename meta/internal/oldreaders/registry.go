package oldreaders

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/meta/internal/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

const (
	// ForgetAfter is how long the record of an absent reader lasts. It equals the longest maintenance of a server.
	ForgetAfter = 7 * 24 * time.Hour
	// RewriteAfter replaces ForgetAfter while a change of geometry waits. A drain may depend on that change, so
	// this is the time after which an absent server is marked lost by default.
	RewriteAfter = 10 * time.Minute
)

// readers is keyed by snapshot and owner. The owner names the process, whose next session therefore
// takes the record over.
const readers table.Table[Reader] = "old-readers"

// Reader is the record of an open snapshot. Its fields carry no version, so that a cell with
// records can still be rolled back to metadata servers that ignore the table.
type Reader struct {
	Snapshot layout.SnapshotID `cbor:"1,keyasint"`
	Session  layout.SessionID  `cbor:"2,keyasint"`
	Owner    string            `cbor:"3,keyasint,omitempty"`
	Tenant   string            `cbor:"4,keyasint,omitempty"` // the session's tenant
	// AwayUnix is when the session was found to have expired, and 0 while the session is open.
	AwayUnix int64 `cbor:"5,keyasint,omitempty"`
}

func prefix(id layout.SnapshotID) string { return fmt.Sprintf("%020d/", uint64(id)) }

func (r *Reader) key() string { return prefix(r.Snapshot) + r.Owner }

// Of iterates over the records of a snapshot.
func Of(view *state.View, id layout.SnapshotID) iter.Seq[Reader] {
	return func(yield func(Reader) bool) {
		for _, r := range readers.All(view, prefix(id)) {
			if !yield(r) {
				return
			}
		}
	}
}

// Keep reports whether a snapshot must keep its map for an old reader of it, or of a snapshot of one of its clones.
func Keep(view *state.View, f *state.Frozen) bool {
	for range Of(view, f.ID) {
		return true
	}
	for clone := range view.Clones(f.ID) {
		for own := range view.NewestFirst(clone.ID) {
			if Keep(view, own) {
				return true
			}
		}
	}
	return false
}

// Registry maintains the records on the leader. It is safe for concurrent use.
type Registry struct {
	store *consensus.Store

	mu sync.Mutex
	// old holds the sessions that this server has seen to be of an earlier release. A new leader
	// learns them from their next renewal. It is guarded by mu.
	old map[layout.SessionID]bool
}

// New returns a Registry.
func New(store *consensus.Store) *Registry {
	return &Registry{store: store, old: map[layout.SessionID]bool{}}
}

// Saw records whether a client supports compaction, as it declares when it opens or renews a session.
func (g *Registry) Saw(id layout.SessionID, followsCompaction bool) {
	if followsCompaction {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.old[id] = true
}

// IsOld reports whether a session is known to be of an earlier release.
func (g *Registry) IsOld(id layout.SessionID) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.old[id]
}

// Record records the snapshots that a session has open, if it is of an earlier release.
func (g *Registry) Record(ctx context.Context, id layout.SessionID) error {
	if !g.IsOld(id) {
		return nil
	}
	return g.update(ctx, func(view *state.View, to table.Writer) (changes int) {
		s, _ := view.Session(id)
		for _, pin := range s.Pins {
			r := Reader{Snapshot: pin, Session: id, Owner: s.Owner, Tenant: s.Tenant}
			was, recorded := readers.Get(view, r.key())
			_, lives := view.Session(was.Session) // it may be another session of the same process
			if f, _ := view.SnapshotByID(pin); f.Removed || recorded && lives || changes == state.MaxPage {
				continue
			}
			readers.Put(to, r.key(), r)
			changes++
		}
		return changes
	})
}

// Release deletes a session's records of the given snapshots, which the session has closed.
func (g *Registry) Release(ctx context.Context, s *state.Session, snapshots ...layout.SnapshotID) error {
	for page := range slices.Chunk(snapshots, state.MaxPage) {
		err := g.update(ctx, func(view *state.View, to table.Writer) (changes int) {
			for _, id := range page {
				key := prefix(id) + s.Owner
				if r, ok := readers.Get(view, key); ok && r.Session == s.ID {
					readers.Delete(to, key)
					changes++
				}
			}
			return changes
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// Sweep marks the readers whose sessions have expired, and deletes the records that have ended.
func (g *Registry) Sweep(ctx context.Context) error {
	g.mu.Lock()
	view := g.store.View()
	maps.DeleteFunc(g.old, func(id layout.SessionID, _ bool) bool {
		_, lives := view.Session(id)
		return !lives
	})
	g.mu.Unlock()
	now := g.store.Runtime.Now()
	return g.update(ctx, func(view *state.View, to table.Writer) (changes int) {
		for key, r := range readers.All(view, "") {
			_, lives := view.Session(r.Session)
			switch {
			case changes == state.MaxPage:
				return changes
			case r.ended(view, now):
				readers.Delete(to, key)
				changes++
			case !lives && r.AwayUnix == 0:
				r.AwayUnix = now.Unix()
				readers.Put(to, key, r)
				changes++
			}
		}
		return changes
	})
}

func (r *Reader) ended(view *state.View, now time.Time) bool {
	f, exists := view.SnapshotByID(r.Snapshot)
	if !exists || f.Removed {
		return true
	}
	if s, lives := view.Session(r.Session); lives {
		return !slices.Contains(s.Pins, r.Snapshot)
	}
	away := now.Sub(time.Unix(r.AwayUnix, 0))
	return r.AwayUnix != 0 && (away >= ForgetAfter || away >= RewriteAfter && rewriteWaits(view, f))
}

// rewriteWaits reports whether the branch of a snapshot, or one that it descends from, has segments of a former geometry.
func rewriteWaits(view *state.View, f state.Frozen) bool {
	for ok := true; ok; {
		branch, _ := view.Volume(f.Volume)
		if branch.FormerSegments > 0 {
			return true
		}
		f, ok = view.SnapshotByID(branch.Origin)
	}
	return false
}

// update commits a change of the table. It first tries the change on the local state, because most calls
// change nothing.
func (g *Registry) update(ctx context.Context, change func(*state.View, table.Writer) (changes int)) error {
	if change(g.store.View(), new(table.Batch)) == 0 {
		return nil
	}
	return g.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		change(tx.View, tx)
		return nil
	})
}
