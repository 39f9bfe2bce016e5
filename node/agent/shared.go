package agent

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	"strake/internal/task"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
)

const (
	sharedConnections = 16
	sharedBufferSize  = 4 << 20
	// reconnectTimeout is how long a read waits for an agent that is restarting.
	reconnectTimeout  = time.Minute
	reconnectInterval = 100 * time.Millisecond
)

// Shared reads a dataset through an agent, and so through the node cache. It is a
// dataset.Source, is safe for concurrent use, and reconnects if the agent restarts.
type Shared struct {
	options agentclient.Options
	open    wire.Open
	size    int64
	agent   wire.Welcome
	reads   chan struct{} // one element for each read in progress
	idle    chan *lane
	lanes   atomic.Int32 // idle or in use
	stalled atomic.Int64 // nanoseconds not yet reported to the agent
	// timedOut is set if the last read timed out. The reads queued behind it were then not waiting for a
	// rate limit, so their wait counts towards their timeouts.
	timedOut atomic.Bool
	// reporter holds the connection for stall reports, which may be nil. It is empty while a report is in
	// progress. Close closes it.
	reporter chan *agentclient.Conn
}

// lane is a connection with the dataset open and a buffer registered.
type lane struct {
	conn   *agentclient.Conn
	handle wire.Handle
	buffer *agentclient.Buffer
	count  *atomic.Int32 // Shared.lanes
}

// OpenShared opens a dataset through a running agent. Errors: those of agentclient.Dial and of the open method.
func OpenShared(ctx context.Context, name string, o agentclient.Options) (*Shared, error) {
	s := &Shared{options: o, open: wire.Open{Name: name, Dataset: true},
		reads: make(chan struct{}, sharedConnections), idle: make(chan *lane, sharedConnections), reporter: make(chan *agentclient.Conn, 1)}
	s.reporter <- nil
	defer agentclient.LogWhileWaiting(ctx, o, name)()
	l, err := s.connect(ctx)
	if err != nil {
		return nil, err
	}
	s.size, s.open.ExpectID = l.handle.Size, l.handle.ID
	s.agent = l.conn.Agent
	s.idle <- l
	return s, nil
}

// ContentID identifies the dataset's content. With it, a mount checks that its next process reads the same content.
func (s *Shared) ContentID() string { return s.open.ExpectID }

func (s *Shared) connect(ctx context.Context) (l *lane, err error) {
	l = &lane{count: &s.lanes}
	if l.conn, err = s.dial(ctx); err != nil {
		return nil, err
	}
	if err = l.conn.Call(ctx, "open", s.open, &l.handle); err == nil {
		l.buffer, err = l.conn.NewBuffer(ctx, sharedBufferSize)
	}
	if err != nil {
		_ = l.conn.Close()
		return nil, err
	}
	s.lanes.Add(1)
	return l, nil
}

func (s *Shared) dial(ctx context.Context) (*agentclient.Conn, error) {
	quiet := s.options
	quiet.Logger = nil // the callers log the wait themselves, because it may span several requests
	return agentclient.Dial(ctx, quiet)
}

// Size returns the snapshot's size in bytes.
func (s *Shared) Size() int64 { return s.size }

// Cached reports whether the agent has a node cache. Without one, reading directly is faster.
func (s *Shared) Cached() bool { return s.agent.Cache }

// ReadBatch is like client.Volume.ReadBatch.
func (s *Shared) ReadBatch(ctx context.Context, ranges []client.Range) (err error) {
	resume := iotimeout.Pause(ctx) // the reads ahead of this one may be waiting for the volume's limit
	select {
	case s.reads <- struct{}{}:
		resume(s.timedOut.Load())
	case <-ctx.Done():
		resume(true)
		return ctx.Err()
	}
	defer func() {
		s.timedOut.Store(errors.Is(err, errs.Deadline) || err != nil && task.Expired(ctx, task.Real))
		<-s.reads
	}()
	defer agentclient.LogWhileWaiting(ctx, s.options, s.open.Name)()
	for began := time.Now(); ; {
		l, err := s.take(ctx)
		if err == nil {
			if err = s.read(ctx, l, ranges); !errors.Is(err, agentclient.ErrDisconnected) {
				s.idle <- l
				return err
			}
			l.close()
		}
		unresponsive := errors.Is(err, agentclient.ErrDisconnected) && errors.Is(err, errs.Deadline) // it did not answer hello
		pastTimeout := !s.options.WaitForAgent && time.Since(began) > reconnectTimeout
		if !unresponsive && !errors.Is(err, errs.Unavailable) || pastTimeout || task.Real.Sleep(ctx, reconnectInterval) != nil {
			return err
		}
	}
}

