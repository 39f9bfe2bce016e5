package write

import (
	"cmp"
	"time"

	"strake/internal/layout"
)

// The shell chooses WriteID and FlushID. The core numbers SyncID, RequestID and Copy from 1.
type (
	// WriteID identifies a submitted write. It must be unique.
	WriteID uint64
	// FlushID identifies a flush. It must be unique.
	FlushID uint64
	// SyncID names one Sync request.
	SyncID uint64
	// RequestID names one Allocate request.
	RequestID uint64
	// Copy numbers the appends of one stripe: 1, then one more with each move.
	Copy uint32
)

// Limits and defaults of the core's queues and timers.
const (
	SyncBytes           = 32 << 20              // held payload that triggers an automatic flush
	DefaultMemoryCap    = 256 << 20             // payload bytes held until flushed
	DefaultInFlight     = 16                    // stripes in flight per open segment
	CutAfter            = time.Millisecond      // longest time that pending writes are batched
	SyncAfter           = time.Second           // stripe age that triggers an automatic flush
	GatherLeast         = 256 << 10             // pending bytes that are cut when an in-flight slot frees up
	EagerMost           = 256 << 10             // largest write that is made durable ahead of its Flush
	MaxOpen             = 4                     // open segments of a writer that is not wide, excluding the cold one
	coldInFlight        = 2                     // relocations in flight; they delay later acknowledgements
	maxColdDepth        = 16                    // the same limit for a wide writer
	MinSpare            = 2                     // fewest spare segments to aim for
	MaxSpare            = 64                    // most spare segments, usable or not
	maxAllocations      = 4                     // allocations in flight, excluding the cold one
	MaxSegmentStripes   = 1 << 16               // stripes at which a segment is full
	AvoidFor            = 10 * time.Second      // how long new segments avoid a failed server
	scanEvery           = 5 * time.Millisecond  // interval between scans for late participants
	openAfter           = 20 * time.Millisecond // how long open segments are saturated before another opens
	retryFirst          = 10 * time.Millisecond // initial backoff
	retryMax            = 2 * time.Second       // maximum backoff
	noSpaceRetry        = retryMax / 20         // maximum backoff after a refusal for lack of space
	freeMoves           = 3                     // failovers without progress that cause no pause
	overloadedWait      = 2 * time.Millisecond  // delay before an append or sync is retried
	blocksPerUnit       = layout.MaxUnit / layout.BlockSize
	maxDiscardsInStripe = 1024
)

// Config configures a core. Limits that are zero take their defaults.
type Config struct {
	Cell     layout.CellID
	Volume   layout.VolumeID
	Epoch    layout.Epoch
	LastSeq  layout.Seq      // end of the existing log; the first stripe gets the next seq
	Geometry layout.Geometry // used for estimates only; k rises to that of the widest segment granted
	// MemoryCap bounds the payload bytes that are pending or unflushed. At the cap, Submit fails. The core
	// flushes automatically at half the cap or at SyncBytes, whichever is less.
	MemoryCap int64
	// InFlight bounds the stripes per open segment that not all participants
	// have answered.
	InFlight int
	Widening Widening
}

// MaxWrite is the largest payload of one Submit, in bytes: a quarter of the cap.
func (c Config) MaxWrite() int64 { return c.MemoryCap / 4 }

func (c Config) withDefaults() Config {
	if c.MemoryCap <= 0 {
		c.MemoryCap = DefaultMemoryCap
	}
	if c.InFlight <= 0 {
		c.InFlight = DefaultInFlight
	}
	c.Widening = cmp.Or(c.Widening, defaultWidening)
	return c
}
