package archivejobs

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"strings"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/internal/version"
	"strake/meta/consensus"
	"strake/meta/leader"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// jobTimeout ends a job that hangs. The next one resumes its work.
	jobTimeout = 24 * time.Hour
	// maxSnapshotsAtOnce limits the scheduled snapshots that wait for their writers.
	maxSnapshotsAtOnce = 64
)

var retryDelay = task.Backoff{First: time.Second, Max: 5 * time.Minute}

// Controller implements pb.ArchivesServer. It is safe for concurrent use.
type Controller struct {
	pb.UnimplementedArchivesServer
	// Standbys decides which standby jobs are needed. The controller runs them alongside its own jobs.
	Standbys *standby.Service

	leader *leader.Leader
	store  *consensus.Store
	rt     task.Runtime
	// copying is held while the volumes' copies of pattern policies (see patterns.go) are changed.
	// Otherwise a scan could apply a pattern that SetPolicy is still applying, and treat it as a change
	// that no administrator has previewed (I2 in doc.go).
	copying *task.Semaphore

	mu     sync.Mutex
	jobs   map[jobKey]*job            // guarded by mu
	opened map[layout.SnapshotID]bool // guarded by mu: tags that were opened and may not be recorded yet
	scan   scan                       // guarded by mu
	routes map[route]routeState       // guarded by mu
	// encrypted has the stores in which jobs have found encrypted archives, by storeID. It is guarded by mu.
	encrypted map[string]bool
}

// jobKey identifies recurring work.
type jobKey struct {
	kind jobKind
	key  string // the key of its table row
}

type jobKind int

const (
	snapshotJob jobKind = iota
	policyJob
	stagingJob
	verifyJob
	storeJob
	listingJob
	stepJob
)

// job is the state of a piece of recurring work during this leader term.
type job struct {
	running   bool
	server    layout.ServerID // the chunk server that runs it; 0 means the leader
	level     version.Level   // the newest level that this server supported when the last run started
	cancel    context.CancelFunc
	input     string // the input of the last run
	err       error  // the error of the last run
	failures  int    // consecutive failures
	retryAt   time.Time
	wanted    bool // start was called for it in this round
	announced bool // an event has reported that the job is failing
	// launch starts the job on a server. It is set in each round in which the job is due. dueSince is
	// when the job became due.
	launch   func(layout.ServerID)
	dueSince time.Time

	access     access // the store access of the last run
	nextAccess access // the store access of the run that launch starts
	startedAt  time.Time
	unanswered bool // the last run may have failed to reach the store, and startChecks has not handled that yet
}

func (j *job) route() route { return route{j.server, j.access} }

// New returns a Controller. It is idle until Run.
func New(l *leader.Leader) *Controller {
	standbys := standby.New(l)
	standbys.PolicyStores, standbys.DisownSnapshots, standbys.Overlap = policyStores, disownSnapshots, overlap
	return &Controller{Standbys: standbys, leader: l, store: l.Store, rt: l.Store.Runtime, jobs: map[jobKey]*job{}, opened: map[layout.SnapshotID]bool{},
		copying: task.NewSemaphore(l.Store.Runtime, 1), encrypted: map[string]bool{}, routes: map[route]routeState{}}
}

func (c *Controller) nowUnix() uint64 { return uint64(c.rt.Now().Unix()) }

// Run runs the controller for one leader term, until ctx ends.
func (c *Controller) Run(ctx context.Context) {
	running := task.NewGroup(c.rt)
	for c.rt.Sleep(ctx, c.leader.Timing.Control) == nil {
		if !c.leader.Leading() {
			continue
		}
		if err := c.recordReads(ctx); err != nil && ctx.Err() == nil {
			c.store.Log.Warn("cannot record the reads of tags", "err", err)
		}
		if err := c.scanVolumes(ctx); err != nil && ctx.Err() == nil {
			c.store.Log.Warn("cannot apply the patterns of policies", "err", err)
		}
		view := c.store.View()
		c.startStagings(ctx, running, view)
		patterns := patternsOf(view)
		for _, p := range policies.All(view, "") {
			switch {
			case p.isOrphan(view):
				c.retireOrphan(ctx, running, view, p)
			case p.Checkpoints:
				h := storedHistory(view, p.historyKey())
				c.startJobs(ctx, running, p, work{input: fmt.Sprint(c.lastScan().published[p.key()], h.KeptUpTo)})
			case !p.isPattern() && p.isCurrent(view, patterns):
				c.startPolicy(ctx, running, view, p)
			}
		}
		c.startStoreJobs(ctx, running, view)
		c.startStandbys(ctx, running, view)
		c.startChecks(ctx, running)
		c.dispatch(view)
		c.dropUnwanted(view)
	}
	_ = running.Wait() // each job records its own error
	c.Standbys.EndTerm()
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.jobs)
	clear(c.routes)
	clear(c.encrypted)
	c.scan = scan{}
}