// ReportStall adds to the job's stall time. It blocks for at most a second. Stall time that the agent has
// not accepted by then is added to the next report.
func (s *Shared) ReportStall(d time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	d = min(d+time.Duration(s.stalled.Swap(0)), maxStallReport)
	if s.sendStall(ctx, d) != nil {
		s.stalled.Add(int64(d))
	}
}

// sendStall uses a connection of its own, because all lanes are likely to be busy when reads stall.
func (s *Shared) sendStall(ctx context.Context, d time.Duration) (err error) {
	var conn *agentclient.Conn
	var open bool
	select {
	case conn, open = <-s.reporter:
	case <-ctx.Done():
		return ctx.Err()
	}
	if !open {
		return errs.Closed
	}
	defer func() { s.reporter <- conn }()
	report := map[string]float64{"seconds": d.Seconds()}
	if conn != nil {
		if err = conn.Call(ctx, "stall", report, nil); !errors.Is(err, agentclient.ErrDisconnected) {
			return err
		}
	}
	if conn, err = s.dial(ctx); err != nil { // the first report, or the agent has restarted
		return err
	}
	return conn.Call(ctx, "stall", report, nil)
}

// take returns an idle lane or a new one. If the snapshot has been removed, it stays
// readable only through the lanes that have it open, so take waits for one of them.
func (s *Shared) take(ctx context.Context) (*lane, error) {
	select {
	case l := <-s.idle:
		return l, nil
	default:
	}
	l, err := s.connect(ctx)
	if err == nil || errors.Is(err, errs.Unavailable) {
		return l, err
	}
	for s.lanes.Load() > 0 && ctx.Err() == nil {
		select {
		case l := <-s.idle:
			return l, nil
		case <-time.After(reconnectInterval):
		}
	}
	return nil, err
}

// Close closes the connections. No read may be in progress or follow.
func (s *Shared) Close() error {
	for len(s.idle) > 0 {
		(<-s.idle).close()
	}
	if conn, open := <-s.reporter; open {
		close(s.reporter)
		if conn != nil {
			_ = conn.Close()
		}
	}
	return nil
}

func (l *lane) close() {
	_ = l.conn.Close()
	l.buffer.Free()
	l.count.Add(-1)
}

// read copies ranges out of the shared buffer, in as many requests as its size requires.
func (s *Shared) read(ctx context.Context, l *lane, ranges []client.Range) error {
	var body []byte
	var targets [][]byte
	used := 0
	request := wire.Request{Op: wire.OpRead, Handle: l.handle.Handle, Buffer: l.buffer.Number, Flags: wire.ReportPressure}
	send := func() (err error) {
		var pressure []byte
		if iotimeout.Has(ctx) {
			pressure, err = s.doExcludingLimit(ctx, l.conn, request, body)
		} else {
			_, pressure, err = l.conn.Do(ctx, request, body)
		}
		notePressure(ctx, pressure)
		for i, from := 0, l.buffer.Bytes; err == nil && i < len(targets); i++ {
			from = from[copy(targets[i], from):]
		}
		body, targets, used = body[:0], targets[:0], 0
		return err
	}
	for _, r := range ranges {
		for len(r.Buf) > 0 {
			if used == sharedBufferSize || len(targets) == wire.MaxBatch {
				if err := send(); err != nil {
					return err
				}
			}
			n := min(len(r.Buf), sharedBufferSize-used)
			body = wire.Range{Offset: uint64(r.Offset), Length: uint64(n), At: uint64(used)}.Append(body)
			targets, used = append(targets, r.Buf[:n]), used+n
			r.Offset, r.Buf = r.Offset+int64(n), r.Buf[n:]
		}
	}
	return send()
}
