package redo

import (
	"slices"

	"strake/files/node/attrs"
	"strake/files/node/blockmap"
)

// This file compares a log with a version of its file that is later than its base.

// CommittedIn reports whether a later version of a file proves that the log's commit has succeeded.
// No other commit can have mapped one of its blocks, because each is written only once.
func (l *Log) CommittedIn(now attrs.Attr, mapped blockmap.Map) bool {
	c := l.InDoubt
	if c == nil {
		return false
	}
	if c.Volume == 0 {
		return now.Size == l.Size && now.Mtime == c.Mtime
	}
	return slices.ContainsFunc(mapped, func(e blockmap.Extent) bool {
		return e.Volume == c.Volume && e.Address <= c.Address && c.Address < e.Address.Plus(e.Count)
	})
}

// CommutesWith reports whether other nodes' changes commute with the changes in the log. size is the file's
// size after their changes, and replaced has the blocks that they have replaced.
func (l *Log) CommutesWith(size uint64, replaced blockmap.Map) bool {
	if l.Resized || size < l.Size {
		return false
	}
	return !slices.ContainsFunc(l.Dirty(), func(r Run) bool { return len(replaced.Within(r.First, r.End)) > 0 })
}
