package names

import (
	"strings"

	"strake/files/changefeed"
)

// noteChanges adds the transaction that has just succeeded to the feed. It derives the changes from the
// rows, so it covers every kind of request.
func (s *State) noteChanges() {
	for _, before := range s.undo {
		c := changefeed.Change{Clock: s.clock, By: s.author}
		switch {
		case before.Deleted: // The row is new.
		case strings.HasPrefix(before.Key, entries):
			c.Inode, c.Unnamed = entryOf(before.Key, before.Value).inode, true
			s.Feed.Add(c)
		case strings.HasPrefix(before.Key, inodes):
			was := inodeOf(before.Key, before.Value)
			is, _ := s.inode(was.number)
			was.writer, was.project, was.hasQuota = is.writer, is.project, is.hasQuota // Programs see none of these.
			if was != is {
				c.Inode = was.number
				s.Feed.Add(c)
			}
		}
	}
}
