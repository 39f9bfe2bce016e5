// Package peertree defines which agents may supply a tag to which. The metadata leader uses it to choose the few
// members that it names to an agent, and package route to order them. The package is pure.
//
// The agents that have or fetch a tag are ranked from 0: first those that have all of it, then the others, each in the
// order of their arrival. An agent asks only lower ranks, and only rank 0 starts with the cell. An arrival therefore changes
// no route, and an agent is usually behind its sources. Ranking by a hash of the leaf would make the nth arrival read
// 1/n of the tag from the cell, which is more than seven copies for 1,000 agents that do not start at the same moment.
//
// Each leaf flows down one of Width trees. Over Width consecutive leaves an agent sends at most Width+1, and the
// depth of a tree is logarithmic in the number of agents.
package peertree

import "slices"

const (
	// Width is the number of trees. Leaf n uses tree n mod Width.
	Width = 4
	// MaxUpstream is the most members that an agent needs to know.
	MaxUpstream = 10
)

// Ticket orders the arrivals of agents, also across changes of leader. An agent keeps its ticket while it is a member.
type Ticket uint64

// Member is an agent that has or fetches a tag.
type Member struct {
	Address  string // HOST:PORT
	Ticket   Ticket
	Rank     int
	Complete bool // it has all of the tag
}

// List is what one agent knows of a tag's members. It is immutable.
type List struct {
	Self     Member
	Upstream []Member // those with the ranks Upstream(Self.Rank)
}

// Suppliers returns the distinct ranks that an agent asks for a leaf, in order:
//
//   - its parent;
//   - one of the Width ranks before the parent, so that several agents share the load of one that fails;
//   - a distant one, since agents that arrived together may fail together.
func Suppliers(rank int, leaf uint64) []int {
	if rank <= 0 {
		return nil
	}
	tree := int(leaf % Width)
	parent := (Width*(rank-1) + tree) / (Width + 1)
	if parent == 0 {
		return []int{0}
	}
	ranks := []int{parent, parent - 1 - tree%parent}
	if distant := parent / 2; !slices.Contains(ranks, distant) {
		ranks = append(ranks, distant)
	}
	return ranks
}

// Upstream returns, in ascending order, the ranks of an agent's suppliers for all leaves and of its predecessor.
func Upstream(rank int) []int {
	if rank <= 0 {
		return nil
	}
	ranks := []int{rank - 1}
	for leaf := range uint64(Width) {
		ranks = append(ranks, Suppliers(rank, leaf)...)
	}
	slices.Sort(ranks)
	return slices.Compact(ranks)
}
