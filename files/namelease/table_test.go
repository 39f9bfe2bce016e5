package namelease

import (
	"slices"
	"testing"
	"time"

	"strake/files"
)

const (
	dir, otherDir, file files.Inode = 10, 11, 12
	before, after       files.Clock = 100, 101
)

const user, bystander, changer files.Session = 1, 2, 3

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

// rig is a table with a time and a durable clock.
type rig struct {
	*Table
	now     time.Time
	durable files.Clock
	// confirms says that the nodes apply revocations. Otherwise they run release 0.6.0.
	confirms bool
}

func newRig() *rig { return &rig{Table: New(""), now: time.Unix(1, 0), durable: before} }

func (r *rig) pass(d time.Duration) { r.now = r.now.Add(d) }

func (r *rig) renew(n files.Session) (Lease, bool) {
	return r.Renew(Reply{To: n, Clock: r.durable, ServesUntil: r.now.Add(time.Second), Confirms: r.confirms}, r.now)
}

// term returns that of a plain reply, or 0.
func (r *rig) term(n files.Session) uint64 {
	l, _ := r.renew(n)
	return l.Term
}

func (r *rig) find(n files.Session, dir files.Inode) bool {
	l, ok := r.renew(n)
	return ok && l.AddDirectory(dir)
}

func (r *rig) list(n files.Session, dir files.Inode, inodes ...files.Inode) bool {
	l, ok := r.renew(n)
	return ok && l.AddListing(dir) && !slices.ContainsFunc(inodes, func(inode files.Inode) bool { return !l.AddListed(dir, inode) })
}

func (r *rig) wait(c Change) time.Duration {
	wait, _ := r.Prepare(c, r.now)
	return wait
}

func (r *rig) record(c Change) { r.Record(c, r.durable, r.durable+1, r.now) }

func commit(by files.Session) Change { return Change{Inodes: []files.Inode{file}, By: by} }

func TestAChangeEndsOnlyTheTermsThatHoldWhatItAffects(t *testing.T) {
	r := newRig()
	r.list(user, dir, file)
	r.find(bystander, dir)
	term, otherTerm := r.term(user), r.term(bystander)
	wait, recall := r.Prepare(commit(changer), r.now)
	expect(t, "the wait", wait, files.NameLease)
	expect(t, "only the user is recalled", slices.Equal(recall, []files.Session{user}), true)
	expect(t, "the user's renewal", r.term(user), 0)
	expect(t, "the bystander's renewal", r.term(bystander), otherTerm)
	expect(t, "an earlier term's confirmation", r.Dropped(user, term-1, r.now), false)
	expect(t, "the confirmation", r.Dropped(user, r.Recalled(user), r.now), true)
	expect(t, "the second wait", r.wait(commit(changer)), 0)
	expect(t, "the next term is new", r.term(user) > otherTerm, true)
}

func TestAnIdleNodeDelaysNothingButLosesItsTerm(t *testing.T) {
	r := newRig()
	r.list(user, dir, file)
	term := r.term(user)
	r.pass(files.NameLease)
	expect(t, "the wait", r.wait(commit(changer)), 0)
	expect(t, "the next term is new", r.term(user) > term, true)
}

func TestANodeThatHasMadeAChangeWaitGetsNoLeaseForAWhile(t *testing.T) {
	r := newRig()
	r.list(user, dir, file)
	r.pass(r.wait(commit(changer)))
	expect(t, "the second wait", r.wait(commit(changer)), 0)
	r.pass(longestPause - 1)
	expect(t, "the term in the pause", r.term(user), 0)
	r.pass(1)
	expect(t, "a lease after it", r.find(user, dir), true)
}

func TestANodeWaitsForItselfOnlyIfItDoesNotGuardTheInode(t *testing.T) {
	r := newRig()
	r.list(user, dir, file)
	guarded := Change{Listings: []files.Inode{dir}, Inodes: []files.Inode{file}, By: user, Guarded: []files.Inode{file}}
	expect(t, "with the guard", r.wait(guarded), 0)
	r.Record(guarded, before, before, r.now) // It was a repetition, so the node may still have the file.
	expect(t, "without it", r.wait(commit(user)), files.NameLease)
}

func TestAReplyFromBeforeAChangeAddsNothingHoweverLateItIs(t *testing.T) {
	r := newRig()
	r.record(Change{Listings: []files.Inode{dir}, Inodes: []files.Inode{otherDir}, By: user})
	for _, durable := range []files.Clock{before, after} {
		r.pass(time.Hour)
		r.Prune(durable, r.now)
		l, _ := r.Renew(Reply{To: user, Clock: before}, r.now)
		expect(t, "the listing or the directory", l.AddListing(dir) || l.AddDirectory(otherDir), false)
	}
	expect(t, "the changes that are left", len(r.changed), 0)
}

func TestALeaseEndsSoonAfterTheNameServersOwn(t *testing.T) {
	r := newRig()
	for left, want := range map[time.Duration]time.Duration{-1: files.DirectoryLease, files.NameLease / 2: files.NameLease / 2, time.Hour: files.NameLease} {
		l, _ := r.Renew(Reply{To: user, ServesUntil: r.now.Add(left)}, r.now)
		expect(t, "the length", l.Length, want)
		l, _ = r.Renew(Reply{To: bystander, ServesUntil: r.now.Add(left), ReadOnly: true}, r.now)
		expect(t, "the length with read-only access", l.Length, files.DirectoryLease)
	}
}

func TestTheTableIsBoundedAndEmptiesWhenNodesAreIdle(t *testing.T) {
	r, next := newRig(), files.Inode(0)
	for session := range files.Session(2 * maxHolds / maxNodeHolds) {
		l, _ := r.renew(session)
		next++
		for listed := next; l.AddListing(listed) && l.AddListed(listed, next) && next%(maxListed/8) != 0; {
			next++
		}
		for next++; l.AddDirectory(next); {
			next++
		}
	}
	expect(t, "the holds", r.holds, maxHolds)
	expect(t, "the listed inodes", r.listed.count, maxListed)
	r.pass(2 * time.Second)
	r.Prune(r.durable, r.now)
	expect(t, "what is left", len(r.nodes)+len(r.holders)+r.holds+r.listed.count+len(r.listed.dirs)+len(r.listed.inodes), 0)
}
