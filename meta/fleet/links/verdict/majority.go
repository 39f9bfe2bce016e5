package verdict

import (
	"maps"
	"slices"
)

// cutOff returns the nodes that bad paths separate from the majority, each with those paths.
func (a *analysis) cutOff(bad func(Path) bool) map[Node][]Path {
	majority := a.majority(bad)
	inbound, outbound := map[Node][]Path{}, map[Node][]Path{}
	for _, p := range a.Paths {
		switch {
		case majority[p.From] && !majority[p.To]:
			inbound[p.To] = append(inbound[p.To], p)
		case majority[p.To] && !majority[p.From]:
			outbound[p.From] = append(outbound[p.From], p)
		}
	}
	unproven := func(_ Node, paths []Path) bool {
		return len(paths) < minWitnesses || slices.ContainsFunc(paths, func(p Path) bool { return !bad(p) })
	}
	maps.DeleteFunc(inbound, unproven)
	maps.DeleteFunc(outbound, unproven)
	maps.Copy(outbound, inbound) // Inbound paths say more about the cause.
	return outbound
}

// majority returns the strongly connected component that has more than half of the chunk servers, or nil.
func (a *analysis) majority(bad func(Path) bool) map[Node]bool {
	forward, backward := map[Node][]Node{}, map[Node][]Node{}
	for _, p := range a.Paths {
		if !bad(p) {
			forward[p.From] = append(forward[p.From], p.To)
			backward[p.To] = append(backward[p.To], p.From)
		}
	}
	// A majority must include a server from the first half of the list.
	for _, start := range a.servers[:(len(a.servers)+1)/2] {
		component, sources := reachable(start, forward), reachable(start, backward)
		maps.DeleteFunc(component, func(n Node, _ bool) bool { return !sources[n] })
		if isMajority(len(component), len(a.servers)) {
			return component
		}
	}
	return nil
}

func reachable(start Node, edges map[Node][]Node) map[Node]bool {
	seen := map[Node]bool{start: true}
	for queue := []Node{start}; len(queue) > 0; queue = queue[1:] {
		for _, next := range edges[queue[0]] {
			if !seen[next] {
				seen[next] = true
				queue = append(queue, next)
			}
		}
	}
	return seen
}
