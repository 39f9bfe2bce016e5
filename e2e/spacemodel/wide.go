package main

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/space/govern"
)

// width returns how many segments a writer may keep open, given the leader's limits for its latest allocation.
func (c *cell) width(grant *govern.Grant) int {
	switch {
	case !c.wide:
		return 1
	case !c.rules.width:
		return govern.MaxWidth
	}
	return grant.Width(c.geometry, grant.Longest)
}

// rotateSegments brings the number of open segments towards the writer's width, and makes the next one current.
// The model's writers widen at once and never pause, which holds the most space.
func (v *volume) rotateSegments() {
	all := slices.DeleteFunc(append(v.others, v.open), func(s *segment) bool { return s == nil })
	if len(all) > 0 && len(all) < v.width {
		if s := v.cell.allocate(v, request{purpose: layout.ForData}); s != nil {
			all = append(all, s)
		}
	}
	for ; len(all) > max(v.width, 1); all = all[1:] {
		v.end(&all[0])
	}
	v.open, v.others = nil, nil
	if len(all) > 0 {
		v.open, v.others = all[0], all[1:]
	}
}

// openForWrites returns pointers to the variables that hold the open segments for the application's writes.
// Any of those variables may be nil.
func (v *volume) openForWrites() []**segment {
	list := []**segment{&v.open}
	for i := range v.others {
		list = append(list, &v.others[i])
	}
	return list
}
