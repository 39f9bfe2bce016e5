package main

import (
	"math/rand/v2"
	"slices"
)

const walkLength = 60

// result is the outcome of a search.
type result struct {
	violation *violation // nil if none was found
	history   []string   // the actions that lead to it
	explored  int        // states or walks
	complete  bool       // every reachable state was checked
}

// search explores up to maxStates states breadth-first, so a history is a shortest one.
func (m *model) search(maxStates int) result {
	queue, parents := []state{initialState()}, []int32{-1}
	seen := map[state]bool{queue[0]: true}
	for at := 0; at < len(queue); at++ {
		for _, st := range m.next(queue[at]) {
			if seen[st.to] {
				continue
			}
			seen[st.to] = true
			queue, parents = append(queue, st.to), append(parents, int32(at))
			if v := m.check(&st.to); v != nil {
				return result{violation: v, history: m.historyOfLast(queue, parents), explored: len(queue)}
			}
			if len(queue) >= maxStates {
				return result{explored: len(queue)}
			}
		}
	}
	return result{explored: len(queue), complete: true}
}

// historyOfLast returns the actions that lead to the last state of a search's queue.
func (m *model) historyOfLast(queue []state, parents []int32) (history []string) {
	for at := len(queue) - 1; at > 0; at = int(parents[at]) {
		options := m.next(queue[parents[at]])
		taken := slices.IndexFunc(options, func(st step) bool { return st.to == queue[at] })
		history = append(history, options[taken].action)
	}
	slices.Reverse(history)
	return history
}

// walk runs random histories until one violates a guarantee, and shrinks that one.
func (m *model) walk(walks int, seed uint64) result {
	random := rand.New(rand.NewPCG(seed, 0))
	for w := range walks {
		s := initialState()
		var history []string
		for range walkLength {
			options := m.next(s)
			if len(options) == 0 {
				break
			}
			st := choose(options, random)
			s, history = st.to, append(history, st.action)
			if v := m.check(&s); v != nil {
				return m.shrink(result{violation: v, history: history, explored: w + 1})
			}
		}
	}
	return result{explored: walks}
}

// choose picks a step; a rare one has a quarter of the weight of the others.
func choose(options []step, random *rand.Rand) step {
	for {
		if st := options[random.IntN(len(options))]; !st.rare || random.IntN(4) == 0 {
			return st
		}
	}
}

// shrink removes actions for as long as the same guarantee is still violated.
func (m *model) shrink(r result) result {
	for i := 0; i < len(r.history); i++ {
		v, history := m.run(slices.Delete(slices.Clone(r.history), i, i+1))
		if v != nil && v.guarantee == r.violation.guarantee {
			r.violation, r.history, i = v, history, -1
		}
	}
	return r
}

// run performs the actions that are possible, up to the first violation.
func (m *model) run(actions []string) (v *violation, performed []string) {
	s := initialState()
	for _, action := range actions {
		options := m.next(s)
		i := slices.IndexFunc(options, func(st step) bool { return st.action == action })
		if i < 0 {
			continue
		}
		s, performed = options[i].to, append(performed, action)
		v = m.check(&s)
		if v != nil {
			break
		}
	}
	return v, performed
}
