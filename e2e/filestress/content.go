package filestress

import (
	"fmt"
	"maps"
	"math"
	"slices"
)

// This file checks the contents and sizes that the mixed scenes have read. As in history.go, a cell is a 1
// KiB unit of a file, a stamp is the unique value with which a write fills its cells, and a session is the
// use of one descriptor from its open to its close. A store is a write through a shared mapping. Each check
// returns a fault, which describes a violated guarantee, or "".

// never is a time after all others.
const never = math.MaxInt64

// change is a write, an append, a store or a truncation.
type change struct {
	access
	by *session
	// published is when the call returned that made the change visible to other nodes.
	published int64
	// optional marks a store that may have been past the end of the file, where it has no effect.
	optional bool
	// unplaced marks an append whose offset is unknown, because another node had changed the file. Its Cell
	// is meaningless.
	unplaced bool
}

// endFor returns the latest time at which a change can have taken effect, relative to another node's
// changes or to those of its own node.
func (c *change) endFor(otherNode bool) int64 {
	if c.Kind == storeMapped && otherNode {
		return c.published
	}
	return c.Time.End
}

// stampOf returns what a change puts into a cell, and whether it touches the cell.
func (c *change) stampOf(cell int) (stamp uint64, touches bool) {
	if c.Kind == truncate {
		return 0, cell >= c.Cell
	}
	return c.Stamp, c.unplaced || c.Cell <= cell && cell < c.Cell+c.Count
}

// Presence values: whether a file is long enough to have a cell.
const (
	absent  = 0
	present = 1
)

// presenceOf returns whether a cell exists after a change, and whether the change decides that.
func (c *change) presenceOf(cell int) (presence uint64, decides bool) {
	switch {
	case c.Kind == truncate && cell >= c.Cell:
		return absent, true
	case c.Kind == truncate, c.unplaced:
		return present, true
	}
	return present, c.Kind != storeMapped && cell < c.Cell+c.Count
}

// file is the history of one inode.
type file struct {
	sessions []*session
	changes  []change
	// allowed lists the known kernel anomalies that the check accepts.
	allowed []excuse
}

// checkContent returns the first access of each file that breaks a guarantee.
func checkContent(sessions []session, excused excuses) (faults []string) {
	files := map[uint64]*file{}
	for i := range sessions {
		s := &sessions[i]
		if files[s.Inode] == nil {
			files[s.Inode] = &file{}
		}
		files[s.Inode].add(s)
	}
	for _, inode := range slices.Sorted(maps.Keys(files)) {
		if fault := files[inode].checkAndExcuse(excused); fault != "" {
			faults = append(faults, fmt.Sprintf("inode %d: %s", inode, fault))
		}
	}
	return faults
}

func (f *file) add(s *session) {
	f.sessions = append(f.sessions, s)
	for i, a := range s.Accesses {
		if a.Kind == writeCells || a.Kind == appendCells || a.Kind == storeMapped || a.Kind == truncate {
			f.changes = append(f.changes, change{access: a, by: s, published: publication(a, s.Accesses[i+1:])})
		}
	}
}

// publication returns when one of the later accesses of its session made a change visible to other nodes.
func publication(changed access, later []access) int64 {
	for _, a := range later {
		if a.Kind == syncFile || a.Kind == closeFile || a.Kind == syncWrites && changed.Kind != storeMapped {
			return a.Time.End
		}
	}
	return never
}

// checkAndExcuse checks the history, and accepts the known kernel anomalies. It counts an anomaly in
// excused only if the history is invalid without that anomaly.
func (f *file) checkAndExcuse(excused excuses) string {
	fault := f.check()
	for _, c := range f.changes {
		if c.unplaced {
			excused[unknownPlace]++
		}
	}
	if fault == "" {
		return ""
	}
	needed := kernelEffects()
	if fault := f.checkAllowing(needed); fault != "" {
		return fault
	}
	for _, effect := range kernelEffects() {
		others := slices.DeleteFunc(slices.Clone(needed), func(e excuse) bool { return e == effect })
		if f.checkAllowing(others) == "" {
			needed = others
		} else {
			excused[effect]++
		}
	}
	return ""
}

