package reconcile

import (
	"time"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/state"
)

// Planner makes one leader's decisions during its term.
type Planner struct {
	// ShortOfSpace, if set, reports whether a volume competes for scarce space. Its garbage is
	// then collected at once, however little there is.
	ShortOfSpace func(*state.Volume) bool

	// Repackable, if set, reports whether a volume has narrow or small segments that its collector could repack now.
	Repackable func(*state.View, *state.Volume) bool

	// InMaintenance, if set, reports whether a server's absence should start no rebuild now.
	InMaintenance func(*state.View, layout.ServerID) bool

	// FaultyLink, if set, reports whether a server is up but hard to reach. It gets no jobs, and a rebuilt
	// shard only if no other server can take it. Its shards still count as intact.
	FaultyLink func(layout.ServerID) bool

	// MovesPaused, if set, reports whether the moves that spread shards over zones and racks are paused, and with
	// them the rebalances that no operator has started.
	MovesPaused func(*state.View) bool

	// Vacate, if set, gets the open segments whose shards are too close together. They can move once they are sealed.
	Vacate func(*state.View, layout.SegmentID)

	limits Limits
	began  time.Duration // the wall clock at time 0, since the Unix epoch; 0 means unknown

	heard     map[layout.ServerID]heartbeats
	firstSeen map[layout.ServerID]time.Duration // when each server without a heartbeat in this term was first seen
	renewedAt map[layout.SessionID]time.Duration
	returning returning
	figures   map[layout.DeviceID]placement.Figures
	incoming  map[layout.DeviceID]uint64 // the bytes that the rebuilds in flight may write to each device

	survey Survey
	placer *placement.Placer // nil until a task needs one
	stale  bool              // the placer is from before the last full scan

	tries    map[key]try // tasks in flight, and those that failed recently
	inFlight [kinds]int

	// These record since when each object has been waiting for its task.
	allocated ageTracker[layout.SegmentID]
	orphaned  ageTracker[layout.VolumeID]
	removed   ageTracker[layout.VolumeID]
	down      ageTracker[layout.DeviceID]

	rebuilds    rebuilds
	slots       *slotTable // slots of the rebuilds in flight
	urgentSlots *slotTable // slots of the urgent rebuilds in flight
	balance     balancing
	cleaning    cleaning
	losses      map[layout.VolumeID]Loss

	domains   domains
	search    search
	spreading spreading
	outages   [len(layout.Tiers)]outage

	// Where the next plan resumes in each listing.
	allocatedAfter   layout.SegmentID
	unfinalizedAfter layout.SegmentID
	deletableAfter   layout.SegmentID
	purgedAfter      layout.VolumeID
	purgedSegment    layout.SegmentID
	orphanedAfter    layout.VolumeID
	removedAfter     string // a state.Volume.RemovedKey
	undigestedAfter  layout.SnapshotID
}

// heartbeats records when a server was last heard from, and for how long without a gap.
type heartbeats struct {
	last   time.Duration
	steady time.Duration // since when there has been no gap longer than DownAfter
}

// try is a task's history.
type try struct {
	running  bool
	recalled bool // the current or last attempt was recalled; see Recall
	failures int
	ended    time.Duration // when the last one failed or was recalled

	// These are for rebuilds. incomplete has the shards that are rebuilt except for the rows that have lost
	// more than m blocks. holes says that the running task has left its shard in that state. See
	// Incomplete.
	incomplete layout.Mask
	holes      bool
	// suspects are the devices that the incomplete shards were on before. A device that has damaged one shard should
	// not get another of the segment until the first is complete, because it could then cost the segment two shards.
	suspects []layout.DeviceID
}

// New returns the Planner for a new term.
func New(limits Limits) *Planner {
	return &Planner{limits: limits,
		heard:       make(map[layout.ServerID]heartbeats),
		firstSeen:   make(map[layout.ServerID]time.Duration),
		renewedAt:   make(map[layout.SessionID]time.Duration),
		figures:     make(map[layout.DeviceID]placement.Figures),
		incoming:    make(map[layout.DeviceID]uint64),
		tries:       make(map[key]try),
		allocated:   newAgeTracker[layout.SegmentID](),
		orphaned:    newAgeTracker[layout.VolumeID](),
		removed:     newAgeTracker[layout.VolumeID](),
		down:        newAgeTracker[layout.DeviceID](),
		rebuilds:    newRebuilds(limits.Waiting),
		slots:       newSlotTable(limits.PerTarget),
		urgentSlots: newSlotTable(limits.PerTarget),
		balance:     newBalancing(),
		cleaning:    newCleaning()}
}

// Heard records a server's heartbeat.
func (p *Planner) Heard(id layout.ServerID, now time.Duration) {
	h, ok := p.heard[id]
	if !ok || now-h.last > p.limits.DownAfter {
		h.steady = now
	}
	h.last = now
	p.heard[id] = h
}

// Figures records the usage that a device reports. The replicated record is coarse and omits data other than shards,
// so relying on it alone would send rebuilds to full devices. A report may predate the rebuilds in flight, so their
// shards are added to it.
func (p *Planner) Figures(id layout.DeviceID, f placement.Figures) {
	f.Reserved += p.incoming[id]
	p.figures[id] = f
}