// work describes what a policy's job has to do.
type work struct {
	input      string // changes when there is something new
	newestUnix uint64 // when the policy's newest snapshot was taken, or 0
}

// startPolicy takes a snapshot if one is due, and applies the policy if there is something new to do.
func (c *Controller) startPolicy(ctx context.Context, running *task.Group, view *state.View, p policy) {
	v, err := p.volume(view)
	if err != nil {
		return // problemOf reports it
	}
	h := historyOf(view, &v, p)
	tags := fnv.New64a() // fingerprint of the tag information that is sent to the store
	for f := range snapshotsOf(view, p) {
		if p.writes() && f.Kind == state.TagSnapshot && f.Digest != nil {
			fmt.Fprintln(tags, uint64(f.ID), f.Evicted.URL)
		}
	}
	if now := c.rt.Now(); h.isDue(p, now) {
		input := fmt.Sprint(now.Truncate(p.Every).Unix(), h.Checked, p.SetUnix)
		c.start(ctx, running, jobKey{snapshotJob, p.key()}, access{}, input, func(ctx context.Context, _ layout.ServerID) error { return c.takeSnapshot(ctx, p) })
	}
	newest := h.newest(view)
	c.startJobs(ctx, running, p, work{input: fmt.Sprint(newest.ID, h.KeptUpTo, h.NewlyPlain, tags.Sum64(), c.idleTags(view, p)), newestUnix: newest.AtUnix})
}

// takeSnapshot takes the snapshot of the current period unless the period already has one, and adds it to
// the history. It is named after the start of the period, so two leaders cannot take it twice. If a user
// has given that name to a snapshot, it is named after the first second that is free.
func (c *Controller) takeSnapshot(ctx context.Context, p policy) error {
	view, now := c.store.View(), c.rt.Now()
	v, err := p.volume(view)
	if err != nil || !historyOf(view, &v, p).isDue(p, now) {
		return nil
	}
	start, ref := now.Truncate(p.Every), state.VolumeRef{ID: v.ID}
	var name string
	for at := start; name == ""; at = at.Add(time.Second) {
		if _, err := view.FindSnapshot(ref, layout.ScheduledSnapshot(at)); err != nil {
			name = layout.ScheduledSnapshot(at)
		}
	}
	err = c.leader.Barriers.CreateSnapshots(ctx, state.CreateSnapshots{ID: state.CommandID(c.rt.Uint64() | 1), AtUnix: uint64(now.Unix()),
		Items: []state.SnapshotItem{{Volume: ref, Name: name}}})
	if errs.KindOf(err) == errs.AlreadyExists {
		return nil // the next round sees that snapshot
	} else if err != nil {
		return err
	}
	return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		if f, err := tx.FindSnapshot(ref, name); err == nil {
			h := historyOf(tx.View, &v, p)
			h.add(f.ID, start)
			histories.Put(tx, familyKey(v.FamilyID()), h)
		}
		return nil
	})
}

// startJobs applies a policy if the policy or its input has changed, and verifies its archives.
func (c *Controller) startJobs(ctx context.Context, running *task.Group, p policy, w work) {
	c.startVerification(ctx, running, p)
	if p.writes() { // Rerun the job periodically, because it also detects archives that the store has lost.
		w.input += fmt.Sprint(" ", c.rt.Now().Truncate(reviewInterval).Unix())
	}
	c.start(ctx, running, jobKey{policyJob, p.key()}, p.access(), fmt.Sprint(p.settings(), p.Damage, w.input), func(ctx context.Context, server layout.ServerID) error {
		reply, err := c.call(ctx, server, &pb.RunArchiveJobRequest{Policy: p.name()})
		if reply.GetEncrypted() {
			c.noteEncrypted(p, true)
		}
		archived := reply.GetArchivedUnix()
		if err != nil && w.newestUnix != 0 && archived >= w.newestUnix {
			err = fmt.Errorf("%s%w", afterBackup, err)
		}
		return cmp.Or(c.recordOutcome(ctx, p, archived, err), err)
	})
}

