package meta

import (
	"slices"
	"strings"
)

// peerView is what one metadata server reported about itself, or the reason why it did not respond.
type peerView struct {
	address     string
	unreachable string // why it did not respond; empty if it did
	id          string
	empty       bool
	wiped       bool
	formed      bool // it knows a cell, or its log holds a cell's commands
	peers       []string
}

// step is what a server without raft state does next.
type step int

const (
	stepWait            step = iota // query the peers again
	stepForm                        // bootstrap the group and start
	stepJoin                        // start empty, because the group is being bootstrapped
	stepCheckMembership             // a cell exists: start only once it lists this server as a new member
)

// decide returns the next step for a server without raft state, and the reason. A cell forms only once, when all
// listed servers respond, are empty, and have the same list of peers. The first of them in sorted order bootstraps
// the group. The others start and wait for it.
//
// A server that lost its state must not start under its old name, because it no longer knows its votes
// or the entries that it acknowledged. Every committed command is stored on a majority, so unless a
// majority is lost, one of the other servers holds a command and reports it. That is why all servers
// must respond. It is also why a server with raft state but no command does not count as a cell: its
// group is still being bootstrapped, or has not elected a leader yet.
func decide(self peerView, others []peerView) (step, string) {
	if self.wiped {
		return stepCheckMembership, "this server's directory belonged to a member and has lost its state"
	}
	if !slices.Contains(self.peers, self.address) {
		return stepCheckMembership, "this server is not among the peers that form the cell"
	}
	for _, o := range others {
		if o.unreachable == "" && o.formed {
			return stepCheckMembership, o.address + " is a member of a cell already and this server's directory is empty"
		}
	}
	forming := false
	for _, o := range others {
		switch {
		case o.unreachable != "":
			return stepWait, "waiting for " + o.address + ": " + o.unreachable
		case o.id != o.address:
			return stepWait, o.address + " identifies itself as " + o.id + ": each server must advertise the address that the others list"
		case o.wiped:
			return stepWait, o.address + " lost its state: restore it from a backup, or start it on a new directory to form a new cell"
		case !slices.Equal(o.peers, self.peers):
			return stepWait, o.address + " was started with other peers (" + strings.Join(o.peers, ",") + ") than this server (" + strings.Join(self.peers, ",") + ")"
		}
		forming = forming || !o.empty
	}
	switch {
	case forming:
		return stepJoin, "the cell is being formed"
	case self.address == self.peers[0]:
		return stepForm, "all peers are reachable and empty"
	}
	return stepJoin, "waiting for " + self.peers[0] + " to form the cell"
}
