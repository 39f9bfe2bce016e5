package reconcile

import (
	"time"

	"strake/internal/layout"
	"strake/internal/rebuildslots"
	"strake/meta/placement"
	"strake/meta/state"
)

// Planner is one leader's judgement over its term.
type Planner struct {
	// ShortOfSpace, if set, reports whether a volume competes for scarce space. Its garbage is
	// then collected at once, however little there is.
	ShortOfSpace func(*state.Volume) bool

	// Repackable, if set, reports whether a volume has narrow or small segments that its collector could repack now.
	Repackable func(*state.View, *state.Volume) bool

	// InMaintenance, if set, reports whether a server's absence should start no rebuild now.
	InMaintenance func(*state.View, layout.ServerID) bool

	// KeepsMap, if set, reports whether a snapshot may not be compacted although no session has it open.
	KeepsMap func(*state.View, *state.Frozen) bool

	// FaultyLink, if set, reports whether a server is up but hard to reach. It gets no jobs, and a rebuilt
	// shard only if no other server can take it. Its shards still count as whole.
	FaultyLink func(layout.ServerID) bool

	// MovesPaused, if set, reports whether shards should stay in zones and racks that have too many of them.
	MovesPaused func(*state.View) bool

	// Vacate, if set, gets the open segments that have too many shards in a zone or rack. They can move once they are sealed.
	Vacate func(*state.View, layout.SegmentID)

	limits Limits
	began  time.Duration // the wall clock at time 0, since the Unix epoch; 0: unknown

	heard     map[layout.ServerID]pulse
	firstSeen map[layout.ServerID]time.Duration // servers not heard in this term
	kept      map[layout.SessionID]time.Duration
	figures   map[layout.DeviceID]placement.Figures

	survey Survey
	placer *placement.Placer // nil until a task needs one
	stale  bool              // the placer is from before the last survey

	tries    map[key]try // tasks in flight, and those that failed lately
	inFlight [kinds]int

	// Since when there has been what a plan waits for.
	allocated sightings[layout.SegmentID]
	orphaned  sightings[layout.VolumeID]
	removed   sightings[layout.VolumeID]
	gone      sightings[layout.DeviceID]

	rebuilds    rebuilds
	slots       *rebuildslots.Table // of the rebuilds that are handed out and not done
	urgentSlots *rebuildslots.Table // of the urgent ones among these
	balance     balancing
	cleaning    cleaning
	losses      map[layout.VolumeID]Loss

	spreading spreading
	tiering   tiering
	racks     racks

	// Where the next plan goes on in each listing.
	allocatedAfter   layout.SegmentID
	unfinalizedAfter layout.SegmentID
	deletableAfter   layout.SegmentID
	purgedAfter      layout.VolumeID
	purgedSegment    layout.SegmentID
	orphanedAfter    layout.VolumeID
	removedAfter     string // a state.Volume.RemovedKey
	undigestedAfter  layout.SnapshotID
}

// pulse is what was heard of a server.
type pulse struct {
	last   time.Duration
	steady time.Duration // since then without a silence of DownAfter
}

// try is a task's history.
type try struct {
	running  bool
	recalled bool // the one that runs, or else the last: see Recall
	failures int
	ended    time.Duration // when the last one failed or was recalled

	// Of rebuilds: shards that are complete but for rows beyond parity, and whether the
	// task that runs has left its shard so. See Incomplete.
	incomplete layout.Mask
	holes      bool
	// suspects are the devices that those shards have left. One that has damaged a shard should not get
	// another of the segment before the first is whole: the one device could then cost it two.
	suspects []layout.DeviceID
}

// New makes the Planner of a term that begins.
func New(limits Limits) *Planner {
	return &Planner{limits: limits,
		heard:       make(map[layout.ServerID]pulse),
		firstSeen:   make(map[layout.ServerID]time.Duration),
		kept:        make(map[layout.SessionID]time.Duration),
		figures:     make(map[layout.DeviceID]placement.Figures),
		tries:       make(map[key]try),
		allocated:   newSightings[layout.SegmentID](),
		orphaned:    newSightings[layout.VolumeID](),
		removed:     newSightings[layout.VolumeID](),
		gone:        newSightings[layout.DeviceID](),
		rebuilds:    newRebuilds(limits.Waiting),
		slots:       rebuildslots.New(limits.PerTarget),
		urgentSlots: rebuildslots.New(limits.PerTarget),
		balance:     newBalancing(),
		cleaning:    newCleaning()}
}

// Heard notes a server's sign of life.
func (p *Planner) Heard(id layout.ServerID, now time.Duration) {
	h, ok := p.heard[id]
	if !ok || now-h.last > p.limits.DownAfter {
		h.steady = now
	}
	h.last = now
	p.heard[id] = h
}

