package audit

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/logfilter"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
	"strake/meta/wire"
	"strake/proto/pb"
)

const (
	tenantRing = 1000   // entries in each ring of a tenant
	roleRing   = 10_000 // entries in each ring of a role
	maxBatch   = 256    // entries in one Raft entry

	// Failed calls are recorded at this rate for each tenant or role, after a burst.
	failuresPerSecond = 1
	failureBurst      = 100

	// writeTimeout is below the time that a client allows for one attempt.
	writeTimeout = time.Second
)

const (
	entries table.Table[entry]  = "audit"        // by ring and slot
	counts  table.Table[uint64] = "audit-counts" // entries ever written, by ring; the key "" has the total
	// notices holds copies of the entries of unconfined callers for the tenants that they concern.
	notices table.Table[entry] = "audit-notices"
)

// entry is the stored form of a pb.AuditEntry.
type entry struct {
	ID        uint64    `cbor:"1,keyasint,omitempty"`
	AtUnixMs  uint64    `cbor:"2,keyasint,omitempty"`
	Caller    string    `cbor:"3,keyasint,omitempty"`
	Tenant    string    `cbor:"4,keyasint,omitempty"`
	From      string    `cbor:"5,keyasint,omitempty"`
	Call      string    `cbor:"6,keyasint,omitempty"`
	Arguments string    `cbor:"7,keyasint,omitempty"`
	Result    errs.Kind `cbor:"8,keyasint,omitempty"`
	Error     string    `cbor:"9,keyasint,omitempty"`
	Skipped   uint64    `cbor:"10,keyasint,omitempty"`

	ring   string
	notice bool // the entry is a copy for a tenant, and follows its original in the batch
}

// Log is the audit log. It is safe for concurrent use.
type Log struct {
	store     *consensus.Store
	writing   *task.Semaphore // held while a batch is written
	unwritten chan *batch     // from writeLater to Run

	mu       sync.Mutex
	open     *batch               // guarded by mu: takes new entries
	failures map[string]*throttle // guarded by mu: by ring
}

// batch is the entries of one Raft entry. Log.writing guards written and err.
type batch struct {
	entries []entry
	written bool
	err     error
}

// throttle limits the entries of one ring.
type throttle struct {
	bucket qos.TokenBucket
	// began is the time from which the bucket counts.
	began time.Time
	// skipped counts the entries that were dropped since the last one that was recorded.
	skipped uint64
}

// New returns a Log.
func New(store *consensus.Store) *Log {
	return &Log{store: store, writing: task.NewSemaphore(store.Runtime, 1), unwritten: make(chan *batch, maxBatch), failures: map[string]*throttle{}}
}

// Record logs a finished call if it is administrative or was refused. tenant is the one that
// the caller is confined to, and before is the state before the call. Record returns the error
// that the caller should get.
func (l *Log) Record(ctx context.Context, before *state.View, tenant, method string, request any, failure error) error {
	b := l.add(ctx, before, tenant, method, request, failure)
	if b == nil {
		return failure
	}
	err := l.write(context.WithoutCancel(ctx), b)
	if err == nil || failure != nil {
		return failure
	}
	view := l.store.View()
	if c, ok := request.(interface{ GetCommand() uint64 }); ok && view.Remembers(state.CommandID(c.GetCommand())) {
		return errs.New(errs.Unavailable, "record the call in the audit log", "%v", err) // the retry has no other effect
	}
	return nil
}

// Refused logs a call that the caller's role or certificate does not allow. request is nil if it was not read.
// Refused does not block: Run writes the entry.
func (l *Log) Refused(ctx context.Context, tenant, method string, request any, failure error) {
	l.writeLater(l.add(ctx, l.store.View(), tenant, method, request, failure))
}

// writeLater passes a batch, which may be nil, to Run.
func (l *Log) writeLater(b *batch) {
	if b != nil {
		select {
		case l.unwritten <- b:
		default: // the log is stuck, and the server's own log has the entry
		}
	}
}

// Run writes the entries of Refused and RecordIssue until ctx ends.
func (l *Log) Run(ctx context.Context) {
	for {
		select {
		case b := <-l.unwritten:
			_ = l.write(ctx, b) // write logs its own error
		case <-ctx.Done():
			return
		}
	}
}

// add returns the batch that has the call's entry, or nil if the call gets none.
func (l *Log) add(ctx context.Context, before *state.View, tenant, method string, request any, failure error) *batch {
	c := call{caller: identity.FromContext(ctx), tenant: tenant, before: before, method: method, request: request, result: errs.KindOf(failure), denied: isDenial(failure)}
	if c.result == errs.NotLeader || !c.isRecorded() {
		return nil
	}
	args, ring := c.describe()
	if ring == "" {
		return nil
	}
	if failure != nil && mayNameOthers(ctx, tenant) {
		tenant = ""
	}
	e := l.newEntry(ctx, tenant, path.Base(method), ring, args, failure)
	// A chunk server may report on behalf of the user of its name server, because it could write to every
	// volume itself.
	if r, ok := request.(*pb.OpenReport); ok && c.caller.Role == identity.Chunk && r.GetUser() != "" {
		e.Caller, e.From, e.Arguments = clean(r.GetUser()), clean(r.GetHost()), clean(e.Arguments+" reported_by="+e.Caller)
	}
	switch {
	case !l.logLocally(&e):
		return nil
	case tenant == "" && failure == nil:
		return l.enqueue(e, noticesOf(e, before, request)...)
	}
	return l.enqueue(e, noticesOfRefusal(ctx, e)...)
}

