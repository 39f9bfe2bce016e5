package reconcile

import (
	"cmp"
	"fmt"
	"maps"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// garbageShare sets the fraction of a volume's stored bytes that must be garbage before a chunk server is asked to
// clean it. The cleaning job decides how much to collect.
const garbageShare = 10 // a tenth

// shortFactor divides the garbage thresholds for cleaning while space is short.
const shortFactor = 8

// catchUpRetry is the delay before the next cleaning, if the last one left segments of a former geometry,
// or did not finish updating a clone whose origin snapshot was compacted (see state.Volume.Behind). The
// obstacle, such as an unreachable server, may go away without changing the clone's state.
const catchUpRetry = time.Minute

// rewriteRetry replaces catchUpRetry after a cleaning that rewrote some segments of a former geometry. In a
// nearly full cell, a cleaning job can stop for lack of space only because heartbeats have not yet reported
// the space that it has freed.
const rewriteRetry = 3 * time.Second

// cleaning tracks background garbage collection. A cleaning is a job in which a chunk server collects the
// garbage of a volume that has no writer. The job also flattens the volume or rewrites its segments, if
// needed.
type cleaning struct {
	idle   ageTracker[layout.VolumeID]      // volumes that need cleaning and have no writer
	ended  map[layout.VolumeID]bool         // cleaned since the last plan
	left   map[layout.VolumeID]cleanState   // their state after the last cleaning, which reclaimed all it could
	began  map[layout.VolumeID]compactState // their state when their cleaning was first planned
	former map[layout.VolumeID]uint64       // their FormerBytes at that time
	// repackable has the volumes with narrow or small segments that could be repacked now.
	repackable map[layout.VolumeID]repackState
	// after is where the next plan resumes in each of the three lists of nextToClean. passed says which of
	// them have ended since the last call of idle.endPass.
	after  [3]state.Volume
	passed [3]bool
	// outlived has, for each branch, the seq of the newest snapshot that was removed in this term while
	// it was the branch's oldest. Such a removal shows that the snapshots are being rotated, so segments up
	// to that seq are worth collecting although snapshots hold them (see layout.Held.Rolls). This is not
	// replicated. A new leader assumes no rotation until it sees the next removal.
	outlived map[layout.VolumeID]state.Outlived
	// flattenChecked has the clones of removed snapshots that were evaluated for flattening, with the inputs
	// of that decision.
	flattenChecked map[layout.VolumeID]flattenInputs
}

// cleanState holds the inputs of a cleaning, so that a change to any of them can be detected.
type cleanState struct {
	root       layout.RootNumber
	last       layout.Seq
	held       layout.Held // adding a snapshot only retains more, but removing one may free space
	flattening bool
	geometry   layout.Geometry
	evacuate   int  // number of lost segments
	short      bool // space was short, so the lower garbage thresholds applied
	compact    compactState
	at         time.Duration
	former     uint64 // FormerBytes when the cleaning was first planned
}

// compactState holds the inputs of a branch's compaction. Other branches and readers change them while a job runs, so
// they are recorded as of the job's start.
type compactState struct {
	movable int               // number of snapshots that can be compacted
	newest  layout.SnapshotID // the newest of those
	cloned  layout.SegmentID  // changes when a snapshot with clones, or the branch's origin, gets a new map
}

func (c cleanState) unchanged(now cleanState) bool {
	firstSnapshot := c.held.Newest == 0 && now.held.Newest == c.last && c.compact.cloned == now.compact.cloned // it holds no garbage
	return c.root == now.root && c.last == now.last && c.held.Newest <= now.held.Newest && c.held.Outlived == now.held.Outlived && c.flattening == now.flattening && c.geometry == now.geometry &&
		c.evacuate >= now.evacuate && (c.short || !now.short) && (c.compact == now.compact || firstSnapshot)
}

// retry returns how long after a cleaning an unfinished rewrite or catch-up is tried again.
func (c cleanState) retry(v *state.Volume) time.Duration {
	if v.FormerBytes < c.former {
		return rewriteRetry
	}
	return catchUpRetry
}

func newCleaning() cleaning {
	return cleaning{idle: newAgeTracker[layout.VolumeID](), ended: map[layout.VolumeID]bool{}, left: map[layout.VolumeID]cleanState{},
		began: map[layout.VolumeID]compactState{}, former: map[layout.VolumeID]uint64{}, repackable: map[layout.VolumeID]repackState{},
		outlived: map[layout.VolumeID]state.Outlived{}, flattenChecked: map[layout.VolumeID]flattenInputs{}}
}

// SnapshotRemoved records that a snapshot was removed. A snapshot that others depend on is only hidden. view is the
// state after the removal.
func (p *Planner) SnapshotRemoved(view *state.View, f *state.Frozen) {
	if !view.Oldest(f) {
		return
	}
	o := p.cleaning.outlived[f.Volume]
	o.Any = max(o.Any, f.Seq)
	if f.Kind == state.TagSnapshot {
		o.Tag = max(o.Tag, f.Seq)
	}
	p.cleaning.outlived[f.Volume] = o
}

// SnapshotOpened notes that a reader has opened a snapshot, which keeps its branch and the branch's
// ancestors from being compacted. The reader may be gone before the next plan.
func (p *Planner) SnapshotOpened(view *state.View, id layout.SnapshotID, now time.Duration) {
	pl := &plan{p: p, view: view, now: now}
	for f, ok := view.SnapshotByID(id); ok; {
		v, _ := view.Volume(f.Volume)
		pl.noteChange(&v)
		f, ok = view.SnapshotByID(v.Origin)
	}
}

// noteChange schedules another cleaning if a volume's compactState changes during one. The state may change back, so
// a later comparison would miss the change.
func (pl *plan) noteChange(v *state.Volume) {
	if began, ok := pl.p.cleaning.began[v.ID]; ok && began.movable >= 0 && began != pl.compactState(v) {
		pl.p.cleaning.began[v.ID] = compactState{movable: -1}
	}
}

// Held returns the part of a volume's log that its snapshots retain.
func (p *Planner) Held(view *state.View, id layout.VolumeID) layout.Held {
	return view.HeldOf(id, p.cleaning.outlived[id])
}

// cleans asks chunk servers to clean volumes that hold garbage or are to be flattened. It skips volumes with a
// writer, because a writer cleans its own volume. A cleaned volume is skipped until it is written again or one of its
// snapshots is removed, because the remaining garbage cannot be reclaimed before then. A volume whose writer left
// before its first root is also cleaned, and the job measures its garbage.
func (pl *plan) cleans() {
	up := pl.upServers()
	if len(up) == 0 {
		return
	}
	c := &pl.p.cleaning
	for id := range c.ended {
		if v, ok := pl.view.Volume(id); ok {
			left := pl.cleanState(&v)
			left.compact, left.former = c.began[id], c.former[id]
			c.left[id] = left
			pl.postponeRepacking(id)
		}
		delete(c.began, id)
		delete(c.former, id)
		delete(c.ended, id)
	}
	page := pl.nextToClean()
	for i := range page {
		v := &page[i]
		pl.noteChange(v)
		pl.noteRepackable(v)
		reason := cmp.Or(pl.wantsCleaning(v), pl.wantsRepacking(v))
		if reason != "" {
			delete(c.left, v.ID)
		}
		if reason == "" || pl.p.cleaning.idle.observe(v.ID, pl.now) < pl.p.limits.CleanAfter && !pl.p.short(v) && v.FormerSegments == 0 {
			continue
		}
		t := Clean{Volume: v.ID, Reason: reason}
		t.Server = up[(uint64(v.ID)+uint64(pl.failures(t)))%uint64(len(up))] // try another server after a failure
		pl.add(t)
		if _, ok := c.began[v.ID]; !ok {
			c.began[v.ID], c.former[v.ID] = pl.compactState(v), v.FormerBytes
		}
	}
	if c.passed == [3]bool{true, true, true} {
		c.passed = [3]bool{}
		c.idle.endPass()
		forgetGone(pl.view, c.outlived)
		forgetGone(pl.view, c.began)
		forgetGone(pl.view, c.former)
		forgetGone(pl.view, c.left)
		forgetGone(pl.view, c.repackable)
	}
}

func forgetGone[T any](view *state.View, m map[layout.VolumeID]T) {
	maps.DeleteFunc(m, func(id layout.VolumeID, _ T) bool {
		_, ok := view.Volume(id)
		return !ok
	})
}

// nextToClean returns the next page of the volumes, of the removed ones and of the purged
// branches. A list that has ended waits for the others.
func (pl *plan) nextToClean() (all []state.Volume) {
	c, most := &pl.p.cleaning, pl.p.limits.Scan
	for i, next := range [...]func(last *state.Volume) ([]state.Volume, bool){
		func(last *state.Volume) ([]state.Volume, bool) {
			page, more := pl.view.Volumes("", keyAfter(last, last.Tenant+"/"+last.Name), most)
			pl.flattens(page)
			return page, more
		},
		func(last *state.Volume) ([]state.Volume, bool) {
			return pl.view.RemovedVolumes("", keyAfter(last, last.RemovedKey()), most)
		},
		func(last *state.Volume) ([]state.Volume, bool) { return pl.view.Purged(last.ID, most) },
	} {
		if c.passed[i] {
			continue
		}
		page, more := next(&c.after[i])
		c.after[i], c.passed[i] = (state.Volume{}), !more
		if more {
			c.after[i] = page[len(page)-1]
		}
		all = append(all, page...)
	}
	return all
}

// keyAfter returns the key of a page's last volume, or the empty one before the first page.
func keyAfter(last *state.Volume, key string) string {
	if last.ID == 0 {
		return ""
	}
	return key
}

func (pl *plan) cleanState(v *state.Volume) cleanState {
	return cleanState{root: v.Root.Number, last: v.LastSeq, held: pl.p.Held(pl.view, v.ID), flattening: v.Flattening, geometry: v.Geometry,
		evacuate: len(pl.p.losses[v.ID].Evacuate), short: pl.p.short(v), compact: pl.compactState(v), at: pl.now}
}

func (pl *plan) compactState(v *state.Volume) (s compactState) {
	if origin, _ := pl.view.SnapshotByID(v.Origin); v.Behind {
		s.cloned = origin.LastCopy
	}
	for f := range pl.view.NewestFirst(v.ID) {
		dependents, movable := pl.view.Dependents(f)
		if movable {
			s.movable, s.newest = s.movable+1, max(s.newest, f.ID)
		}
		if dependents > 0 {
			s.cloned = max(s.cloned, f.LastCopy)
		}
	}
	return s
}

// canCatchUp reports whether a branch has yet to switch to its origin's compacted map, and none of its
// snapshots is in use.
func (pl *plan) canCatchUp(v *state.Volume) bool {
	if !v.Behind {
		return false
	}
	for f := range pl.view.NewestFirst(v.ID) {
		if _, movable := pl.view.Dependents(f); !movable {
			return false
		}
	}
	return true
}

func (p *Planner) short(v *state.Volume) bool { return p.ShortOfSpace != nil && p.ShortOfSpace(v) }

// WillClean reports whether a chunk server collects the garbage of a volume without a writer, or
// soon will. It is false after an attempt that failed.
func (p *Planner) WillClean(view *state.View, v *state.Volume) bool {
	pl := &plan{p: p, view: view}
	return pl.failures(Clean{Volume: v.ID}) == 0 && (p.cleaning.ended[v.ID] || pl.wantsCleaning(v) != "")
}

// wantsCleaning returns the reason why a chunk server should clean a volume, or "" if there is none.
func (pl *plan) wantsCleaning(v *state.Volume) string {
	if !isIdle(v) {
		return ""
	}
	garbage, least, share, short := v.Garbage(), pl.p.limits.GarbageLeast, uint64(garbageShare), pl.p.short(v)
	if pl.view.FrozenSeq(v.ID) != 0 {
		garbage += v.RetiredBytes // snapshots may refer to little of it
	}
	if short {
		least, share = least/shortFactor, share*shortFactor
	}
	uncounted := (!v.Counted() || short && v.LastSeq > v.Root.Covers) && v.StoredBytes >= v.RetiredBytes+least
	dirty := uncounted || garbage >= least && garbage >= v.StoredBytes/share
	flattening, lost := v.Flattening && !v.Removed, !v.Removed && pl.mayBeReadable(v)
	scattered := !v.Removed && !short && pl.scattered(v)
	reshaping := v.FormerSegments > 0 && (!v.Purged || pl.compactState(v).movable > 0)
	if v.Purged { // its garbage depends only on its snapshots
		dirty = v.StoredBytes >= least && pl.compactState(v).movable > 0
		uncounted = dirty
	} else if v.Removed { // it will soon be purged anyway
		dirty = dirty && short
	}
	switch left, cleaned := pl.p.cleaning.left[v.ID]; {
	case !dirty && !flattening && !lost && !v.Behind && !scattered && !reshaping:
		delete(pl.p.cleaning.left, v.ID)
		return ""
	case cleaned && left.unchanged(pl.cleanState(v)) && !(pl.now-left.at >= left.retry(v) && (reshaping || pl.canCatchUp(v))):
		return ""
	case v.Behind:
		return "its origin was compacted"
	case reshaping:
		return "its geometry was changed"
	case flattening:
		return "it is to be flattened"
	case !dirty && lost:
		return "it may no longer need its lost segments"
	case !dirty:
		return "random writes have left its blocks out of order"
	case uncounted:
		return fmt.Sprintf("the garbage in the %s that it stores has not been counted", layout.SizeText(v.StoredBytes))
	}
	return fmt.Sprintf("%s of the %s that it stores may be garbage", layout.SizeText(garbage), layout.SizeText(v.StoredBytes))
}

// A map page lists some hundreds of runs of contiguous blocks. With fewer than blocksPerPage blocks for
// each page, the average run is below 256 KiB. A map of fewer than minPages is mostly fixed overhead.
const blocksPerPage, minPages = 16384, 8

// scattered reports whether a volume may have blocks that its collector would reorder.
func (pl *plan) scattered(v *state.Volume) bool {
	return v.Root.Pages >= minPages && v.Root.Own < v.Root.Pages*blocksPerPage && pl.view.FrozenSeq(v.ID) < v.LastSeq
}