func (f *file) checkAllowing(effects []excuse) string {
	f.allowed = effects
	return f.check()
}

func (f *file) check() string {
	slices.SortFunc(f.sessions, func(a, b *session) int { return int(a.Open.Start - b.Open.Start) })
	for i := range f.changes {
		c := &f.changes[i]
		c.unplaced = c.Kind == appendCells && f.changedElsewhere(c.by.Node, c.Time.End)
		c.optional = false
	}
	for i := range f.changes {
		c := &f.changes[i]
		c.optional = c.Kind == storeMapped && (c.Faulted || f.mayBePastTheEnd(c))
		if fault := f.checkOnePlace(c); fault != "" {
			return fmt.Sprintf("the append of process %d at 0 ms: %s\n%s", c.by.Worker, fault, describe(f.sessions, c.Time.Start))
		}
	}
	for _, s := range f.sessions {
		for _, a := range s.Accesses {
			if fault := f.checkAccess(s, a); fault != "" {
				return fmt.Sprintf("the %s of process %d at 0 ms: %s\n%s", a.Kind, s.Worker, fault, describe(f.sessions, a.Time.Start))
			}
		}
	}
	return ""
}

// changedElsewhere reports whether another node had begun to change the file by the given time.
func (f *file) changedElsewhere(node int, by int64) bool {
	return slices.ContainsFunc(f.changes, func(c change) bool { return c.by.Node != node && c.Time.Start <= by })
}

// checkOnePlace checks that the other nodes' reads have all found an unplaced append in one place. The page
// cache of the appending node may have held it at another offset.
func (f *file) checkOnePlace(c *change) string {
	if !c.unplaced {
		return ""
	}
	var cells []int
	for _, s := range f.sessions {
		for _, a := range s.Accesses {
			for i, stamps := range a.Seen {
				if s.Node != c.by.Node && slices.Contains(stamps[:], c.Stamp) {
					cells = append(cells, a.Cell+i)
				}
			}
		}
	}
	if len(cells) > 0 && slices.Max(cells)-slices.Min(cells) >= c.Count {
		return fmt.Sprintf("it was seen in the cells %d and %d", slices.Min(cells), slices.Max(cells))
	}
	return ""
}

// mayBePastTheEnd reports whether a store can have landed past the end of the file, although its process
// had seen that the cell existed. A truncation can have removed the cell since. And on a mount, fstat shows
// a part of an extending write before the kernel has raised its own size.
func (f *file) mayBePastTheEnd(store *change) bool {
	truncated := slices.ContainsFunc(f.changes, func(c change) bool {
		pending := span{store.Time.Start, store.endFor(c.by.Node != store.by.Node)}
		return c.Kind == truncate && c.Cell <= store.Cell && c.Time.overlaps(pending)
	})
	return truncated || view{f, store.by, store.access}.checkPresence(store.Cell, absent) == ""
}

// truncatedDuring reports whether a truncation can have removed a cell during the given span.
func (f *file) truncatedDuring(during span, cell int) bool {
	return slices.ContainsFunc(f.changes, func(c change) bool { return c.Kind == truncate && c.Cell <= cell && c.Time.overlaps(during) })
}

func (f *file) checkAccess(s *session, a access) string {
	view := view{f, s, a}
	switch a.Kind {
	case fstatSize, seekEnd:
		return view.checkSize(a.Cell)
	case appendCells:
		return view.checkAppend()
	case faultMapped:
		return view.checkPresence(a.Cell, absent)
	case loadMapped:
		return view.checkCells()
	case readCells:
		if fault := view.checkCells(); fault != "" || len(a.Seen) == a.Count {
			return fault
		}
		return view.checkPresence(a.Cell+len(a.Seen), absent)
	}
	return ""
}

