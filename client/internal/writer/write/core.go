package write

import (
	"time"

	"strake/client/internal/fifo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Core is the writer of one volume. Not safe for concurrent use: the shell
// holds a mutex around each call and the Take that follows it.
type Core struct {
	cfg    Config
	forMap bool // writes map pages for a MapWriter
	out    []Action
	err    error // why the writer stopped; nil while it runs

	// Writes that are not cut yet, and writes and flushes that await completion.
	pending      fifo.Queue[part]
	pendBlocks   layout.BlockCount
	begun        bool   // the first pending write is partly cut
	ordSubmit    uint64 // ordinal of the last write submitted
	ordCut       uint64 // ordinal of the last write that is fully cut or refused
	acks         fifo.Queue[waiter]
	durables     fifo.Queue[waiter]
	flushes      fifo.Queue[flush]
	ackFlushes   fifo.Queue[flush] // FlushAcked calls, by ascending target
	unresolved   int               // how many at the end of flushes have no target yet
	flushHistory flushHistory
	groupCommit  groupCommit

	// The log: stripes that are cut and not flushed, flushed+1 to lastSeq.
	log                     fifo.Queue[*entry]
	flushed, acked, lastSeq layout.Seq
	flight                  []*entry           // not answered by all participants
	moving                  fifo.Queue[*entry] // displaced (their segment was abandoned), ascending by seq
	held                    int64              // payload bytes that are pending or unflushed
	freed                   bool               // an in-flight slot has just freed up

	// Segments, by state; each in the order granted or opened.
	spares, open, closed []*segment
	peers                peers
	limitedSince         time.Duration // when the open segments became saturated; -1 if they are not
	need                 bool          // the next stripe needs a new segment
	noRoom               bool          // the last needed segment was refused for lack of space
	space                spaceWait
	consumed             Consumed
	cold                 cold
	wide                 wide
	needLength           layout.ShardOffset
	lastLength           layout.ShardOffset // shard length of the last grant
	lastK                uint8              // data shards of the last grant
	allocations          []*Allocation      // in flight, oldest first
	retry                backoff            // delays all allocations except the cold one
	spareRetry           backoff            // delays the allocation of spares
	requests             RequestID
	rate                 rate

	// Syncs.
	syncID       SyncID
	round        []*device  // devices with an outstanding sync
	autoFlushSeq layout.Seq // seq up to which the core flushes without a Flush call

	// Failover.
	moves      int           // failovers since acked or flushed last advanced
	failures   int           // server failures so far
	pauseUntil time.Duration // no stripe is placed before this time
	scanAt     time.Duration // time of the next scan for late participants

	waiting    bool // Wait was emitted, and no Resume since
	releasing  bool
	unrecorded bool // a map checkpoint has begun and is neither recorded nor aborted

	freeEntries []*entry
	freeStripes []*Stripe
	freeSyncs   []*Sync
}

// New returns a core that writes under cfg.Epoch after cfg.LastSeq.
func New(cfg Config) *Core {
	cfg = cfg.withDefaults()
	return &Core{cfg: cfg, flushed: cfg.LastSeq, acked: cfg.LastSeq, lastSeq: cfg.LastSeq, limitedSince: -1}
}

// Take appends the actions since the last Take to dst. Call it after each input.
func (c *Core) Take(dst []Action) []Action {
	dst = append(dst, c.out...)
	clear(c.out)
	c.out = c.out[:0]
	return dst
}

// Acked is the last acknowledged seq. Frames carry it.
func (c *Core) Acked() layout.Seq { return c.acked }

// FlushedSeq is the last flushed seq. Frames carry it.
func (c *Core) FlushedSeq() layout.Seq { return c.flushed }

// LastSeq is the last seq that was cut.
func (c *Core) LastSeq() layout.Seq { return c.lastSeq }

// Held returns the payload bytes that the shell must keep: those that are pending or unflushed.
func (c *Core) Held() int64 { return c.held }

// Full reports whether the memory cap is reached, so that Submit would fail.
func (c *Core) Full() bool { return c.held >= c.cfg.MemoryCap }

// SetMemoryCap changes Config.MemoryCap. Unless the core has ended, it must not be Full under either the
// old or the new cap.
func (c *Core) SetMemoryCap(bytes int64) { c.cfg.MemoryCap = bytes }

// Free returns a Stripe's memory for reuse. Calling it is optional. The shell must have handled the Flushed
// action that covers the stripe, and must keep no reference to it.
func (c *Core) Free(s *Stripe) {
	if !s.shared && len(c.freeStripes) < 2*c.cfg.InFlight {
		c.freeStripes = append(c.freeStripes, s.reset())
	}
}

func (c *Core) do(a Action) { c.out = append(c.out, a) }

// step does all the work that an input or the passage of time has made possible. The order matters: replies
// are accounted for before stripes are placed, displaced stripes go before new ones, and a segment is closed
// before it is sealed.
func (c *Core) step(now time.Duration) {
	if c.err != nil {
		return
	}
	c.advance(now)
	c.place(now)
	c.sync(now)
	c.allocate(now)
	c.sealAll(now)
	c.applyBackpressure()
	c.finish(now)
}

// advance raises the acknowledged and flushed seqs, and completes the writes and flushes that they cover.
func (c *Core) advance(now time.Duration) {
	acked, flushed := c.acked, c.flushed
	for c.acked < c.lastSeq && c.entry(c.acked+1).complete() {
		c.acked++
	}
	if c.acked > acked {
		c.moves = 0
		c.do(Action{Kind: Acked, Seq: c.acked})
		waiting := c.acks.Len()
		c.ackWrites()
		if e := c.entry(c.acked); e.stripe.Durable {
			c.groupCommit.acked(now, waiting-c.acks.Len(), now-e.stripe.SentAt)
		}
	}
	for c.flushed < c.acked && c.err == nil && (*c.log.At(0)).flushable() {
		c.flushOne()
	}
	if c.flushed > flushed {
		c.moves = 0
		c.do(Action{Kind: Flushed, Seq: c.flushed})
	}
	c.flushWaiters()
}

// flushOne marks the oldest stripe flushed. Its location is now final, so it joins its segment's seal.
func (c *Core) flushOne() {
	e := *c.log.At(0)
	h := e.stripe.Header
	if want := h.Participants().Count() * int(h.Shape.UnitBlocks()); len(h.CRCs) != want {
		c.end(errs.New(errs.Internal, "flush stripe", "seq %d has %d checksums, want %d", h.Seq, len(h.CRCs), want))
		return
	}
	c.log.Pop()
	c.flushed++
	e.seg.seal.Add(h)
	e.seg.live--
	c.held -= e.blocks().Bytes()
	c.freeEntry(e)
}

// applyBackpressure emits Wait when the held payload reaches the memory cap, and Resume when it drops below.
func (c *Core) applyBackpressure() {
	if full := c.Full(); full != c.waiting && !c.forMap && c.err == nil {
		c.waiting = full
		kind := Resume
		if full {
			kind = Wait
		}
		c.do(Action{Kind: kind})
	}
}