// Figures notes how full a device says that it is. The record is coarse, and knows nothing
// of what the disk holds beside shards: by it alone rebuilds would go to full devices.
func (p *Planner) Figures(id layout.DeviceID, f placement.Figures) { p.figures[id] = f }

func (p *Planner) figuresOf(id layout.DeviceID) (placement.Figures, bool) {
	f, ok := p.figures[id]
	return f, ok
}

// Kept notes that a session was renewed.
func (p *Planner) Kept(id layout.SessionID, now time.Duration) { p.kept[id] = now }

// Done says how a task of a plan ended; now is when. Every task that was handed
// out must be reported, also one that the shell gave up.
func (p *Planner) Done(t Task, ok bool, now time.Duration) {
	k := t.key()
	was := p.tries[k]
	if was.running {
		p.inFlight[k.kind]--
		if r, is := t.(Rebuild); is {
			p.freeSlots(&r)
			if r.Balance {
				p.balance.done(&r, ok)
			}
			if was.recalled {
				p.rebuilds.waiting.put(r.Segment, 0) // the next plan finds its true danger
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

// Plan gives the tasks that should be begun now. The order is that of urgency:
// who is there, what is lost without a writer, what takes space, the rest.
// In a large cell, the steps that read all devices, sessions or volumes run only in a survey.
func (p *Planner) Plan(view *state.View, now time.Duration) []Task {
	pl := &plan{p: p, view: view, now: now, surveys: p.survey.Due(view, now)}
	p.stale = p.stale || pl.surveys
	pl.servers()
	pl.inSurvey(pl.sessions, pl.giveUps)
	pl.recoveries()
	pl.giveBacks()
	pl.finalizes()
	pl.rebuild()
	pl.inSurvey(pl.noteRacks, pl.spread)
	pl.moveToTiers()
	pl.inSurvey(pl.rebalance)
	pl.frees()
	pl.digests()
	pl.deletes()
	pl.inSurvey(pl.cleans, pl.purges, pl.forget)
	return pl.tasks
}

// inSurvey runs steps if the plan is a survey.
func (pl *plan) inSurvey(steps ...func()) {
	if pl.surveys {
		for _, step := range steps {
			step()
		}
	}
}

// plan is one plan in the making.
type plan struct {
	p     *Planner
	view  *state.View
	now   time.Duration
	tasks []Task

	surveys bool              // see Survey
	up      []layout.ServerID // see upServers
}

// full tells whether the plan, or the kind, has no room for another task.
func (pl *plan) full(k kind) bool {
	servers, _ := pl.view.FleetSize()
	return pl.complete() || pl.p.inFlight[k] >= pl.p.limits.maxInFlight(k, servers)
}

// complete reports whether the plan has as many tasks as it may.
func (pl *plan) complete() bool {
	servers, _ := pl.view.FleetSize()
	return len(pl.tasks) >= pl.p.limits.Plan*scale(servers)
}

// waits tells whether a task is running, or waits after a failure.
func (pl *plan) waits(k key) bool {
	was := pl.p.tries[k]
	return was.running || was.failures > 0 && !was.recalled && pl.now-was.ended < pl.p.backoff(was.failures)
}

// add hands a task out unless it is running, waits after a failure, or there
// is no room for it.
func (pl *plan) add(t Task) {
	if k := t.key(); !pl.waits(k) && !pl.full(k.kind) {
		pl.handOut(t)
	}
}

// handOut puts a task into the plan, and counts it as running.
func (pl *plan) handOut(t Task) {
	k := t.key()
	was := pl.p.tries[k]
	was.running, was.recalled = true, false
	pl.p.tries[k] = was
	pl.p.inFlight[k.kind]++
	pl.tasks = append(pl.tasks, t)
}

// failures is how often the task failed in a row.
func (pl *plan) failures(t Task) int { return pl.p.tries[t.key()].failures }

func (p *Planner) backoff(failures int) time.Duration {
	wait := p.limits.Backoff
	for ; failures > 1 && wait < p.limits.MaxBackoff; failures-- {
		wait *= 2
	}
	return min(wait, p.limits.MaxBackoff)
}

// forget drops the history of failures that nobody asked for again: what they
// were about is settled. A rebuild may wait in line for longer, and without its failures
// would try the same again for ever. The order in which a map is gone through does not matter.
func (pl *plan) forget() {
	p := pl.p
	for k, t := range p.tries {
		switch {
		case t.running || pl.now-t.ended <= 10*p.limits.MaxBackoff:
		case k.kind == kindRebuild && pl.needsRebuild(layout.SegmentID(k.id)):
			t.ended = pl.now - p.limits.MaxBackoff // looked at again much later, and no wait begins
			p.tries[k] = t
		default:
			delete(p.tries, k)
		}
	}
}
