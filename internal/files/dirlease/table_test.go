package dirlease

import (
	"testing"
	"time"

	"strake/internal/files"
)

const (
	user, bystander, changer files.Session = 1, 2, 3
	dir, otherDir            files.Inode   = 10, 11
	before, after            files.Clock   = 100, 101
)

// leased returns a table in which two nodes have just got a directory each, with one token.
func leased() (t *Table, token uint64, now time.Time) {
	t, now = New(), time.Unix(1, 0)
	t.Grant(Reply{user, dir, before}, before, now)
	return t, t.Grant(Reply{bystander, otherDir, before}, before, now), now
}

func removal() Change { return Change{Directories: []files.Inode{dir}, By: changer} }

func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %v, want %v", what, got, want)
	}
}

func TestAChangeEndsOnlyTheLeasesOfTheNodesThatUseItsDirectory(t *testing.T) {
	table, token, now := leased()
	expect(t, "the wait", table.Prepare(removal(), now), files.DirectoryLease)
	now = now.Add(files.DirectoryLease)
	expect(t, "the user's renewal", table.Grant(Reply{To: user}, before, now), 0)
	expect(t, "the bystander's renewal", table.Grant(Reply{To: bystander}, before, now), token)
	expect(t, "a new use of the directory", table.Grant(Reply{bystander, dir, before}, before, now), 0)
	expect(t, "the second wait", table.Prepare(removal(), now), 0)
	table.Record(removal(), after, now)

	now = now.Add(pause)
	expect(t, "the user's token before the change is durable", table.Grant(Reply{To: user}, before, now), 0)
	expect(t, "the user's next token", table.Grant(Reply{To: user}, after, now), token+1)
	expect(t, "the bystander's next token", table.Grant(Reply{To: bystander}, after, now), token)
}

func TestAMoveWaitsForNoFormerUserButRaisesEveryToken(t *testing.T) {
	table, token, now := leased()
	now = now.Add(usedFor)
	table.Grant(Reply{To: user}, before, now)
	move := Change{Directories: []files.Inode{dir}, Moves: true}
	expect(t, "the wait", table.Prepare(move, now), 0)
	table.Record(move, after, now)
	expect(t, "the next token", table.Grant(Reply{user, dir, after}, after, now), token+1)
}

func TestAReplyFromBeforeAChangeGetsNoTokenHoweverLateItIs(t *testing.T) {
	table, _, now := leased()
	table.Record(removal(), after, now)
	for _, durable := range []files.Clock{before, after} {
		now = now.Add(time.Hour)
		table.Prune(durable, now)
		expect(t, "the nodes that are left", len(table.nodes), 0)
		expect(t, "the token", table.Grant(Reply{bystander, dir, before}, durable, now), 0)
	}
	expect(t, "the changes that are left", len(table.changed), 0)
}
