package session

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	// barrierTimeout limits the wait for writers. After it the snapshot is refused.
	barrierTimeout = 5 * time.Second
	// barrierRetry is the delay before a writer is asked again, because it may still have been opening the
	// volume.
	barrierRetry = 500 * time.Millisecond
	// readerTimeout limits a reader's wait for a writer. It is short, because the writer may be dead, and the
	// reader then learns more from the volume's recovery.
	readerTimeout = 500 * time.Millisecond
)

// Barriers creates snapshots of volumes that are being written. A barrier asks a writer to
// flush and to answer with the seq that is durable. After a change of leader the caller
// starts again.
type Barriers struct {
	store    *consensus.Store
	sessions *Table
	rt       task.Runtime

	mu   sync.Mutex
	open map[uint64]*barrier // guarded by mu: the unanswered barriers
}

// barrier is one request to one volume's writer.
type barrier struct {
	id       uint64
	volume   state.Volume
	root     bool          // the writer should record a map root first, if it can do so soon
	answered chan struct{} // closed once epoch and seq are set
	epoch    layout.Epoch
	seq      layout.Seq
}

// NewBarriers returns a Barriers that reaches writers through sessions.
func NewBarriers(store *consensus.Store, sessions *Table) *Barriers {
	return &Barriers{store: store, sessions: sessions, rt: sessions.rt, open: map[uint64]*barrier{}}
}

// CreateSnapshots has the writers of the command's volumes flush, and commits it with their
// answers. It starts again if a map root or a new writer came between the two steps.
func (b *Barriers) CreateSnapshots(ctx context.Context, cmd state.CreateSnapshots) error {
	ctx, cancel := b.rt.WithTimeout(ctx, barrierTimeout)
	defer cancel()
	for {
		cmd.Items = slices.Clone(cmd.Items)
		if err := b.flush(ctx, cmd.Items, cmd.Tag); err != nil {
			return err
		}
		if err := b.store.Do(ctx, cmd); errs.KindOf(err) != errs.StaleEpoch || ctx.Err() != nil {
			return err
		}
	}
}

// Flushed has a volume's writer flush, and returns a seq up to which the log is durable.
func (b *Barriers) Flushed(ctx context.Context, v state.Volume) (layout.Seq, error) {
	one := b.begin(v, false)
	defer b.end(one)
	if err := b.wait(ctx, b.store.View(), one); err != nil {
		return 0, err
	}
	return one.seq, nil
}

// FlushedForReader is Flushed for a reader that cannot tell from the shards where the log ends. It returns 0 if the
// writer does not answer soon. The writer flushes anyway, so it can answer the next call.
func (b *Barriers) FlushedForReader(ctx context.Context, v state.Volume) layout.Seq {
	ctx, cancel := b.rt.WithTimeout(ctx, readerTimeout)
	defer cancel()
	seq, _ := b.Flushed(ctx, v)
	return seq
}

// flush sends a barrier to each writer of the items' volumes, and fills in the answers.
func (b *Barriers) flush(ctx context.Context, items []state.SnapshotItem, root bool) error {
	view := b.store.View()
	byVolume, byItem := map[layout.VolumeID]*barrier{}, make([]*barrier, len(items))
	for i, item := range items {
		v, err := view.Resolve(item.Volume)
		if err != nil {
			return err
		}
		if v.Holder != 0 && byVolume[v.ID] == nil {
			byVolume[v.ID] = b.begin(v, root)
			defer b.end(byVolume[v.ID])
		}
		byItem[i] = byVolume[v.ID]
	}
	for i, one := range byItem {
		if one == nil {
			continue
		}
		if err := b.wait(ctx, view, one); err != nil {
			return err
		}
		items[i].Epoch, items[i].Seq = one.epoch, one.seq
	}
	return nil
}

// begin sends a new barrier. Its id is random, so that an answer to another leader's
// barrier cannot match it.
func (b *Barriers) begin(v state.Volume, root bool) *barrier {
	one := &barrier{id: b.rt.Uint64() | 1, volume: v, root: root, answered: make(chan struct{})}
	b.mu.Lock()
	b.open[one.id] = one
	b.mu.Unlock()
	b.send(one)
	return one
}

func (b *Barriers) end(one *barrier) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.open, one.id)
}

func (b *Barriers) send(one *barrier) {
	b.sessions.Notify(one.volume.Holder, &pb.SessionEvent{Kind: pb.SessionEvent_BARRIER, Volume: uint64(one.volume.ID), Barrier: one.id, Root: one.root})
}

// wait waits for the answer. Its error is LeaseHeld, because clients would retry Deadline
// and hide the cause.
func (b *Barriers) wait(ctx context.Context, view *state.View, one *barrier) error {
	began := b.rt.Now()
	for !task.WaitFor(ctx, b.rt, one.answered, barrierRetry) {
		if ctx.Err() != nil {
			holder, _ := view.Session(one.volume.Holder)
			return errs.New(errs.LeaseHeld, "create snapshot", "%s (session %d) writes volume %s and did not flush within %v",
				holder.Owner, one.volume.Holder, one.volume.FullName(), b.rt.Now().Sub(began).Round(100*time.Millisecond)).
				WithHint("check that client, and retry once it responds or has been stopped")
		}
		b.send(one)
	}
	return nil
}

// Answer takes a writer's answer that everything up to seq is flushed, and drops it if no
// caller waits for it. The state machine checks the epoch when it creates the snapshot.
func (b *Barriers) Answer(id uint64, volume layout.VolumeID, epoch layout.Epoch, seq layout.Seq) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if one := b.open[id]; one != nil && one.volume.ID == volume {
		one.epoch, one.seq = epoch, seq
		close(one.answered)
		delete(b.open, id)
	}
}
