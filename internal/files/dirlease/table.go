package dirlease

import (
	"maps"
	"slices"
	"time"

	"strake/internal/files"
)

const (
	// pause is how long a node that was in the way of a change gets no lease, so that removing a tree
	// waits only once. It is also how long a directory that is about to change is given to no node.
	pause = time.Second
	// usedFor allows for a node whose clock is slower than the name server's.
	usedFor = files.DirectoryAge * 6 / 5
)

// Table has the leases of one name server. It is not safe for concurrent use.
type Table struct {
	nodes map[files.Session]*node
	// withheld has the directories for which a change waits, with the time at which that is given up.
	withheld map[files.Inode]time.Time
	// changed has the clock of each directory's last change. That of any other is at most forgotten.
	changed   map[files.Inode]files.Clock
	forgotten files.Clock
	moved     files.Clock // of the last move of any directory
}

type node struct {
	changed     files.Clock // of the last change that it must not miss
	until       time.Time   // when its lease ends
	pausedUntil time.Time
	// uses has the directories that it was given, with the time from which it no longer uses each.
	uses map[files.Inode]time.Time
}

// New returns a Table without leases.
func New() *Table {
	return &Table{nodes: map[files.Session]*node{}, withheld: map[files.Inode]time.Time{}, changed: map[files.Inode]files.Clock{}}
}

// Reply describes a reply that is about to be sent.
type Reply struct {
	To files.Session
	// Directory is the one that the node may keep, or 0. Clock is that of the state which it is from.
	Directory files.Inode
	Clock     files.Clock
}

// Grant returns the token for a reply, or 0 if that gives no lease.
func (t *Table) Grant(r Reply, durable files.Clock, now time.Time) (token uint64) {
	n := t.nodes[r.To]
	if n == nil {
		n = &node{changed: durable, uses: map[files.Inode]time.Time{}}
		t.nodes[r.To] = n
	}
	changed := max(n.changed, t.moved)
	if now.Before(n.pausedUntil) || durable < changed {
		return 0
	}
	if r.Directory != 0 {
		outdated := r.Clock < max(t.changed[r.Directory], t.forgotten)
		if outdated || now.Before(t.withheld[r.Directory]) {
			return 0
		}
		n.uses[r.Directory] = now.Add(usedFor)
	}
	n.until = now.Add(files.DirectoryLease)
	return uint64(changed) + 1
}

// Change describes a request that moves or removes directories, or changes who may use them.
type Change struct {
	Directories []files.Inode
	Moves       bool
	By          files.Session
	// GuardsItself says that the node By does not use the directories during its request.
	GuardsItself bool
}

// Prepare stops renewing the leases that are in the way of a change, and returns how long they last.
// If that is not 0, the caller must wait and call it again.
func (t *Table) Prepare(c Change, now time.Time) (wait time.Duration) {
	for session, n := range t.nodes {
		switch {
		case session == c.By && c.GuardsItself:
		case n.mayUse(c.Directories, now):
			n.pausedUntil = now.Add(pause)
			wait = max(wait, n.until.Sub(now))
		case session == c.By && now.Before(n.pausedUntil): // It is probably working through a tree.
			n.pausedUntil = now.Add(pause)
		}
	}
	if wait > 0 {
		for _, dir := range c.Directories {
			t.withheld[dir] = now.Add(pause)
		}
	}
	return wait
}

// Record takes a change that was made right after Prepare, and the clock after it.
func (t *Table) Record(c Change, clock files.Clock, now time.Time) {
	for _, n := range t.nodes {
		if n.mayUse(c.Directories, now) {
			n.changed = clock
		}
	}
	for _, dir := range c.Directories {
		t.changed[dir] = clock
		delete(t.withheld, dir)
	}
	if c.Moves {
		t.moved = clock
	}
}

func (n *node) mayUse(dirs []files.Inode, now time.Time) bool {
	return len(n.uses) > 0 && slices.ContainsFunc(dirs, func(dir files.Inode) bool { return now.Before(n.uses[dir]) })
}

// Prune drops what no longer matters. Called regularly, it bounds the table by the calls of about a second.
func (t *Table) Prune(durable files.Clock, now time.Time) {
	isOver := func(_ files.Inode, until time.Time) bool { return !now.Before(until) }
	maps.DeleteFunc(t.withheld, isOver)
	for session, n := range t.nodes {
		maps.DeleteFunc(n.uses, isOver)
		if len(n.uses) == 0 && now.After(n.until) && now.After(n.pausedUntil) {
			delete(t.nodes, session)
		}
	}
	for dir, clock := range t.changed {
		if clock <= durable {
			t.forgotten = max(t.forgotten, clock)
			delete(t.changed, dir)
		}
	}
}
