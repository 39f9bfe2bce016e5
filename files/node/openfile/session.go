package openfile

import (
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// This file keeps the files consistent with the node's session.

// commitAge is how long changes stay uncommitted, except in a cache.
const commitAge = 5 * time.Second

// Report adds the versions and the write locks that the files need to a heartbeat. The caller holds mu.
func (t *Table) Report(beat *filespb.NodeHeartbeat) {
	t.forgetOldReplies(files.Clock(beat.Seen))
	for inode, f := range t.files {
		beat.Open = append(beat.Open, uint64(inode), uint64(f.attr.Version))
		f.listPageVersions(beat)
		if f.locked() {
			beat.Locks = append(beat.Locks, uint64(inode))
		}
	}
	for inode, lookup := range t.recent { // An open may still use these extents.
		beat.Open = append(beat.Open, uint64(inode), lookup.reply.Attr.Version)
	}
}

// Maintain commits old changes, and prunes unused locks and expired records of cached pages. The caller
// holds mu.
func (t *Table) Maintain(now time.Time) {
	for _, f := range sortedValues(t.files) {
		if f.changed && !f.maintaining && now.Sub(f.since) >= commitAge {
			f.maintaining = t.Tasks.Go(f.maintain)
		}
		if f.locks != nil && f.locks.Maintain(now) {
			f.locks = nil
			f.drop()
		}
		f.pages.Expire(now)
	}
}

// LoseSession gives up the write locks, and lets the advisory locks lapse. The caller holds mu.
func (t *Table) LoseSession(why error) {
	clear(t.recent)
	for _, f := range t.files {
		removedByCache := f.locked() && t.IsCache // A cache removes the files that a session was writing.
		if removedByCache {
			f.fail(why)
		}
		f.dropLock()
		if f.locks != nil {
			f.locks.Lapse()
		}
		if f.changed {
			f.interrupt(why)
			f.since = time.Time{} // Its commit is due, because other nodes can write it now.
		}
	}
}
