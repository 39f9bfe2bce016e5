package activity

import (
	"slices"
	"strings"

	"strake/internal/layout"
)

// WithProblemsOf adds the problems from the list before a promotion to the promotion's result, because the
// cell forgets the problems of standbys and replicas that it no longer follows.
func (l Standbys) WithProblemsOf(before Standbys) Standbys {
	type key struct{ name, kind string }
	problems := map[key]string{}
	for _, r := range before.Replicas {
		problems[key{r.Name, r.Kind}] = r.Problem
	}
	l.Replicas, l.Notices = slices.Clone(l.Replicas), slices.Clone(l.Notices)
	for i, r := range l.Replicas {
		if was := problems[key{r.Name, r.Kind}]; was != "" && was != r.Problem {
			l.Replicas[i].Problem = strings.TrimSpace("it was failing, so it may differ from its source: " + withoutHint(was) + "\n" + r.Problem)
		}
	}
	for _, s := range before.Standbys {
		p, _ := layout.ParsePattern(s.Pattern) // The cell supplied it, so it is valid.
		if s.Problem != "" && len(l.Matching(p).Replicas) > 0 {
			l.Notices = append(l.Notices, StandbyNotice{s.URL, "the cell could not list this store, which may have newer archives: " + withoutHint(s.Problem)})
		}
	}
	return l
}

// withoutHint drops a problem's advice, which applies only to a standby that is still running.
func withoutHint(problem string) string {
	cause, _, _ := strings.Cut(problem, "; try: ")
	return cause
}

// HasNothingToCopy reports whether a replica has received no snapshot, tag or checkpoint only because its
// source has no version on flash. One of l.Notices then explains that.
func (l Standbys) HasNothingToCopy(r Replica) bool {
	return r.Step == "" && r.Problem == "" && r.Backlog() == "" && slices.ContainsFunc(l.Notices, func(n StandbyNotice) bool { return n.Name == r.Name })
}
