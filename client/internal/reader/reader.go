package reader

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"strake/client/internal/buffer"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/throttle"
	"strake/client/stats"
	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
)

// Shared is the state that all readers of one cell share.
type Shared struct {
	// SharedBuffers says that other processes can change the buffers of reads; see classifySuspects.
	SharedBuffers bool

	rt       task.Runtime
	session  *session.Session
	peers    *peers.Peers
	buffers  *buffer.Pool
	cores    int // the CPU cores that the process may use
	watchdog watchdog
	fetchers sync.Pool
	calls    sync.Pool
}

// NewShared starts the task that watches for late requests. Call Close when done.
func NewShared(p *peers.Peers, buffers *buffer.Pool, cores int) *Shared {
	s := &Shared{rt: p.Session.RT, session: p.Session, peers: p, buffers: buffers, cores: cores}
	s.fetchers.New = func() any { return &fetcher{Shared: s, wake: make(chan struct{}, 1)} }
	s.calls.New = func() any { return newShardCall() }
	s.watchdog.start(s.rt)
	return s
}

// uptime is the monotonic clock of read-ahead.
func (s *Shared) uptime() time.Duration { return s.rt.Now().Sub(s.watchdog.began) }

// Close stops the task.
func (s *Shared) Close() { s.watchdog.stop() }

// Reader reads one open volume. Set the fields before the reads that depend on them, and do
// not copy the Reader. It is then safe for concurrent use.
type Reader struct {
	Shared *Shared
	Stats  *stats.Recorder
	Map    Map
	ID     layout.VolumeID
	Name   string
	Class  func() layout.Class // returns the class of read-ahead and ReadBlocks
	Limit  *throttle.Volume    // the rate limit of Read and ReadBatch; may be nil
	Tenant layout.TenantID
	Job    qos.JobID
	K      uint8 // the volume's data shards

	Immutable bool // the handle reads a snapshot
	Salvage   bool // skip the servers that are down instead of waiting for them
	Dense     bool // for a data volume of a file system: see files.OpenOptions.Data
	Files     bool // for any volume of a file system: a segment missing from its servers is Corrupt, not an outage

	// A handle that is open for writing sends its Epoch with each request, and calls Fenced
	// when a server knows a newer one. Other handles leave both zero.
	Epoch  layout.Epoch
	Fenced func(error)
	// Reorderer is set only for a handle that is open for writing, and may be nil even then.
	Reorderer Reorderer

	closed atomic.Bool
	ahead  readAhead
}

// Close drops prefetched data. Later calls of Read and ReadBatch fail.
func (rd *Reader) Close() {
	rd.closed.Store(true)
	rd.ahead.close()
}

func (rd *Reader) errClosed() error {
	return errs.New(errs.Closed, "read "+rd.Name, "the volume is closed")
}

// Read reads into consecutive buffers from off, with any alignment. A read past the end is
// short and returns io.EOF.
func (rd *Reader) Read(ctx context.Context, class layout.Class, off int64, bufs ...[]byte) (int, error) {
	began := rd.Stats.Begin()
	n, err := rd.read(ctx, class, off, bufs)
	rd.Stats.End(class, stats.Read, off, n, began, err)
	return n, err
}

func (rd *Reader) read(ctx context.Context, class layout.Class, off int64, bufs buffer.Vec) (n int, eof error) {
	size := rd.Map.Size()
	switch {
	case off < 0:
		return 0, errs.New(errs.OutOfRange, "read "+rd.Name, "offset %d is negative", off)
	case rd.closed.Load():
		return 0, rd.errClosed()
	case off >= size:
		return 0, io.EOF
	}
	n = bufs.Size()
	if int64(n) > size-off {
		n, eof = int(size-off), io.EOF
	}
	if n == 0 {
		return 0, nil
	}
	if err := rd.waitForLimit(ctx, n, 1); err != nil {
		return 0, errs.Wrap(err, "read %s", rd.Name)
	}
	r := newRequest(class)
	defer r.free()
	for left := n; left > 0; bufs = bufs[1:] {
		p := bufs[0][:min(left, len(bufs[0]))]
		r.add(off+int64(n-left), p)
		left -= len(p)
	}
	if !rd.Dense {
		rd.ahead.begin(rd, off, n)
		defer rd.ahead.end(n)
	}
	err := rd.fill(ctx, r)
	if err != nil {
		return 0, errs.Wrap(err, "read %s: %d bytes at %d", rd.Name, n, off)
	}
	rd.Stats.Reads.Add(1)
	rd.Stats.ReadBytes.Add(uint64(n))
	return n, eof
}