// newEntry describes a call. ring names the caller's ring in which the entry is stored if the call succeeded.
func (l *Log) newEntry(ctx context.Context, tenant, call, ring string, args *arguments, failure error) entry {
	id := identity.FromContext(ctx)
	if holder := claimantOf(ctx).Certificate; holder != "" {
		args.addText("certificate", holder)
	}
	now, scope := l.store.Runtime.Now(), cmp.Or(tenant, "_"+id.Role.String())
	e := entry{AtUnixMs: uint64(now.UnixMilli()), Caller: id.String(), Tenant: tenant, From: wire.CallerHost(ctx),
		Call: clean(call), Arguments: clean(args.String()), Result: errs.KindOf(failure), ring: scope + "/" + ring}
	if failure != nil {
		e.Error, e.ring = args.errorText(failure), scope+"/"+ringOfFailure(failure)
	}
	return e
}

// logLocally writes an entry to the server's own log. It reports false if the entry is throttled.
func (l *Log) logLocally(e *entry) bool {
	if e.Result != errs.OK && !l.allowFailure(e) {
		return false
	}
	l.store.Log.Info("audit", "caller", e.Caller, "tenant", e.Tenant, "peer", e.From, "call", e.Call, "arguments", e.Arguments, "result", e.Result.String())
	return true
}

// allowFailure applies the rate limit of an entry's ring, and sets e.Skipped.
func (l *Log) allowFailure(e *entry) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.store.Runtime.Now()
	t := l.failures[e.ring]
	if t == nil {
		t = &throttle{bucket: qos.TokenBucket{Tokens: failureBurst}, began: now}
		l.failures[e.ring] = t
	}
	t.bucket.Refill(now.Sub(t.began), failuresPerSecond, failureBurst)
	if t.bucket.Tokens < 1 {
		t.skipped++
		return false
	}
	t.bucket.Tokens--
	e.Skipped = t.skipped
	t.skipped = 0
	return true
}

// enqueue adds an entry and its notices to the open batch.
func (l *Log) enqueue(e entry, notices ...entry) *batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open == nil || len(l.open.entries) >= maxBatch {
		l.open = &batch{}
	}
	l.open.entries = append(append(l.open.entries, e), notices...)
	return l.open
}

// write commits a batch, unless another of its callers already has.
func (l *Log) write(ctx context.Context, b *batch) error {
	ctx, cancel := l.store.Runtime.WithTimeout(ctx, writeTimeout)
	defer cancel()
	if err := l.writing.Acquire(ctx); err != nil {
		return err
	}
	defer l.writing.Release()
	l.mu.Lock()
	if l.open == b {
		l.open = nil
	}
	l.mu.Unlock()
	if !b.written {
		b.written, b.err = true, l.store.Update(ctx, 0, b.put)
		if b.err != nil {
			l.store.Log.Warn("audit entries are only in this log", "entries", len(b.entries), "err", b.err)
		}
	}
	return b.err
}

func (b *batch) put(tx *consensus.Tx) error {
	written := map[string]uint64{}
	next := func(ring string) uint64 {
		if written[ring] == 0 {
			written[ring], _ = counts.Get(tx, ring)
		}
		written[ring]++
		counts.Put(tx, ring, written[ring])
		return written[ring]
	}
	for _, e := range b.entries {
		if e.notice {
			e.ID = written[""]
			notices.Put(tx, fmt.Sprintf("%s/%d", e.ring, next(e.ring)%tenantRing), e)
			continue
		}
		size := uint64(tenantRing)
		if e.Tenant == "" {
			size = roleRing
		}
		e.ID = next("")
		entries.Put(tx, fmt.Sprintf("%s/%d", e.ring, next(e.ring)%size), e)
	}
	return nil
}

// List returns a page of entries. If r.After is 0, it returns the newest entries. If r.After is the largest
// uint64 (-1 in two's complement), it returns the oldest. It omits entries recorded at or before since.
func (l *Log) List(ctx context.Context, r *pb.ListAuditRequest, since time.Time) (*pb.ListAuditReply, error) {
	view, err := l.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	prefix, most := "", int(min(cmp.Or(r.GetMost(), state.MaxPage), state.MaxPage))
	tables := []table.Table[entry]{entries}
	if r.GetTenant() != "" {
		prefix, tables = r.GetTenant()+"/", append(tables, notices)
	}
	filter := logfilter.Filter{Since: time.UnixMilli(r.GetSinceUnixMs()), User: r.GetUser(), Volume: r.GetVolume()}
	if r.GetUntilUnixMs() != 0 {
		filter.Until = time.UnixMilli(r.GetUntilUnixMs())
	}
	var list []*pb.AuditEntry
	for _, t := range tables {
		for _, e := range t.All(view, prefix) {
			if e.ID >= r.GetAfter()+1 && int64(e.AtUnixMs) > since.UnixMilli() && (e.Result != errs.OK || !r.GetFailed()) &&
				filter.MatchesEntry(time.UnixMilli(int64(e.AtUnixMs)), e.Caller, e.Arguments, e.Error) {
				list = append(list, &pb.AuditEntry{Id: e.ID, AtUnixMs: e.AtUnixMs, Caller: e.Caller, Tenant: e.Tenant, From: e.From,
					Call: e.Call, Arguments: e.Arguments, Result: e.Result.String(), Error: e.Error, Skipped: e.Skipped})
			}
		}
	}
	slices.SortFunc(list, func(a, b *pb.AuditEntry) int { return cmp.Compare(a.Id, b.Id) })
	if r.GetAfter() == 0 {
		list = list[max(0, len(list)-most):]
	}
	return &pb.ListAuditReply{Entries: list[:min(most, len(list))]}, nil
}
