package verdict

import (
	"cmp"
	"maps"
	"slices"
)

const (
	// A path gains a point when its probe fails, and loses one in a round that does not probe it. It counts
	// as blocked at blockedPoints or more, and is forgotten at its first success.
	blockedPoints = 3
	maxPoints     = blockedPoints + 1
	// maxWatched is how many failed paths one server probes again in each round.
	maxWatched = 4
)

type ends struct{ from, to Node }

// failedPath is the history of a path whose last probe has failed.
type failedPath struct {
	points  int
	symptom Symptom
}

// failedPaths lets a Judge find the faults that no single link explains, such as a firewall, or a bond that loses some peers.
type failedPaths map[ends]failedPath

// repeats returns the paths to probe again, besides those of a plan.
func (f failedPaths) repeats(plan []Path, servers, members []Node) (again []Path) {
	if len(f) == 0 {
		return nil
	}
	planned, present := map[ends]bool{}, map[Node]bool{}
	for _, p := range plan {
		planned[ends{p.From, p.To}] = true
	}
	for _, n := range slices.Concat(servers, members) {
		present[n] = true
	}
	for _, e := range f.inOrder() {
		if !planned[e] && present[e.from] && present[e.to] {
			again = append(again, Path{From: e.from, To: e.to, Repeat: true})
		}
	}
	return again
}

// update takes the results of a round.
func (f failedPaths) update(paths []Path) {
	results := map[ends]Symptom{}
	for _, p := range paths {
		results[ends{p.From, p.To}] = p.Symptom
	}
	watched := map[Node]int{}
	for e, old := range f {
		symptom, probed := results[e]
		switch {
		case symptom != None:
			f[e] = failedPath{min(old.points+1, maxPoints), symptom}
		case !probed && old.points > 1:
			f[e] = failedPath{old.points - 1, old.symptom}
		default:
			delete(f, e)
			continue
		}
		watched[e.from]++
	}
	for _, p := range paths {
		e := ends{p.From, p.To}
		if _, known := f[e]; failed(p) && !known && watched[p.From] < maxWatched {
			f[e] = failedPath{1, p.Symptom}
			watched[p.From]++
		}
	}
}

func (f failedPaths) inOrder() []ends {
	compare := func(a, b Node) int { return cmp.Or(cmp.Compare(a.Member, b.Member), cmp.Compare(a.Server, b.Server)) }
	return slices.SortedFunc(maps.Keys(f), func(a, b ends) int { return cmp.Or(compare(a.from, b.from), compare(a.to, b.to)) })
}

// Blocked returns the paths whose probes keep failing, unless a faulty link explains that. The list may be
// incomplete.
func (j *Judge) Blocked() (paths []Path) {
	for _, e := range j.failed.inOrder() {
		if p := j.failed[e]; p.points >= blockedPoints && j.Fault(e.from).Symptom == None && j.Fault(e.to).Symptom == None {
			paths = append(paths, Path{From: e.from, To: e.to, Symptom: p.symptom})
		}
	}
	return paths
}
