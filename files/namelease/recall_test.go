package namelease

import (
	"fmt"
	"testing"
	"time"

	"strake/files"
)

// newRevokingRig returns a rig whose user holds the listings of dir, with file, and of otherDir.
func newRevokingRig() *rig {
	r := newRig()
	r.confirms = true
	r.list(user, dir, file)
	r.list(user, otherDir)
	return r
}

func create(in files.Inode) Change { return Change{Listings: []files.Inode{in}, By: changer} }

// revoked returns the count, the listings and the inodes of a node's revocations.
func (r *rig) revoked(n files.Session) string {
	list := r.Revocations(n)
	return fmt.Sprint(list.Count, list.Listings, list.Inodes)
}

func (r *rig) confirmAll(n files.Session) bool {
	list := r.Revocations(n)
	return r.Confirm(n, list.Term, list.Count, r.now)
}

func TestAChangeWaitsForTheConfirmationOfItsOwnRevocation(t *testing.T) {
	r := newRevokingRig()
	term := r.term(user)
	expect(t, "the first wait", r.wait(create(dir)), files.NameLease)
	expect(t, "the second wait", r.wait(create(otherDir)), files.NameLease)
	expect(t, "the revocations", r.revoked(user), "2 [10 11] []")
	expect(t, "the recalled term", r.Recalled(user), 0)
	expect(t, "another term's confirmation", r.Confirm(user, term+1, 2, r.now), false)
	expect(t, "a confirmation of too many", r.Confirm(user, term, 3, r.now), false)
	expect(t, "the first confirmation", r.Confirm(user, term, 1, r.now), true)
	expect(t, "its repetition", r.Confirm(user, term, 1, r.now), false)
	expect(t, "the first wait then", r.wait(create(dir)), 0)
	expect(t, "the second wait then", r.wait(create(otherDir)), files.NameLease)
	expect(t, "a renewal meanwhile", r.term(user), 0)
	expect(t, "the second confirmation", r.confirmAll(user), true)
	expect(t, "the last wait", r.wait(create(otherDir)), 0)
	expect(t, "the term", r.term(user), term)
}

func TestAFileInARevokedListingIsHeldUntilTheConfirmation(t *testing.T) {
	r := newRevokingRig()
	r.wait(create(dir))
	expect(t, "the wait", r.wait(commit(changer)), files.NameLease)
}

func TestAnIdleNodeKeepsItsTermAndGetsTheRevocationsWithItsNextLease(t *testing.T) {
	r := newRevokingRig()
	term := r.term(user)
	r.pass(files.NameLease)
	expect(t, "the wait", r.wait(create(dir)), 0)
	r.pass(shortestBackoff)
	expect(t, "the listing is leased again", r.list(user, dir, file), true)
	expect(t, "the term", r.term(user), term)
	expect(t, "the revocations", r.revoked(user), "1 [10] []")
	r.confirmAll(user)
	expect(t, "the wait for the second grant", r.wait(create(dir)), files.NameLease)
}

func TestATermEndsIfItsNodeMayNotApplyItsRevocations(t *testing.T) {
	for name, event := range map[string]func(*rig){
		"release 0.6.0 has taken over the session": func(r *rig) { r.confirms = false },
		"they are too many": func(r *rig) {
			for i := range files.Inode(maxRevoked) {
				r.find(user, 100+i)
				r.pass(files.NameLease)
				r.wait(Change{Inodes: []files.Inode{100 + i}})
			}
		},
	} {
		r := newRevokingRig()
		term := r.term(user)
		r.pass(files.NameLease)
		r.wait(create(dir))
		event(r)
		expect(t, name+": the next term is new", r.term(user) > term, true)
		expect(t, name+": the revocations", r.revoked(user), "0 [] []")
	}
}

func TestANodeThatConfirmsSlowlySoonLosesItsWholeTerm(t *testing.T) {
	const delay = 50 * time.Millisecond
	r := newRevokingRig()
	for i := range files.Inode(100) {
		r.find(user, 100+i)
	}
	var waited time.Duration
	for i := files.Inode(0); i < 100 && r.Recalled(user) == 0; i++ {
		r.renew(user)
		r.wait(Change{Inodes: []files.Inode{100 + i}})
		r.pass(delay)
		r.confirmAll(user)
		waited += delay
	}
	expect(t, "the changes' wait", waited, 6*delay)
}

func TestOccasionalChangesOfFilesLeaveTheirListing(t *testing.T) {
	r := newRevokingRig()
	for i := range files.Inode(occasionalBurst + 1) {
		r.list(user, dir, 100+i)
	}
	for i := range files.Inode(occasionalBurst) {
		change := Change{Inodes: []files.Inode{100 + i}, By: changer}
		expect(t, "the wait", r.wait(change), files.NameLease)
		expect(t, "the revocations", r.revoked(user), fmt.Sprint(i+1, " [] [", 100+i, "]"))
		r.confirmAll(user)
		expect(t, "the wait after the confirmation", r.wait(change), 0)
	}
	r.wait(Change{Inodes: []files.Inode{100 + occasionalBurst}, By: changer})
	expect(t, "the revocations after a burst", r.revoked(user), "6 [10] []")
}

func TestANodeStillHoldsADetachedFileThatItHasGuarded(t *testing.T) {
	r := newRevokingRig()
	r.list(bystander, dir, file)
	r.wait(Change{Inodes: []files.Inode{file}, By: user, Guarded: []files.Inode{file}}) // The request is then canceled.
	r.confirmAll(bystander)
	expect(t, "the wait of another node's change", r.wait(commit(changer)), files.NameLease)
}

func TestAFullListingIsRecalledFromAllItsHolders(t *testing.T) {
	r := newRevokingRig()
	r.list(bystander, dir)
	l, _ := r.renew(user)
	for i := range files.Inode(maxListedEach) {
		l.AddListed(dir, 100+i)
	}
	expect(t, "another page", r.list(user, dir), false)
	expect(t, "the recalled nodes", fmt.Sprint(r.MakeRoom(dir, r.now)), "[1 2]")
	r.confirmAll(user)
	r.confirmAll(bystander)
	expect(t, "the listed inodes", r.listed.count, 0)
	expect(t, "another page then", r.list(user, dir), true)
}
