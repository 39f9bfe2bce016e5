package peers

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/client/peering"
	"strake/internal/task"
	"strake/node/peers/route"
)

const (
	// avoidFor is how long a prefetch skips a peer that has failed. It skips one that has lied for good.
	avoidFor = time.Minute
	// maxTries is how often a leaf is taken from a source whose bytes are withdrawn. Once a lie is found, each relay
	// between the liar and this agent may withdraw a few bytes again. An attempt that got more than half of the leaf
	// counts as costlyTry.
	maxTries  = 8
	costlyTry = maxTries / 2
	// An agent that leaves a peer which waits for its own source gains little, and adds to the load upstream. Such a
	// peer gets firstGrace further periods of its route's wait, and each next one of a leaf graceFactor times as many.
	firstGrace  = 2
	graceFactor = 4
)

// fault says why a fetch left a peer.
type fault int

const (
	refused   fault = iota // it does not have the leaf
	broken                 // it is unreachable or unresponsive, or breaks the protocol
	slow                   // it has the bytes, but sends too few
	starved                // it gets too few from its own source
	retracted              // its bytes may be wrong, through no proven fault of its own
	lied                   // it has vouched for wrong bytes
)

type peerFailure struct {
	fault fault
	error
}

// sources is what a prefetch has learned about its peers. It is safe for concurrent use.
type sources struct {
	members *peering.Membership
	pace    pace

	mu      sync.Mutex // guards all below
	liars   map[string]bool
	avoided map[string]time.Time // until when
	// cellAt is when the agent may read the cell. It is zero while peers deliver.
	cellAt time.Time
}

func newSources(members *peering.Membership) *sources {
	return &sources{members: members, pace: pace{byPeer: map[string]int64{}, slowAt: map[string]time.Time{}},
		liars: map[string]bool{}, avoided: map[string]time.Time{}}
}

func (s *sources) avoid(addresses ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, address := range addresses {
		s.avoided[address] = time.Now().Add(avoidFor)
	}
}

func (s *sources) usable(address string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.liars[address] && !time.Now().Before(s.avoided[address])
}

// cellDelay returns what is left of the delay before the cell, and starts it if necessary.
func (s *sources) cellDelay(delay time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.cellAt.IsZero() {
		s.cellAt = time.Now().Add(delay)
	}
	return time.Until(s.cellAt)
}

// search goes through the sources of one leaf.
type search struct {
	*sources
	index     uint64
	tries     map[route.Source]int
	starved   []string
	grace     int // for the next peer
	refreshed bool
}

func (s *sources) search(index uint64) search {
	return search{sources: s, index: index, tries: map[route.Source]int{}, grace: firstGrace}
}

// next returns the source to try. Before the cell, it asks the leader for newer members and waits for the route's delay.
func (s *search) next(ctx context.Context) (route.Source, error) {
	for {
		all := route.Sources(s.index, s.members.List())
		source := all[slices.IndexFunc(all, func(one route.Source) bool {
			return one.IsCell() || s.tries[one] < maxTries && s.usable(one.Address)
		})]
		switch {
		case !source.IsCell() || len(all) == 1:
			return source, nil
		case s.refreshed:
			return source, task.Real.Sleep(ctx, s.cellDelay(source.Wait))
		}
		s.refreshed = true
		bounded, cancel := context.WithTimeout(ctx, route.AnswerWithin)
		_ = s.members.Refresh(bounded) // the old list stays
		cancel()
	}
}

// failed records why a source was left. costly says that it had sent more than half of the leaf.
func (s *search) failed(source route.Source, why fault, costly bool) {
	switch {
	case why != retracted:
		s.tries[source] = maxTries
	case costly:
		s.tries[source] += costlyTry
	default:
		s.tries[source]++
	}
	switch {
	case why == lied:
		s.mu.Lock()
		s.liars[source.Address] = true
		s.mu.Unlock()
	case why == starved:
		s.starved = append(s.starved, source.Address)
		s.grace *= graceFactor
	case why != refused && s.tries[source] >= maxTries:
		s.avoid(source.Address)
	}
}

// succeeded records that a source has completed the leaf. That shows that the data was to be had, so the peers
// that starved are at fault. If all of several starved, the cell was more likely slow, and the agent must not keep to it.
func (s *search) succeeded(source route.Source) {
	if source.IsCell() {
		if len(s.starved) == 1 {
			s.avoid(s.starved...)
		}
		return
	}
	s.avoid(slices.DeleteFunc(s.starved, func(address string) bool { return address == source.Address })...)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cellAt = time.Time{}
}
