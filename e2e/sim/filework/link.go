package filework

import (
	"context"
	"slices"

	"strake/files"
	"strake/proto/filespb"
)

// link is a node's connection to the cell. It records the node's sessions, which the node does not expose to
// its programs.
type link struct {
	files.Cell
	unshared bool            // the node does not share its locks
	sessions []files.Session // oldest first
}

func (l *link) Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error) {
	if open := r.GetOpenSession(); open != nil && l.unshared {
		open.SharesLocks = false
	}
	if session := files.Session(r.Session); session != 0 && r.GetCloseSession() == nil && !slices.Contains(l.sessions, session) {
		l.sessions = append(l.sessions, session)
	}
	return l.Cell.Call(ctx, address, r)
}
