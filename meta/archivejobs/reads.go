package archivejobs

import (
	"context"
	"iter"
	"maps"
	"strconv"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

const readSlack = 16

// reads holds an upper bound on the Unix time of the last read, for each tag whose policy evicts.
// It is set ahead by 1/readSlack of the policy's period, so that few reads change it.
const reads table.Table[uint64] = "tag-reads"

func tagKey(id layout.SnapshotID) string { return strconv.FormatUint(uint64(id), 10) }

// snapshotsOf returns the snapshots of a policy's volume, oldest first.
func snapshotsOf(view *state.View, p policy) iter.Seq[state.Frozen] {
	v, err := p.volume(view)
	if err != nil {
		return func(func(state.Frozen) bool) {}
	}
	return snapshotsOfFamily(view, v.FamilyID())
}

func snapshotsOfFamily(view *state.View, family layout.VolumeID) iter.Seq[state.Frozen] {
	return func(yield func(state.Frozen) bool) {
		for after, more := layout.SnapshotID(0), true; more; {
			var page []state.Frozen
			page, more = view.Snapshots(family, after, 0)
			for _, f := range page {
				after = f.ID
				if !yield(f) {
					return
				}
			}
		}
	}
}

// NoteOpened records that a session has opened a snapshot. The cell's own jobs do not count.
func (c *Controller) NoteOpened(view *state.View, session layout.SessionID, f *state.Frozen) {
	if s, _ := view.Session(session); f.Kind == state.TagSnapshot && !layout.IsJob(s.Owner) {
		c.noteRead(f.ID)
	}
}

func (c *Controller) noteRead(id layout.SnapshotID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.opened[id] = true
}

// recordReads replicates the reads of tags that were opened since the last call, or are still open.
func (c *Controller) recordReads(ctx context.Context) error {
	view := c.store.View()
	c.mu.Lock()
	read := maps.Clone(c.opened)
	c.mu.Unlock()
	changes := c.readChanges(view, read)
	var err error
	if len(changes) > 0 {
		err = c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			for _, change := range changes {
				if change.until == 0 {
					reads.Delete(tx, change.key)
				} else {
					reads.Put(tx, change.key, change.until)
				}
			}
			return nil
		})
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.opened, func(id layout.SnapshotID, _ bool) bool { return err == nil && read[id] })
	return err
}

type readChange struct {
	key   string
	until uint64 // 0 deletes the row
}

// maxReadChanges bounds one update. Later rounds catch up with tags that stay open.
const maxReadChanges = 1000

func (c *Controller) readChanges(view *state.View, read map[layout.SnapshotID]bool) (changes []readChange) {
	if policies.Count(view, "") > 0 {
		for _, s := range view.Sessions() {
			for _, id := range s.Pins {
				read[id] = read[id] || !layout.IsJob(s.Owner)
			}
		}
	}
	for _, p := range policies.All(view, "") {
		for f := range evictable(view, p) {
			if until, _ := reads.Get(view, tagKey(f.ID)); read[f.ID] && until < c.nowUnix() {
				changes = append(changes, readChange{tagKey(f.ID), c.nowUnix() + uint64(p.EvictAfter/readSlack/time.Second)})
			}
		}
	}
	for key := range reads.All(view, "") {
		id, _ := strconv.ParseUint(key, 10, 64) // the key comes from tagKey, so it is valid
		if _, exists := view.SnapshotByID(layout.SnapshotID(id)); !exists {
			changes = append(changes, readChange{key: key})
		}
	}
	return changes[:min(len(changes), maxReadChanges)]
}

// evictable returns the tags on flash, if the policy evicts.
func evictable(view *state.View, p policy) iter.Seq[state.Frozen] {
	return func(yield func(state.Frozen) bool) {
		if p.EvictAfter == 0 {
			return
		}
		for f := range snapshotsOf(view, p) {
			if f.Kind == state.TagSnapshot && f.Evicted.URL == "" && !yield(f) {
				return
			}
		}
	}
}

// idleTags returns the names of the tags that a policy should evict now.
func (c *Controller) idleTags(view *state.View, p policy) (names []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for f := range evictable(view, p) {
		read, _ := reads.Get(view, tagKey(f.ID))
		since := time.Unix(int64(max(read, f.AtUnix, p.SetUnix)+1), 0) // the times are rounded down
		if clones, _ := view.StandOn(f.ID); c.rt.Now().Sub(since) >= p.EvictAfter && !c.opened[f.ID] && len(f.Holds)+len(clones) == 0 {
			names = append(names, f.Name)
		}
	}
	return names
}