// view is a file as one access may see it.
type view struct {
	*file
	session *session
	access  access
}

// mustSee reports whether the guarantees make a change visible to the access.
func (v view) mustSee(c *change) bool {
	s := v.session
	switch {
	case c.optional:
		return false
	case c.by.Node == s.Node:
		return c.Time.End < v.access.Time.Start
	case s.Linked && s.lockedAt(v.access.Time.Start) && c.by.lockedAt(c.Time.Start) && c.Time.End < s.Locked:
		// The other node had released its exclusive lock when this session got its own. That does not apply
		// to an unlinked file, of which each node has its own copy.
		return true
	}
	return c.published < s.Open.Start
}

// allows reports whether the access may find value in one property of the file, such as a cell's stamp or
// its presence. The property is initially 0, and effect returns what a change sets it to. The value must
// come from a change that is not superseded. A change is superseded if it ended before the start of another
// change that the access must see.
func (v view) allows(value uint64, effect func(*change) (value uint64, touches bool)) bool {
	var sources, visible []*change
	for i := range v.changes {
		c := &v.changes[i]
		result, touches := effect(c)
		isTheAccess := c.by == v.session && c.Time == v.access.Time
		if !touches || isTheAccess || c.Time.Start > v.access.Time.End {
			continue
		}
		if v.mustSee(c) && !c.unplaced {
			visible = append(visible, c)
		}
		if result == value {
			sources = append(sources, c)
		}
	}
	return value == 0 && len(visible) == 0 || slices.ContainsFunc(sources, func(source *change) bool {
		replaces := func(c *change) bool { return source.endFor(c.by.Node != source.by.Node) < c.Time.Start }
		return !slices.ContainsFunc(visible, replaces)
	})
}

func (v view) checkCells() string {
	for i, stamps := range v.access.Seen {
		cell := v.access.Cell + i
		for _, stamp := range stamps {
			effect := func(c *change) (uint64, bool) {
				written, touches := c.stampOf(cell)
				if touches && stamp == 0 && (v.mayBeZeroed(c, cell) || v.mayBeCut(c, cell)) {
					return 0, true
				}
				if touches && v.mayCarry(c, cell, stamp) {
					return stamp, true
				}
				return written, touches
			}
			if !v.allows(stamp, effect) {
				return fmt.Sprintf("cell %d cannot hold the stamp %x", cell, stamp)
			}
		}
	}
	if last := v.access.Cell + len(v.access.Seen) - 1; len(v.access.Seen) > 0 {
		return v.checkPresence(last, present)
	}
	return ""
}

func (v view) checkPresence(cell int, presence uint64) string {
	switch {
	case v.allows(presence, func(c *change) (uint64, bool) { return c.presenceOf(cell) }):
		return ""
	case presence == absent:
		return fmt.Sprintf("the file is too short: it must have cell %d", cell)
	}
	return fmt.Sprintf("the file is too long: it cannot have cell %d", cell)
}

func (v view) checkSize(cells int) string {
	if fault := v.checkPresence(cells, absent); fault != "" || cells == 0 {
		return fault
	}
	return v.checkPresence(cells-1, present)
}

func (v view) checkAppend() string {
	s, a := v.session, v.access
	if v.changedElsewhere(s.Node, a.Time.End) {
		return ""
	}
	for i := range v.changes {
		c := &v.changes[i]
		_, samePlace := c.stampOf(a.Cell)
		both := span{min(c.Time.Start, a.Time.Start), max(c.Time.End, a.Time.End)}
		if c.Kind == appendCells && c.Stamp != a.Stamp && samePlace && !c.unplaced && !v.truncatedDuring(both, a.Cell) {
			return fmt.Sprintf("it shares cell %d with the append of the stamp %x", a.Cell, c.Stamp)
		}
	}
	return v.checkSize(a.Cell)
}
