package worker

import (
	"context"
	"encoding/json"
	"math/rand/v2"
	"os"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/cases"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

const (
	// warmUp is the maximum duration of the unmeasured run that precedes a measurement.
	warmUp = 300 * time.Millisecond
	// compareEvery is the interval, in reads, at which one whole block is verified.
	compareEvery = 16
	// maxSample is the maximum number of written offsets that a worker reads back.
	maxSample = 256
)

// Job describes a load on a volume. It is sent to the workers.
type Job struct {
	Cell     string
	Volume   string
	Name     string // the reservation that the job's I/O counts against; may be empty
	Case     cases.Case
	Size     int64 // bytes of the working set, which starts at offset 0
	Seed     uint64
	Client   int // this worker's number
	Clients  int
	Seconds  float64
	Least    int    // minimum number of operations in a run, however long they take; 0 means 1
	Gen      uint64 // generation of the blocks that are read or written
	Uncached bool   // reads visit every block before they repeat one, and a fill does not warm the caches
	Profile  string // path of a CPU profile of the run; empty means none

	// LoadConfig makes the worker connect with the result of client.LoadConfig, and ignore Cell and Name.
	LoadConfig bool
}

// config returns the client configuration of the job's worker.
func (j Job) config(ctx context.Context) (client.Config, error) {
	if j.LoadConfig {
		return client.LoadConfig(ctx)
	}
	return client.Config{Addresses: j.Cell, Job: j.Name, TrustedFabric: os.Getenv("STRAKE_TRUSTED_FABRIC") == "true"}, nil
}

// load generates the I/O of a job. It supports one run at a time.
type load struct {
	job      Job
	content  *content
	cell     *client.Cell
	borrowed bool // another load owns the cell
	volume   *client.Volume
	buffers  [][]byte     // by slot
	randoms  []*rand.Rand // by slot; kept across runs, or a run would find the previous run's blocks cached
	next     atomic.Int64 // number of the next operation, where the order is fixed
	written  []int64      // a sample of the offsets that the last run wrote
}

// newLoad connects to the cell. It also opens the volume, unless the case measures the open.
func newLoad(ctx context.Context, j Job) (*load, error) {
	cfg, err := j.config(ctx)
	if err != nil {
		return nil, err
	}
	cell, err := client.Dial(ctx, cfg)
	if err != nil {
		return nil, err
	}
	return newLoadIn(ctx, j, cell)
}

// newLoadIn is like newLoad but uses an existing connection.
func newLoadIn(ctx context.Context, j Job, cell *client.Cell) (l *load, err error) {
	l = &load{job: j, content: newContent(), cell: cell}
	l.allocate()
	if !j.Case.Cold {
		err = l.open(ctx)
	}
	return l, err
}

// allocate gives each slot its buffer and its random source.
func (l *load) allocate() {
	j := l.job
	l.next.Store(l.firstOperation())
	for slot := range j.Case.Depth {
		buf := vfs.AlignedBytes(int(j.Case.Block))
		l.content.fill(buf, 0, 0) // fault in the pages before the measurement starts
		l.buffers = append(l.buffers, buf)
		l.randoms = append(l.randoms, rand.New(rand.NewPCG(j.Seed, uint64(j.Client)<<16|uint64(slot))))
	}
}

// newSharedLoad returns another load that uses the connections of l.
func (l *load) newSharedLoad(ctx context.Context, j Job) (*load, error) {
	other, err := newLoadIn(ctx, j, l.cell)
	other.borrowed = true
	return other, err
}

func (l *load) open(ctx context.Context) (err error) {
	l.volume, err = l.cell.Open(ctx, l.job.Volume, client.OpenOptions{Write: l.job.Case.Write, Class: l.job.Case.Class})
	return err
}

func (l *load) close(ctx context.Context) error {
	var err error
	if l.volume != nil {
		err = l.volume.CloseContext(ctx)
	}
	if l.borrowed {
		return err
	}
	if closeErr := l.cell.Close(); err == nil {
		err = closeErr
	}
	return err
}

// warm runs the load briefly without measuring it.
func (l *load) warm(ctx context.Context) error {
	if l.volume == nil {
		return nil
	}
	seconds := min(l.job.Seconds/4, warmUp.Seconds())
	r := NewRecorder(seconds)
	r.Start()
	return l.slots(ctx, r, seconds, 0)
}

// run runs the load and returns its measurement.
func (l *load) run(ctx context.Context) (Measurement, error) {
	r := NewRecorder(l.job.Seconds)
	l.written = l.written[:0]
	before := l.count()
	r.Start()
	if l.volume == nil {
		if err := l.open(ctx); err != nil {
			return Measurement{}, err
		}
	}
	if err := l.slots(ctx, r, l.job.Seconds, l.job.Least); err != nil {
		return Measurement{}, err
	}
	if l.job.Case.Settle {
		if err := l.volume.Flush(ctx); err != nil {
			return Measurement{}, err
		}
		r.last = time.Now()
	}
	after := l.count()
	t, err := r.Measurement()
	t.Copied, t.SystemCalls = after.copied-before.copied, after.calls-before.calls
	t.Allocations = after.allocations - before.allocations
	t.DegradedReads, t.HedgedReads = after.degraded-before.degraded, after.hedged-before.hedged
	t.Requests, t.ExtraRequests, t.ExtraBytes = after.requests-before.requests, after.extra-before.extra, after.extraBytes-before.extraBytes
	return t, err
}

// counts are the client counters from which a run's metrics are computed.
type counts struct {
	copied, calls, allocations, degraded, hedged uint64
	requests, extra, extraBytes                  uint64
}

func (l *load) count() counts {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	t := l.cell.Internal().Traffic()
	n := counts{copied: t.BytesCopied, calls: t.Reads + t.Writes, allocations: m.Mallocs}
	if l.volume != nil {
		stats := statsByName(l.volume.Stats())
		n.degraded, n.hedged = stats["degraded_reads"], stats["hedged_reads"]
		n.requests, n.extra, n.extraBytes = stats["shard_requests"], stats["extra_requests"], stats["extra_bytes"]
		n.copied += stats["copied_bytes"]
	}
	return n
}

// statsByName returns a handle's counters by their JSON names, so a counter that the client does not have yet
// reads as 0.
func statsByName(stats client.VolumeStats) map[string]uint64 {
	b, err := json.Marshal(stats)
	out := map[string]uint64{}
	if err == nil {
		_ = json.Unmarshal(b, &out)
	}
	return out
}

// slots runs one goroutine per queue slot until the time is up and at least minOps operations are done.
func (l *load) slots(ctx context.Context, r *recorder, seconds float64, minOps int) error {
	if l.job.Case.Clean {
		return l.clean(ctx, r, seconds)
	}
	group, ctx := errgroup.WithContext(ctx)
	sched := newSchedule(r.begin, seconds, l.job.Case.Rate, minOps)
	if !l.job.Uncached {
		l.next.Store(l.firstOperation())
	}
	for slot := range l.job.Case.Depth {
		s := l.slot(r, slot)
		group.Go(func() error { return sched.each(ctx, r, s.operate) })
	}
	return group.Wait()
}

// slot returns queue slot n, which has its own buffer and random source.
func (l *load) slot(r *recorder, n int) *slotLoad {
	return &slotLoad{load: l, buf: l.buffers[n], recorder: r, random: l.randoms[n]}
}

// firstOperation returns the number of this client's first operation. It spreads the clients of a sequential
// read over the working set. In a hot start, every client starts at offset 0.
func (l *load) firstOperation() int64 {
	if l.job.Case.Cold || l.job.Case.Write {
		return 0
	}
	return l.job.Size / l.job.Case.Block * int64(l.job.Client) / int64(max(1, l.job.Clients))
}

// slotLoad is one queue slot. It issues operations one at a time.
type slotLoad struct {
	*load
	buf      []byte
	recorder *recorder
	random   *rand.Rand
	ops      int
}

// nextRange returns the offset and the buffer of the next operation.
func (s *slotLoad) nextRange() (off int64, p []byte) {
	c, n := s.job.Case, s.job.Case.Block
	if c.Smallest > 0 {
		n = c.Smallest + s.random.Int64N((c.Block-c.Smallest)/layout.BlockSize+1)*layout.BlockSize
	}
	if c.Random && s.job.Uncached {
		return shuffled(s.next.Add(1)-1, s.job.Size/c.Block, s.job.Seed) * c.Block, s.buf[:n]
	}
	if c.Random {
		step := min(c.Block, layout.BlockSize)
		if c.Smallest == 0 {
			step = c.Block
		}
		return s.random.Int64N((s.job.Size-n)/step+1) * step, s.buf[:n]
	}
	return (s.next.Add(1) - 1) % (s.job.Size / n) * n, s.buf[:n]
}

// operate performs one operation. Its latency is measured from due, or from now if due is zero.
func (s *slotLoad) operate(ctx context.Context, due time.Time) error {
	off, p := s.nextRange()
	s.ops++
	if s.job.Case.Write {
		return s.write(ctx, due, off, p)
	}
	began := orNow(due)
	if _, err := s.volume.ReadAtContext(ctx, p, off); err != nil {
		return err
	}
	s.recorder.Add(began, len(p))
	if err := s.content.checkEnds(p, off, s.job.Gen); err != nil || s.ops%compareEvery != 0 {
		return err
	}
	at := s.ops / compareEvery * layout.BlockSize % len(p)
	s.recorder.addVerified()
	return s.content.compare(p[at:], (off+int64(at))/layout.BlockSize, s.job.Gen)
}

func (s *slotLoad) write(ctx context.Context, due time.Time, off int64, p []byte) error {
	if len(p) == BodyBytes {
		s.fillFullBuffer(p, off)
	} else {
		s.content.fill(p, off, s.job.Gen)
	}
	began := orNow(due)
	if _, err := s.volume.WriteAtContext(ctx, p, off); err != nil {
		return err
	}
	if s.job.Case.Flush {
		if err := s.volume.Flush(ctx); err != nil {
			return err
		}
	}
	s.recorder.Add(began, len(p))
	s.sample(off)
	return nil
}

// fillFullBuffer fills a buffer of BodyBytes. At aligned offsets the bodies do not change, so after the first
// operation it updates only the stamps.
func (s *slotLoad) fillFullBuffer(p []byte, off int64) {
	if s.ops == 1 || off%BodyBytes != 0 {
		s.content.fill(p, off, s.job.Gen)
		return
	}
	s.content.stamp(p, off, s.job.Gen)
}

// sample adds off to the reservoir sample of written offsets that check reads back.
func (s *slotLoad) sample(off int64) {
	s.recorder.mu.Lock()
	defer s.recorder.mu.Unlock()
	if len(s.load.written) < maxSample {
		s.load.written = append(s.load.written, off)
	} else if n := s.random.Int64N(s.recorder.ops); n < maxSample {
		s.load.written[n] = off
	}
}

// flushWrites makes the load's writes durable.
func (l *load) flushWrites(ctx context.Context) error {
	if !l.job.Case.Write {
		return nil
	}
	return l.volume.Flush(ctx)
}

// check makes the last run's writes durable and reads a sample of them back. It returns the number of blocks compared.
func (l *load) check(ctx context.Context) (blocks int64, err error) {
	if !l.job.Case.Write {
		return 0, nil
	}
	if err := l.flushWrites(ctx); err != nil {
		return 0, err
	}
	p := make([]byte, l.job.Case.Block)
	for _, off := range l.written[:min(len(l.written), int(maxSample*16*cases.KiB/l.job.Case.Block)+8)] {
		if _, err := l.volume.ReadAtContext(ctx, p, off); err != nil {
			return blocks, errs.Wrap(err, "read back what was written")
		}
		for at := 0; at < len(p); at += layout.BlockSize {
			if err := l.content.compare(p[at:], (off+int64(at))/layout.BlockSize, l.job.Gen); err != nil {
				return blocks, err
			}
			blocks++
		}
	}
	return blocks, nil
}

// fill writes the whole working set once and makes it durable. Unless the job is uncached it
// then reads it back twice: large writes bypass the caches, which keep a block on its second read.
func fill(ctx context.Context, j Job) (err error) {
	j.Case = cases.Case{Block: BodyBytes, Depth: 4, Write: true}
	l, err := newLoad(ctx, j)
	if err != nil {
		return err
	}
	defer func() {
		if closeErr := l.close(ctx); err == nil {
			err = closeErr
		}
	}()
	inFlight := make([]*client.Completion, 0, j.Case.Depth)
	for off := int64(0); off < j.Size; off += BodyBytes {
		p := l.buffers[0][:min(BodyBytes, j.Size-off)]
		l.content.fill(p, off, j.Gen)
		if len(inFlight) == cap(inFlight) {
			if err := inFlight[0].Wait(ctx); err != nil {
				return err
			}
			inFlight = append(inFlight[:0], inFlight[1:]...)
		}
		inFlight = append(inFlight, l.volume.WriteAsync(p, off))
	}
	for _, c := range inFlight {
		if err := c.Wait(ctx); err != nil {
			return err
		}
	}
	if err := l.volume.Flush(ctx); err != nil || j.Uncached {
		return err
	}
	if err := l.readBack(ctx); err != nil {
		return err
	}
	return l.readBack(ctx)
}

// readBack reads the working set once and compares a block of each piece.
func (l *load) readBack(ctx context.Context) error {
	for off := int64(0); off < l.job.Size; off += BodyBytes {
		p := l.buffers[0][:min(BodyBytes, l.job.Size-off)]
		if _, err := l.volume.ReadAtContext(ctx, p, off); err != nil {
			return errs.Wrap(err, "read back what was written")
		}
		if err := l.content.compare(p, off/layout.BlockSize, l.job.Gen); err != nil {
			return err
		}
	}
	return nil
}
