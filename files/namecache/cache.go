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
	// maxSize bounds the names, inodes and extents together. Each takes about 200 bytes.
	maxSize = 1 << 17
	// These keep the node below the name server's limit for one node.
	maxListings, maxDirectories = 1 << 12, 1 << 13
	// maxListed bounds the names of one listing.
	maxListed = 1 << 14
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
	content

	pending []ownChange
	// settledAt is the clock in the last reply to one of the node's changes. Older replies add nothing.
	settledAt files.Clock
}

// term is a filespb.Term: one generation of the cache's content, which is leased and invalidated as a
// whole.
type term struct{ epoch, number uint64 }

func termOf(t *filespb.Term) term { return term{t.GetEpoch(), t.GetNumber()} }

func (t term) before(other term) bool {
	return t.epoch < other.epoch || t.epoch == other.epoch && t.number < other.number
}

// content is everything that is cached under one term.
type content struct {
	listings map[files.Inode]*listing
	inodes   map[files.Inode]inode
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
	c.term, c.since, c.until = t, now, time.Time{}
	if !keeps {
		c.content = content{
			listings:    map[files.Inode]*listing{},
			inodes:      map[files.Inode]inode{},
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

// Recall handles the name server's request to drop a term. The next call of Dropped confirms it.
func (c *Cache) Recall(t *filespb.Term) { c.drop(termOf(t)) }

// Dropped returns the part of a request that reports which terms the cache has dropped.
func (c *Cache) Dropped() *filespb.NameCache {
	return &filespb.NameCache{Dropped: &filespb.Term{Epoch: c.dropped.epoch, Number: c.dropped.number}}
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