// recordOutcome stores what a policy's job has achieved, unless the policy has changed.
func (c *Controller) recordOutcome(ctx context.Context, ran policy, archived uint64, failure error) error {
	return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		old, _ := policies.Get(tx, ran.key())
		p := old
		p.ArchivedUnix, p.Problem = max(p.ArchivedUnix, archived), problemText(failure)
		if p != old && old.settings() == ran.settings() {
			policies.Put(tx, p.key(), p)
		}
		return nil
	})
}

func problemText(err error) string {
	if err == nil {
		return ""
	}
	text := err.Error()
	if hint := errs.HintOf(err); hint != "" {
		text += "; try: " + hint
	}
	return strings.ToValidUTF8(text[:min(len(text), maxText)], "")
}

// problemOf returns why a policy cannot run, or why its snapshots or its last job failed.
func (c *Controller) problemOf(p policy) string {
	if err := p.volumeError(c.store.View()); err != nil {
		return problemText(err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs[jobKey{snapshotJob, p.key()}]; j != nil && j.err != nil {
		return problemText(j.err)
	}
	if j := c.jobs[jobKey{verifyJob, p.key()}]; j != nil && j.err != nil {
		p.Damage = problemText(j.err)
	}
	if p.Problem == "" && p.Damage != "" {
		return inVerification + p.Damage
	}
	return p.Problem
}

// start queues a job for this round's dispatch, unless it is running, has succeeded with this input, or is
// backing off after a failure.
func (c *Controller) start(ctx context.Context, running *task.Group, key jobKey, to access, input string, run func(context.Context, layout.ServerID) error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := cmp.Or(c.jobs[key], &job{})
	c.jobs[key], j.wanted = j, true
	// A newer release may do more with the same input.
	serverWasUpgraded := (key.kind == policyJob || key.kind == stepJob) && c.levelOf(j.server) > j.level
	if j.running || input == j.input && !serverWasUpgraded && (j.err == nil || c.rt.Now().Before(j.retryAt)) {
		j.dueSince = time.Time{}
		return
	}
	j.dueSince, j.nextAccess = cmp.Or(j.dueSince, c.rt.Now()), to
	j.launch = func(server layout.ServerID) {
		ctx, j.cancel = c.rt.WithTimeout(ctx, jobTimeout)
		j.running, j.server, j.input, j.dueSince = true, server, input, time.Time{}
		j.level, j.access, j.startedAt = c.levelOf(server), to, c.rt.Now()
		running.Go(func() error {
			c.finish(key, j, run(ctx, server))
			return nil
		})
	}
}

// levelOf returns the newest format level that a chunk server supports.
func (c *Controller) levelOf(server layout.ServerID) version.Level {
	levels, _ := c.leader.Alive.Levels(server)
	return levels.Newest
}

func (c *Controller) finish(key jobKey, j *job, err error) {
	if err != nil && errs.KindOf(err) != errs.Canceled {
		c.store.Log.Warn("job with a store failed", "job", key.key, "server", j.server, "err", err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	j.cancel()
	c.announce(key, j, err)
	j.running, j.err, j.failures = false, err, j.failures+1
	j.unanswered = errs.KindOf(err) == errs.Unavailable
	if err == nil {
		j.failures = 0
	}
	j.retryAt = c.rt.Now().Add(retryDelay.Delay(j.failures))
}

// dropUnwanted cancels the jobs whose policy, request or server is gone, and forgets finished ones.
func (c *Controller) dropUnwanted(view *state.View) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key, j := range c.jobs {
		server, _ := view.Server(j.server)
		switch {
		case j.running && j.server != 0 && (!j.wanted || !server.Up):
			j.cancel()
		case !j.running && !j.wanted:
			delete(c.jobs, key)
		}
		j.wanted = false
	}
}

// call runs a job on a chunk server.
func (c *Controller) call(ctx context.Context, id layout.ServerID, r *pb.RunArchiveJobRequest) (*pb.RunArchiveJobReply, error) {
	server, _ := c.store.View().Server(id)
	conn, err := c.store.Dial(server.ControlAddress)
	if err != nil {
		return nil, err
	}
	reply, err := pb.NewArchiveJobsClient(conn).RunArchiveJob(ctx, r)
	if err != nil {
		return nil, errs.As(pb.FromStatus(err), errs.Unavailable, "chunk server %d", id)
	}
	if f := reply.GetFailure(); f != nil {
		err = &errs.Error{Op: fmt.Sprint("chunk server ", id), Kind: errs.Kind(f.GetKind()), Message: f.GetMessage(), Hint: f.GetHint()}
	}
	return reply, err
}
