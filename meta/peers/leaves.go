package peers

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// maxListings limits the tags whose leaves are listed again at the same time.
	maxListings = 4
	// maxFailures is how many attempts in a row may fail before agents stop waiting for a digest.
	maxFailures = 3
	// attemptDelay is the pause after a failed attempt to list leaves, so that a short outage does not use up the attempts.
	attemptDelay = 3 * time.Second
	// retryAfter is how long agents are told so.
	retryAfter = time.Minute
	// maxKeptLeaves bounds the memory of the lists, at 40 bytes a leaf. A tag counts as entryLeaves more.
	maxKeptLeaves = 1 << 20
	entryLeaves   = 256
	// A call waits for minWait, plus waitStep for each other call that waits for the tag. However many agents wait, they
	// then make few calls a second.
	minWait  = time.Second
	waitStep = 100 * time.Millisecond
)

// Leaves holds the lists of tags' leaves, and the progress of their digests. It is safe for concurrent use.
type Leaves struct {
	Runtime task.Runtime
	View    func() *state.View
	// Wake asks the leader to call Due soon.
	Wake func()

	mu   sync.Mutex // guards all below, and the entries
	tags map[layout.SnapshotID]*entry
	kept int // the sum of the entries' weights
}

type entry struct {
	leaves   *pb.TagLeaves // nil until they are reported
	tooMany  bool
	progress *pb.DigestProgress

	wanted   bool // an agent has asked since the last attempt
	listing  bool // Due has returned the tag, and Ended has not been called
	failures int  // attempts in a row
	failure  error
	failedAt time.Time

	used    time.Time
	waiting int           // calls of Get
	changed chan struct{} // closed and replaced when an attempt ends
}

func (e *entry) weight() int { return entryLeaves + len(e.leaves.GetNumbers()) }

// Begin forgets everything, for a leader's term.
func (l *Leaves) Begin() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tags, l.kept = map[layout.SnapshotID]*entry{}, 0
}

// Get returns the state of a tag's leaves. With wait, it first gives a computation some time to end.
func (l *Leaves) Get(ctx context.Context, id layout.SnapshotID, wait bool) *pb.GetTagLeavesReply {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entry(id)
	reply := l.answer(id, e)
	if reply.GetProgress() == nil || !wait {
		return reply
	}
	changed, timeout := e.changed, min(minWait+time.Duration(e.waiting)*waitStep, pb.MaxLeavesWait)
	e.waiting++
	l.mu.Unlock()
	task.WaitFor(ctx, l.Runtime, changed, timeout)
	l.mu.Lock()
	e.waiting--
	return l.answer(id, l.entry(id))
}

// answer describes an entry, and asks for the leaves if they are missing.
func (l *Leaves) answer(id layout.SnapshotID, e *entry) *pb.GetTagLeavesReply {
	tag, exists := l.View().SnapshotByID(id)
	switch {
	case !exists || tag.Removed:
		return impossible("the tag was removed")
	case tag.Digest != nil && tag.DigestV2 == nil:
		return impossible("an early release recorded the tag's digest, which covers only checksums")
	case e.tooMany:
		return impossible("the tag has data in more than %d leaves", pb.MaxTagLeaves)
	case e.leaves != nil && tag.DigestV2 != nil:
		return &pb.GetTagLeavesReply{State: &pb.GetTagLeavesReply_Leaves{Leaves: e.leaves}, Digest: tag.DigestV2}
	case e.failures >= maxFailures && l.Runtime.Now().Sub(e.failedAt) < retryAfter:
		return impossible("%d attempts have failed: %v", e.failures, e.failure)
	}
	if !e.wanted {
		e.wanted = true
		l.Wake()
	}
	return &pb.GetTagLeavesReply{State: &pb.GetTagLeavesReply_Progress{Progress: e.progress}}
}

func impossible(format string, args ...any) *pb.GetTagLeavesReply {
	return &pb.GetTagLeavesReply{State: &pb.GetTagLeavesReply_Impossible{Impossible: fmt.Sprintf(format, args...)}}
}

// Report records what the chunk server that computes a digest has reported. Error: InvalidArgument.
func (l *Leaves) Report(r *pb.ReportTagLeavesRequest) error {
	if !r.GetLeaves().Valid() {
		return errs.New(errs.InvalidArgument, "", "the list of leaves is malformed")
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entry(layout.SnapshotID(r.GetSnapshot()))
	e.tooMany = e.tooMany || r.GetTooMany()
	if r.GetProgress() != nil {
		e.progress = r.GetProgress()
	}
	if r.GetLeaves() != nil {
		l.setLeaves(e, r.GetLeaves())
	}
	return nil
}

// Listing is an attempt to list the leaves of a tag that has its digest already.
type Listing struct {
	Tag      layout.SnapshotID
	Failures int // of earlier attempts
}

// Due returns the attempts to start. The caller reports the end of each to Ended. Tags without a digest are left to the
// planner, whose attempts report leaves too.
func (l *Leaves) Due() (due []Listing) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var wanted []layout.SnapshotID
	running := 0
	for id, e := range l.tags {
		if e.listing {
			running++
		} else if e.wanted && e.leaves == nil && l.Runtime.Now().Sub(e.failedAt) >= attemptDelay {
			wanted = append(wanted, id)
		}
	}
	slices.Sort(wanted)
	for _, id := range wanted {
		if tag, _ := l.View().SnapshotByID(id); tag.DigestV2 != nil && running+len(due) < maxListings {
			l.tags[id].listing = true
			due = append(due, Listing{id, l.tags[id].failures})
		}
	}
	return due
}

// Ended records the end of an attempt to compute a tag's digest, and wakes the calls that wait for it.
func (l *Leaves) Ended(id layout.SnapshotID, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.entry(id)
	if err == nil && e.leaves == nil {
		err = errs.New(errs.Version, "", "the chunk server has reported no leaves, and may run an earlier release")
	}
	e.wanted, e.listing, e.progress = false, false, &pb.DigestProgress{}
	if err == nil {
		e.failures = 0
	} else {
		e.failures, e.failure, e.failedAt = e.failures+1, err, l.Runtime.Now()
	}
	close(e.changed)
	e.changed = make(chan struct{})
}

// entry returns a tag's entry, which it creates if necessary.
func (l *Leaves) entry(id layout.SnapshotID) *entry {
	e := l.tags[id]
	if e == nil {
		l.makeRoom()
		e = &entry{progress: &pb.DigestProgress{}, changed: make(chan struct{})}
		l.tags[id] = e
		l.kept += e.weight()
	}
	e.used = l.Runtime.Now()
	return e
}

func (l *Leaves) setLeaves(e *entry, leaves *pb.TagLeaves) {
	l.kept -= e.weight()
	e.leaves = leaves
	l.kept += e.weight()
	l.makeRoom()
}

// makeRoom drops the entries that were used least recently, if there are too many leaves. It drops half of them, so that it
// seldom has to sort.
func (l *Leaves) makeRoom() {
	if l.kept <= maxKeptLeaves {
		return
	}
	byUse := func(a, b layout.SnapshotID) int { return l.tags[a].used.Compare(l.tags[b].used) }
	for _, id := range slices.SortedFunc(maps.Keys(l.tags), byUse) {
		if e := l.tags[id]; l.kept > maxKeptLeaves/2 && !e.listing && e.waiting == 0 {
			l.kept -= e.weight()
			delete(l.tags, id)
		}
	}
}
