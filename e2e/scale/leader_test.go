package scale

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/replica"
	"strake/meta/server"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	commitTime    = time.Millisecond // of one command
	callTime      = time.Millisecond // of one call to a chunk server
	cleanInterval = 5 * time.Second  // of a busy writer's garbage collector
	rebuildAfter  = 5 * time.Second  // instead of 10 minutes in which nothing happens
)

// leader is a term of the shipped server, on simulated time. It implements server.Replica with a
// log that commits in commitTime.
type leader struct {
	*cell
	server.Replica // members never change
	t              *testing.T
	server         *server.Server
	chunks         *fleet
	meter          meter

	stop  func()
	spawn func(func(context.Context))

	mu       sync.Mutex // orders commands
	index    uint64     // guarded by mu
	commands atomic.Int64
	replaced atomic.Int64 // shards
}

// lead starts the leader and the chunk servers.
func (c *cell) lead(t *testing.T) *leader {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	l := &leader{cell: c, t: t, meter: newMeter(), index: c.machine.View().Applied()}
	l.spawn = func(f func(context.Context)) { running.Go(func() { f(ctx) }) }
	l.stop = func() { cancel(); running.Wait(); c.events = nil }
	l.chunks = newFleet(c)
	l.server = server.New(server.Options{Replica: l, Machine: c.machine, Logger: slog.New(slog.DiscardHandler),
		Dial:   func(addr string) (grpc.ClientConnInterface, error) { return l.chunks.byAddress[addr], nil },
		Peek:   func(*pb.PeekRequest) *pb.PeekReply { return &pb.PeekReply{Cell: 1, Reads: state.Version} },
		Timing: server.Timing{RebuildAfter: rebuildAfter}})
	c.events = l.server.Happened
	l.spawn(func(ctx context.Context) { l.server.Lead(ctx, 1) })
	for _, s := range l.chunks.servers[:c.servers] {
		l.spawn(func(ctx context.Context) { l.failUnlessStopped(ctx, s.heartbeats(ctx, l.server)) })
	}
	return l
}

func (l *leader) failUnlessStopped(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil {
		l.t.Error(err)
	}
}

func (l *leader) Read(context.Context) error { return nil }
func (l *leader) Leading() error             { return nil }
func (l *leader) Members() []replica.Member  { return nil }

func (l *leader) Propose(_ context.Context, command []byte) (any, error) {
	time.Sleep(commitTime)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	result, err := l.machine.Apply(l.index, time.Now(), command)
	if r, _ := result.(state.Result); err == nil && r.Err == nil {
		switch state.Type(command[1]) {
		case state.TypeAllocateSegments, state.TypeOpenSegments, state.TypeSealSegments, state.TypeMarkFinalized:
			l.commands.Add(1)
		case state.TypeReplaceShard:
			l.replaced.Add(1)
		}
	}
	return result, err
}

// cores returns the CPU time that a period of simulated time takes, as a number of cores.
func (l *leader) cores(period time.Duration) float64 {
	return l.meter.measure(func() { time.Sleep(period) }).Seconds() / period.Seconds()
}

// idle measures a leader that gets no commands. The clients' sessions are renewed only after
// that, just before they would expire.
func (l *leader) idle() {
	l.report.note("first two seconds of a new leader", "%.2f cores", l.cores(2*time.Second))
	heartbeats := l.cores(3 * time.Second)
	if l.timed {
		l.report.check("heartbeats, QoS shares and the control loop", "under 0.2 cores", heartbeats < 0.2, "%.3f cores", heartbeats)
	}
	if shares, want := l.chunks.shares.Load(), int64(2*l.devices()); shares < want {
		l.t.Errorf("the servers were told %d shares, want at least %d", shares, want)
	}
	for i, w := range l.writers {
		l.spawn(func(ctx context.Context) {
			time.Sleep(500 * time.Millisecond * time.Duration(i) / time.Duration(l.clients))
			l.failUnlessStopped(ctx, l.keepSession(ctx, w.session))
		})
		l.spawn(func(ctx context.Context) {
			time.Sleep(cleanInterval * time.Duration(i) / time.Duration(l.clients))
			l.failUnlessStopped(ctx, l.checkGarbage(ctx, w.volume))
		})
	}
	time.Sleep(time.Second)
	l.report.note("the same with the clients' sessions and lookups", "%.3f cores", l.cores(6*time.Second))
	l.chunks.brief.Store(true)
	l.report.progress("the idle leader is measured")
}

