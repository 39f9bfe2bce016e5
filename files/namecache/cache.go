package namecache

import (
	"maps"
	"slices"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/proto/filespb"
)

const (
	// maxSize bounds the names, inodes and extents together. Each takes about itemBytes.
	maxSize, itemBytes = 1 << 17, 200
	// These keep the node below the name server's limit for one node.
	maxListings, maxDirectories = 1 << 12, 1 << 13
	// eagerPages is how many pages of a directory are cached even if no program looks their names up.
	eagerPages = 16
	// longestTerm bounds the age of a term (see term), and so how long the cache keeps entries that it may
	// no longer need. Refetching the entries that are still needed costs little.
	longestTerm = time.Minute
)

// Constants of Linux, which the messages use too.
const (
	kindBits, directoryKind = 0o170000, 0o040000
	noSuchName              = 2
)

// Cache holds a node's leased names and attributes. The zero value is empty.
type Cache struct {
	// Without is a rule that a simulation disables.
	Without coherence.Rule
	// Evicts says that the file system is a cache, whose name server cannot lease the times of directories.
	Evicts bool
	// Revoke must make the caller stop using the attributes that Lend has allowed it to keep.
	Revoke func(dir files.Inode)

	term    term
	since   time.Time // when the term began
	until   time.Time // when its lease ends, unless a reply renews it
	dropped term      // this term and all earlier ones have ended permanently
	applied uint64    // counts the term's revocations that the cache has applied
	content
	// scans outlasts a term, because a scan of a huge directory fills the cache several times.
	scans map[files.Inode]*scan

	pending []ownChange
	// settledAt is the clock in the last reply to one of the node's changes. Older replies add nothing.
	settledAt files.Clock
}

// term is a filespb.Term: one generation of the cache's content, which is leased as a whole.
type term struct{ epoch, number uint64 }

func termOf(t *filespb.Term) term { return term{t.GetEpoch(), t.GetNumber()} }

func (t term) message() *filespb.Term { return &filespb.Term{Epoch: t.epoch, Number: t.number} }

func (t term) before(other term) bool {
	return t.epoch < other.epoch || t.epoch == other.epoch && t.number < other.number
}

// content is everything that is cached under one term.
type content struct {
	listings map[files.Inode]*listing
	inodes   map[files.Inode]inode
	// listed has the inodes that were leased with each listing, even if the listing or its pages were dropped since.
	listed map[files.Inode][]files.Inode
	// directories has the names of the directories that were looked up one by one.
	directories map[name]files.Inode
	// timesSince has the directories whose times are leased, each with the clock from which that holds.
	timesSince map[files.Inode]files.Clock
	lent       map[files.Inode]struct{} // see Lend
	demand     map[files.Inode]demand
	// size counts all items that were added, including those that were dropped since.
	size int
}

// name is a name in a directory.
type name struct {
	dir  files.Inode
	name string
}

// inode has what a lookup would return. The messages are never changed.
type inode struct {
	*filespb.Entry
	positions []*filespb.VolumePosition // includes the positions of its extents' volumes
	clock     files.Clock               // of the reply
	at        time.Time                 // when that call began
}

func isDirectory(a *filespb.Attr) bool { return a.GetMode()&kindBits == directoryKind }

// begin empties the cache for a new term.
func (c *Cache) begin(t term, now time.Time) {
	c.revokeAll()
	keeps := c.Without == coherence.FreshTerm && c.inodes != nil
	c.term, c.since, c.until, c.applied = t, now, time.Time{}, 0
	if !keeps {
		c.content = content{
			listings:    map[files.Inode]*listing{},
			inodes:      map[files.Inode]inode{},
			listed:      map[files.Inode][]files.Inode{},
			directories: map[name]files.Inode{},
			timesSince:  map[files.Inode]files.Clock{},
			lent:        map[files.Inode]struct{}{},
			demand:      map[files.Inode]demand{},
		}
	}
}

func (c *Cache) revokeAll() {
	for _, dir := range slices.Sorted(maps.Keys(c.lent)) {
		c.Revoke(dir)
	}
	clear(c.lent)
}

// drop ends all terms up to and including t.
func (c *Cache) drop(t term) {
	if c.dropped.before(t) {
		c.dropped = t
	}
	if !t.before(c.term) {
		c.begin(term{}, time.Time{})
	}
}

// enter reports whether a term is the cache's own, and first begins it if it is newer.
func (c *Cache) enter(t term, now time.Time) bool {
	if !c.dropped.before(t) || t.before(c.term) {
		return false
	}
	if t != c.term {
		c.begin(t, now)
	}
	return true
}

// Dropped returns the part of a request that reports which terms and objects the cache has dropped.
func (c *Cache) Dropped() *filespb.NameCache {
	return &filespb.NameCache{Dropped: c.dropped.message(), Confirmed: &filespb.Confirmation{Term: c.term.message(), Count: c.applied}}
}

// LoseSession empties the cache. The replies of that session must no longer be passed to Learn.
func (c *Cache) LoseSession() {
	c.revokeAll()
	*c = Cache{Without: c.Without, Evicts: c.Evicts, Revoke: c.Revoke, pending: c.pending}
}

// Trim ends a term that is old or full. Called regularly, it also frees the memory of an idle node.
func (c *Cache) Trim(now time.Time) {
	isFull := c.size > maxSize || len(c.listings) >= maxListings || len(c.directories) >= maxDirectories
	if c.term != (term{}) && (isFull || now.Sub(c.since) > longestTerm) {
		c.drop(c.term)
	}
}

// Size returns an upper bound on the number of cached names, inodes and extents.
func (c *Cache) Size() int { return c.size }