func (rd *Reader) waitForLimit(ctx context.Context, bytes, ops int) error {
	if !rd.Limit.Limited() {
		return nil
	}
	err := rd.Limit.Wait(ctx, qos.Rate{Bytes: int64(bytes), Ops: int64(ops)})
	if rd.closed.Load() {
		return rd.errClosed()
	}
	return err
}

// ReadBlocks reads whole blocks for the library's own use. It neither counts as a read nor
// triggers read-ahead, and it works after Close.
func (rd *Reader) ReadBlocks(ctx context.Context, buf []byte, first layout.BlockNumber) error {
	r := newRequest(rd.Class())
	defer r.free()
	r.add(layout.BlockCount(first).Bytes(), buf)
	return rd.fill(ctx, r)
}

// mapRefreshes limits how often one read refreshes the map because a segment is gone.
const mapRefreshes = 3

// fill fills a request's buffers.
func (rd *Reader) fill(ctx context.Context, r *request) error {
	r.endRun()
	closed := rd.closed.Load() // ReadBlocks works after Close
	return rd.Shared.session.RideOut(ctx, "read", rd.Name, func() error {
		if !closed && rd.closed.Load() {
			return rd.errClosed()
		}
		return rd.fillCurrent(ctx, r)
	})
}

// fillCurrent makes one attempt. The current map never refers to a segment that has been freed, so a read
// that finds a segment gone refreshes the map and starts over.
func (rd *Reader) fillCurrent(ctx context.Context, r *request) error {
	for try := 0; ; try++ {
		err := rd.fillOnce(ctx, r, try == 0)
		if !Freed(err) || try == mapRefreshes {
			return err
		}
		if err := rd.Map.Reload(ctx, err); err != nil {
			return err
		}
	}
}

func (rd *Reader) fillOnce(ctx context.Context, r *request, firstTry bool) error {
	if len(r.runs) > 1 {
		rd.Map.Preload(ctx, r.runs)
	}
	r.pieces = r.pieces[:0]
	at := 0
	for _, run := range r.runs {
		if err := rd.Map.Resolve(ctx, &r.plan, run); err != nil {
			return err
		}
		for _, z := range r.plan.Zeros {
			r.dest.zero(at+int(layout.BlockCount(z.Start-run.Start).Bytes()), int(z.Count.Bytes()))
		}
		for _, c := range r.plan.Copies {
			r.dest.copyAt(c.Data, at+c.At)
			rd.Stats.CopiedBytes.Add(uint64(len(c.Data)))
			c.Buf.Release()
		}
		if rd.Dense && len(r.plan.Zeros) > 0 {
			return errs.As(files.ErrHole, errs.OutOfRange, "")
		}
		for _, p := range r.plan.Pieces {
			// The expected block number comes from the caller's offset, not from the map.
			p.Start = run.Start + layout.BlockNumber(p.At/layout.BlockSize)
			p.At += at
			r.pieces = append(r.pieces, p)
		}
		at += int(run.Count.Bytes())
	}
	rd.ahead.resolved(r.pieces)
	pieces, err := rd.serveAhead(ctx, r)
	if err != nil {
		return err
	}
	if len(r.runs) == 1 && len(pieces) == len(r.pieces) && rd.reportScattered(ctx, r, r.runs[0], pieces) {
		return rd.fetchAndKeep(ctx, r, pieces)
	}
	return rd.fetch(ctx, r, pieces, firstTry)
}