// keepSession renews a session as a client does.
func (l *leader) keepSession(ctx context.Context, id layout.SessionID) error {
	for req := (&pb.KeepSessionRequest{Session: uint64(id), WaitMs: 2000}); ctx.Err() == nil; {
		reply, err := l.server.KeepSession(ctx, req)
		if err != nil {
			return err
		}
		for _, e := range reply.Events {
			req.SeenEvent = e.Id
		}
	}
	return nil
}

// checkGarbage looks up a volume as its writer's garbage collector does.
func (l *leader) checkGarbage(ctx context.Context, id layout.VolumeID) error {
	for {
		_, err := l.server.GetVolume(ctx, &pb.GetVolumeRequest{Id: uint64(id)})
		if err != nil || task.Real.Sleep(ctx, cleanInterval) != nil {
			return err
		}
	}
}

// write has each client allocate and seal one segment, at 12 commands a second for each server,
// and waits until the leader has finalized all.
func (l *leader) write() {
	const commandsPerSegment = 4
	period := time.Duration(l.clients) * time.Second * commandsPerSegment / time.Duration(12*l.servers)
	began, want := time.Now(), int64(commandsPerSegment*l.clients)
	cpu := l.meter.measure(func() {
		for i, w := range l.writers {
			l.spawn(func(ctx context.Context) {
				time.Sleep(period * time.Duration(i) / time.Duration(l.clients))
				l.failUnlessStopped(ctx, l.writeSegment(ctx, w))
			})
		}
		l.await("all segments are finalized", time.Minute, func() bool { return l.commands.Load() >= want })
	})
	rate, target := float64(want)/time.Since(began).Seconds(), 10*l.servers
	l.report.check("segment commands that the leader keeps up with", "10 a second for each server", rate >= float64(target), "%.0f a second", rate)
	l.report.note("the leader at that rate", "%.2f cores", cpu.Seconds()/time.Since(began).Seconds())
	l.report.progress("the clients have written")
}

func (l *leader) writeSegment(ctx context.Context, w *writer) error {
	reply, err := l.server.AllocateSegments(ctx, &pb.AllocateSegmentsRequest{Command: w.rnd.Uint64(),
		Session: uint64(w.session), Volume: uint64(w.volume), Epoch: uint64(w.epoch), Count: 1, ShardLength: shardLength})
	if err != nil {
		return err
	}
	seal := w.sealing([]layout.SegmentID{layout.SegmentID(reply.Segments[0].Id)}).Seals[0]
	out := &pb.Seal{Segment: uint64(seal.Segment), FirstSeq: uint64(seal.First), LastSeq: uint64(seal.Last), Count: seal.Count}
	for _, s := range seal.Shards {
		out.Shards = append(out.Shards, &pb.ShardSeal{Count: s.Count, Length: uint64(s.Length), Digest: s.Digest[:]})
	}
	_, err = l.server.SealSegments(ctx, &pb.SealSegmentsRequest{Volume: uint64(w.volume), Epoch: uint64(w.epoch), Seals: []*pb.Seal{out}})
	return err
}

// await waits for a condition, for at most so much simulated time.
func (l *leader) await(what string, within time.Duration, done func() bool) {
	for deadline := time.Now().Add(within); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) || l.t.Failed() {
			l.t.Fatalf("not within %v: %s", within, what)
		}
	}
}