func (p *Planner) figuresOf(id layout.DeviceID) (placement.Figures, bool) {
	f, ok := p.figures[id]
	return f, ok
}

// Kept records that a session was renewed.
func (p *Planner) Kept(id layout.SessionID, now time.Duration) {
	p.renewedAt[id] = now
	p.returning.renewed(id, now)
}

// Done reports the outcome of a task that ended at now. Every task that was issued must be reported, even one that
// the caller abandoned.
func (p *Planner) Done(t Task, ok bool, now time.Duration) {
	k := t.key()
	was := p.tries[k]
	if was.running {
		p.inFlight[k.kind]--
		if r, is := t.(Rebuild); is {
			p.freeSlots(&r)
			p.spreading.done(&r, ok, now)
			if r.Balance {
				p.balance.done(&r, ok)
			}
			if was.recalled {
				p.rebuilds.waiting.put(r.Segment, 0) // the next plan finds its true priority
			}
		}
	}
	if ok {
		if c, is := t.(Clean); is {
			p.cleaning.ended[c.Volume] = true
		}
		delete(p.tries, k)
		if r, is := t.(Rebuild); is && was.incomplete.Without(r.Shard) != 0 {
			p.tries[k] = try{suspects: was.suspects, ended: now}
		}
		return
	}
	if !was.recalled {
		was.failures++
		if r, is := t.(Rebuild); is {
			was.rebuildFailed(r.Shard)
		}
	}
	was.holes = false
	was.running, was.ended = false, now
	p.tries[k] = was
}

// Plan returns the tasks to start now, most urgent first: the liveness of servers and sessions, then
// recovery and repair, then the reclaiming of space. In a large cell, the steps that read all devices,
// sessions or volumes run only on a full scan.
func (p *Planner) Plan(view *state.View, now time.Duration) []Task {
	pl := &plan{p: p, view: view, now: now, fullScan: p.survey.Due(view, now)}
	p.stale = p.stale || pl.fullScan
	pl.servers()
	pl.onFullScan(pl.sessions, pl.declareDeadDevices)
	pl.recoveries()
	pl.dropUnopened()
	pl.finalizes()
	pl.onFullScan(pl.noteDomains)
	pl.rebuild()
	pl.moveMisplaced()
	pl.onFullScan(pl.rebalance)
	pl.frees()
	pl.digests()
	pl.deletes()
	pl.onFullScan(pl.cleans, pl.purges, pl.forget)
	return pl.tasks
}

// onFullScan runs steps if the plan includes a full scan.
func (pl *plan) onFullScan(steps ...func()) {
	if pl.fullScan {
		for _, step := range steps {
			step()
		}
	}
}

// plan is a plan under construction.
type plan struct {
	p     *Planner
	view  *state.View
	now   time.Duration
	tasks []Task

	fullScan bool              // Survey is due, so the steps that read the whole cell run
	up       []layout.ServerID // see upServers
}

// full reports whether the plan, or the kind of task, has reached its limit.
func (pl *plan) full(k kind) bool {
	servers, _ := pl.view.FleetSize()
	return pl.complete() || pl.p.inFlight[k] >= pl.p.limits.maxInFlight(k, servers)
}

// complete reports whether the plan has as many tasks as it may.
func (pl *plan) complete() bool {
	servers, _ := pl.view.FleetSize()
	return len(pl.tasks) >= pl.p.limits.Plan*scale(servers)
}

// waits reports whether a task is running, or is backing off after a failure.
func (pl *plan) waits(k key) bool {
	was := pl.p.tries[k]
	return was.running || was.failures > 0 && !was.recalled && pl.now-was.ended < pl.p.backoff(was.failures)
}

// add issues a task unless it is running, is backing off after a failure, or would exceed a limit.
func (pl *plan) add(t Task) {
	if k := t.key(); !pl.waits(k) && !pl.full(k.kind) {
		pl.issue(t)
	}
}

// issue puts a task into the plan, and counts it as running.
func (pl *plan) issue(t Task) {
	k := t.key()
	was := pl.p.tries[k]
	was.running, was.recalled = true, false
	pl.p.tries[k] = was
	pl.p.inFlight[k.kind]++
	pl.tasks = append(pl.tasks, t)
}

// failures returns the number of consecutive failures of a task.
func (pl *plan) failures(t Task) int { return pl.p.tries[t.key()].failures }

func (p *Planner) backoff(failures int) time.Duration {
	wait := p.limits.Backoff
	for ; failures > 1 && wait < p.limits.MaxBackoff; failures-- {
		wait *= 2
	}
	return min(wait, p.limits.MaxBackoff)
}

// forget drops the failure history of tasks that have not been retried for a long time, because they are no longer
// needed. A rebuild that is still needed keeps its history. It may be queued for longer, and would otherwise repeat
// the same failing choice forever. The order of map iteration does not affect the result.
func (pl *plan) forget() {
	p := pl.p
	for k, t := range p.tries {
		switch {
		case t.running || pl.now-t.ended <= 10*p.limits.MaxBackoff:
		case k.kind == kindRebuild && pl.needsRebuild(layout.SegmentID(k.id)):
			t.ended = pl.now - p.limits.MaxBackoff // defers the next check without starting a new backoff
			p.tries[k] = t
		default:
			delete(p.tries, k)
		}
	}
}
