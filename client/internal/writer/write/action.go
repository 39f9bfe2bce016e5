package write

import (
	"time"

	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// Write is a list of ranges to apply in order. Where two overlap, the later one wins. Its payload is the
// concatenated blocks of the ranges of kind Write. The shell keeps the payload until every stripe that holds
// a piece of it is flushed (see Flushed).
type Write struct {
	ID     WriteID
	Ranges []stripe.Range // at least one; copied by Submit
	// Durable requests FUA: the appends carry the Durable flag, and WriteDone waits until the write is
	// flushed. Writes from borrowed buffers use it, because nothing refers to the payload after WriteDone.
	Durable bool
}

// Shard is one shard's placement in a granted segment. Incarnation is 0 if unknown, in which case the core
// learns it from the first reply.
type Shard struct {
	Server      layout.ServerID
	Device      layout.DeviceID
	Generation  layout.Generation
	Incarnation layout.Incarnation
}

// Segment is a segment that the metadata service granted. It is immutable.
type Segment struct {
	ID       layout.SegmentID
	Geometry layout.Geometry
	Length   layout.ShardOffset // bytes per shard
	Shards   []Shard            // k+m
	// Width is how many segments the writer may spread its large writes over, as of this grant. 0 means 1.
	Width int
}

// Piece is a run of one write's payload blocks within a stripe's payload.
type Piece struct {
	Write  WriteID
	First  layout.BlockCount // offset in the write's payload
	Blocks layout.BlockCount
	At     layout.BlockCount // offset in the stripe's payload
}

// Stripe is one copy of a stripe: its content and location. The core never modifies a Stripe that it has
// handed out. A move creates a new one with the same Seq and the next Copy, which shares Ranges and Pieces.
type Stripe struct {
	Copy Copy
	// Header is complete except for CRCs and Shard. The shell must fill in CRCs before it reports the first
	// Appended of this copy. The core reads them for the segment's seal when the stripe is flushed.
	Header  *stripe.Header
	Segment *Segment
	Pieces  []Piece       // in payload order; writes without payload have none
	Durable bool          // the appends carry frame.Durable
	SentAt  time.Duration // when the core handed the copy out

	shared bool // Ranges and Pieces belong to another copy too
}

func newStripe() *Stripe { return &Stripe{Header: new(stripe.Header)} }

// reset empties a stripe and keeps its slices.
func (s *Stripe) reset() *Stripe {
	h := s.Header
	*h = stripe.Header{Ranges: h.Ranges[:0], CRCs: h.CRCs[:0]}
	*s = Stripe{Header: h, Pieces: s.Pieces[:0]}
	return s
}

// Seq returns the stripe's sequence number.
func (s *Stripe) Seq() layout.Seq { return s.Header.Seq }

// Sync is one Sync request to one device, to be answered by Synced.
type Sync struct {
	ID          SyncID
	Server      layout.ServerID
	Device      layout.DeviceID
	Incarnation layout.Incarnation
	Shards      []frame.ShardRef // valid until Synced
	SentAt      time.Duration    // when the first attempt was sent

	covers []mark // the appends that are durable if the sync succeeds
}

// mark records a shard's stored count at the time a sync was built.
type mark struct {
	seg    *segment
	shard  layout.ShardIndex
	stored uint32
}

// Kind says what an Action asks for.
type Kind uint8

const (
	// Cut announces a new stripe. The shell adds it to the extent map as pending, encodes it, and sends a
	// unit to each of Shards (all participants). It reports each result with Appended. Fields: Stripe,
	// Shards.
	Cut Kind = 1 + iota
	// Move announces a new copy of a stripe that was in segment From. The shell updates the extent map,
	// encodes the stripe for the new geometry (a unit may exceed 1 MiB), and sends it to Shards. It still
	// reports replies for older copies, which no longer count. Fields: Stripe, Shards, From.
	Move
	// Retry: resend a copy to Shards, which returned a retryable error. Fields: Stripe, Shards.
	Retry
	// SendSync: send Sync, report Synced. Field: Sync.
	SendSync
	// Allocate: call AllocateSegments, report Granted. Field: Allocation.
	Allocate
	// SealSegment: call SealSegments with Seal, report Sealed. Stripes must not wait for the call. The core
	// retries until it succeeds. Field: Seal.
	SealSegment
	// Acked: all stripes up to Seq are acknowledged. Field: Seq.
	Acked
	// Flushed: all stripes up to Seq are flushed. Their payload buffers may be freed, and their locations in
	// the extent map are final. Field: Seq.
	Flushed
	// WriteDone: a write is done, or failed with Err. Exactly one for each
	// Submit that returned nil. Fields: Write, Err.
	WriteDone
	// FlushDone: a flush is done, or failed with Err. Fields: Flush, Err.
	FlushDone
	// Wait: the memory cap is reached. Submit no writes until Resume.
	Wait
	// Resume: writes may be submitted again.
	Resume
	// Fail: the writer has stopped with Err, and every write and flush has completed. No action follows,
	// except a FlushDone for each later Flush. Field: Err.
	Fail
	// Released: everything is flushed and sealed. Call ReleaseLease with Seq as the last seq, which also
	// returns the unused segments. As after Fail, only FlushDone can follow. Field: Seq.
	Released
	// Checkpointed (MapWriter): all pages are flushed; call RecordRoot with Lists,
	// report Recorded. Field: Lists.
	Checkpointed
	// Aborted (MapWriter): the checkpoint failed and must restart from its first page. Field: Err.
	Aborted
)

// Allocation asks for segments.
type Allocation struct {
	Wide      bool // the segments will be open together, and should share few devices
	Request   RequestID
	Map       bool
	Copies    bool               // with Map: for the blocks that a compaction copies; may come from the reserve
	Cold      bool               // for relocations: may come from the reserve
	Count     int                // 1 to MaxSpare
	Ahead     int                // how many of Count are spares, granted only if space is plentiful
	MinLength layout.ShardOffset // minimum shard length; 0 means any
	Avoid     []layout.ServerID  // servers to avoid if possible, most recent failure first
	// Urgent asks for a short segment from the reserve, for stripes that must proceed in a full cell.
	Urgent bool

	failures int  // Core.failures at the time of the request
	unsynced bool // urgent, and requested while there were unflushed stripes, none of them displaced
}

// Action is one thing for the shell to do. Which fields are set depends on Kind.
type Action struct {
	Kind       Kind
	Stripe     *Stripe
	Shards     layout.Mask
	From       layout.SegmentID
	Sync       *Sync
	Allocation *Allocation
	Seal       *stripe.Seal
	Lists      []stripe.Seal
	Seq        layout.Seq
	Write      WriteID
	Flush      FlushID
	Err        error
}

// Reply is a shard's answer to an append. Incarnation is 0 when the error came
// from the connection and not from the device.
type Reply struct {
	Seq         layout.Seq
	Copy        Copy
	Shard       layout.ShardIndex
	Incarnation layout.Incarnation
}
