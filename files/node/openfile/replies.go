package openfile

import (
	"maps"
	"time"

	"strake/files"
	"strake/files/node/attrs"
	"strake/proto/filespb"
)

// recentAge is how long an open may reuse the reply to a lookup. A path is looked up just before it is
// opened, and the open must succeed even if the file is replaced in between.
const recentAge = 250 * time.Millisecond

// lookedUp is the reply to a lookup, with the file's extents.
type lookedUp struct {
	reply *filespb.Reply
	at    time.Time
}

// Remember keeps the reply to a lookup for an open that may follow. The caller holds mu.
func (t *Table) Remember(current attrs.Attr, reply *filespb.Reply) {
	earlier, ok := t.recent[current.Inode]
	overtaken := ok && earlier.reply.Clock > reply.Clock
	predatesOwnCommit := current.Version > files.Clock(reply.Attr.Version)
	if overtaken || predatesOwnCommit {
		return
	}
	delete(t.recent, current.Inode)
	if reply.HasExtents && !t.Conn.ReadOnly() {
		t.recent[current.Inode] = lookedUp{reply, t.RT.Now()}
	}
}

// forgetOldReplies drops the lookups that are too old for an open, and the commits and locks that every call in flight has seen.
// The caller holds mu.
func (t *Table) forgetOldReplies(seen files.Clock) {
	now := t.RT.Now()
	maps.DeleteFunc(t.recent, func(_ files.Inode, l lookedUp) bool { return now.Sub(l.at) > recentAge })
	maps.DeleteFunc(t.committed, func(_ files.Inode, a attrs.Attr) bool { return a.Version <= seen })
	maps.DeleteFunc(t.lockedAt, func(_ files.Inode, at files.Clock) bool { return at <= seen })
}
