package namecache

import (
	"bytes"
	"slices"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

const (
	// maxScans bounds the directories whose lookups the cache follows.
	maxScans = 256
	// lookupsPerPage is how many lookups cost as much as a page. Reading ahead after so many at most doubles the cost
	// of a scan that finds nothing in the pages.
	lookupsPerPage = files.PageEntries / entriesPerCall
)

// scan follows the lookups in a directory, from the first that no cached page has covered. Its methods accept nil.
type scan struct {
	last []byte    // the name in the latest lookup
	at   time.Time // when that began
	// recent counts the lookups since a pause of demandWindow, and ascending counts those in a row whose names have
	// risen since the last read-ahead.
	recent, ascending int
	// needed is the value of ascending at which the cache reads ahead. It doubles while no page gets a lease.
	needed int
}

func (s *scan) note(name []byte, now time.Time) {
	if s == nil {
		return
	}
	if now.Sub(s.at) >= demandWindow {
		s.recent = 0
	}
	switch bytes.Compare(name, s.last) {
	case 1:
		s.ascending++
	case -1:
		s.ascending = 0
	}
	s.recent++
	s.last, s.at = append(s.last[:0], name...), now
}

// isActive reports whether a program is looking up many of the directory's names.
func (s *scan) isActive(now time.Time) bool {
	return s != nil && s.recent >= lookupsPerPage && now.Sub(s.at) < demandWindow
}

func (s *scan) gotPage() {
	if s != nil {
		s.needed = lookupsPerPage
	}
}

// ReadAhead is called for a lookup that Answer has not answered. If a program is looking up the directory's names in
// their order, it returns the List whose page would answer this lookup and the next ones. Otherwise it returns nil.
func (c *Cache) ReadAhead(r *filespb.Lookup, now time.Time) *filespb.Request {
	dir, name := files.Inode(r.Dir), string(r.Name)
	if c.Evicts || !isValid(name) || c.listings[dir].pageOf(name) != nil {
		return nil
	}
	s := c.scans[dir]
	if s == nil {
		if c.scans == nil || len(c.scans) == maxScans {
			c.scans = map[files.Inode]*scan{}
		}
		c.scans[dir] = &scan{needed: lookupsPerPage}
		return nil
	}
	if s.ascending < s.needed || !s.isActive(now) {
		return nil
	}
	s.ascending, s.needed = 0, min(2*s.needed, files.PageEntries)
	return &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: r.Dir, After: justBefore(r.Name)}}}
}

// justBefore returns a string that is before a valid name, and after every earlier name in UTF-8.
func justBefore(name []byte) []byte {
	before := slices.Clone(name)
	before[len(before)-1]--
	return append(before, 0xff)
}
