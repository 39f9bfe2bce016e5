package scale

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/network"
	"strake/internal/vfs"
	"strake/meta/placement"
	"strake/meta/replica"
	"strake/meta/server"
	"strake/meta/state"
)

const (
	proposers = 64
	snapshots = 3 // the third is the first to remove an old one
	// beforeSnapshot is the number of commands after which Raft starts a snapshot, and
	// afterSnapshot the number for which its end and the log's compaction are watched.
	beforeSnapshot = 40_000
	afterSnapshot  = 20_000
)

// watched is the cell's machine behind a new Raft log. It notes how long commands are held up.
type watched struct {
	*server.Machine
	base     uint64 // the machine's index when the log began
	commands atomic.Int64
	started  atomic.Bool
	written  atomic.Int64 // snapshots
	ended    atomic.Int64 // commands when the last snapshot's last byte was written; 0: not yet

	// Raft's goroutine for the machine writes these. They are read after it has ended.
	last      time.Time
	gapBefore time.Duration // the longest time between two commands, before the snapshot
	gap       time.Duration // the same from its start on
	cpu       time.Duration // the most CPU time of the snapshot call, or of a command since
	first     time.Time
	firstCPU  time.Duration
}

func (m *watched) Apply(index uint64, at time.Time, command []byte) (result any, err error) {
	apply := func() {
		result, err = m.Machine.Apply(m.base+index, at, command)
		m.View() // as a leader's callers do, which makes the next command copy what it changes
	}
	now := time.Now()
	switch {
	case m.commands.Add(1) == 1:
		m.first, m.firstCPU = now, processCPU()
		apply()
	case m.started.Load():
		m.gap, m.cpu = max(m.gap, now.Sub(m.last)), max(m.cpu, threadCPU(apply))
	default:
		m.gapBefore = max(m.gapBefore, now.Sub(m.last))
		apply()
	}
	m.last = now
	return result, err
}

func (m *watched) Snapshot() (snapshot io.WriterTo, err error) {
	m.started.Store(true)
	m.cpu = max(m.cpu, threadCPU(func() { snapshot, err = m.Machine.Snapshot() }))
	return watchedSnapshot{snapshot, m}, err
}

type watchedSnapshot struct {
	io.WriterTo
	machine *watched
}

func (s watchedSnapshot) WriteTo(w io.Writer) (int64, error) {
	n, err := s.WriterTo.WriteTo(w)
	if s.machine.written.Add(1) == snapshots {
		s.machine.ended.Store(s.machine.commands.Load())
	}
	return n, err
}

// done reports whether the last snapshot has been watched to its end.
func (m *watched) done() bool {
	ended := m.ended.Load()
	return ended > 0 && m.commands.Load() > ended+afterSnapshot
}

// snapshotUnderLoad commits segment commands as fast as it can, in real time, through a Raft group
// of one member with its log on disk. After a while Raft takes snapshots.
func (c *cell) snapshotUnderLoad() {
	m := &watched{Machine: c.machine, base: c.machine.View().Applied()}
	placer := &sharedPlacer{placer: newPlacer(c.machine.View())}
	liveHeap()
	r := c.startRaft(m)
	var running sync.WaitGroup
	for first := range min(proposers, c.clients) {
		running.Go(func() {
			for i := first; !m.done(); i += proposers {
				if i >= c.clients {
					i = first
				}
				if err := c.writers[i].commitSegment(c.t.Context(), r, placer); err != nil {
					c.t.Error(err)
					return
				}
			}
		})
	}
	running.Wait()
	commands := float64(m.commands.Load())
	rate, perCore := commands/time.Since(m.first).Seconds(), commands/(processCPU()-m.firstCPU).Seconds()
	must(c.t, r.Close())
	c.report.check("segment commands through Raft, beside snapshots", "10,000 a second", rate >= 10_000, "%.0f a second", rate)
	c.report.note("the same by CPU time", "%.0f a second on one core", perCore)
	c.report.check("longest hold-up by a snapshot", "at most 50 ms", m.gap <= 50*time.Millisecond,
		"%.0f ms; without a snapshot %.0f ms", milliseconds(m.gap), milliseconds(m.gapBefore))
	c.report.note("the same by CPU time", "%.1f ms", milliseconds(m.cpu))
	c.report.progress("the Raft snapshots are written")
}

func (c *cell) startRaft(m replica.Machine) *replica.Replica {
	fs, err := vfs.NewOS(c.t.TempDir())
	must(c.t, err)
	listener, err := network.Policy{}.Listen(c.t.Context(), "127.0.0.1:0")
	must(c.t, err)
	c.t.Cleanup(func() { listener.Close() })
	leading := make(chan struct{})
	r, err := replica.Open(replica.Options{ID: listener.Addr().String(), FS: fs, Machine: m, Listener: listener, Dial: network.Policy{}.Dial,
		Lead:   func(ctx context.Context, _ uint64) { close(leading); <-ctx.Done() },
		Fatal:  func(err error) { c.t.Error(err) },
		Logger: slog.New(slog.DiscardHandler),
		Timing: replica.Timing{SnapshotInterval: 100 * time.Millisecond, SnapshotThreshold: beforeSnapshot, TrailingLogs: 1024, Watchdog: time.Minute}})
	must(c.t, err)
	must(c.t, r.Start([]string{listener.Addr().String()}))
	<-leading
	return r
}

type sharedPlacer struct {
	sync.Mutex
	placer *placement.Placer
}

// commitSegment takes one segment through its four commands.
func (w *writer) commitSegment(ctx context.Context, r *replica.Replica, p *sharedPlacer) error {
	p.Lock()
	allocate, err := w.allocation(p.placer, 1)
	p.Unlock()
	propose := func(cmd state.Command) (result state.Result) {
		if err != nil {
			return result
		}
		var answer any
		if answer, err = r.Propose(ctx, state.Encode(cmd)); err == nil {
			result = answer.(state.Result)
			err = result.Err
		}
		return result
	}
	ids := propose(allocate).Segments
	propose(state.OpenSegments{Segments: ids})
	propose(w.sealing(ids))
	propose(state.MarkFinalized{Segments: ids})
	return err
}
