package stats

import (
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Volume counts what a handle has done since it was opened.
type Volume struct {
	Reads         uint64 `json:"reads"`
	ReadBytes     uint64 `json:"read_bytes"`
	DegradedReads uint64 `json:"degraded_reads"` // reads that reconstructed data from parity
	HedgedReads   uint64 `json:"hedged_reads"`   // reads that sent hedged requests because a shard was slow
	ShardRequests uint64 `json:"shard_requests"` // sent to chunk servers by reads, including reads of map pages
	ExtraRequests uint64 `json:"extra_requests"` // the hedged and degraded requests among them
	ExtraBytes    uint64 `json:"extra_bytes"`    // requested by ExtraRequests
	// CopiedBytes counts the payload copied between the caller's memory and the volume's own, excluding the copies that
	// connections make.
	CopiedBytes  uint64 `json:"copied_bytes"`
	AheadBytes   uint64 `json:"ahead_bytes"` // fetched by read-ahead
	AheadUsed    uint64 `json:"ahead_used"`  // the part of AheadBytes that was used
	Writes       uint64 `json:"writes"`
	WrittenBytes uint64 `json:"written_bytes"`
	Flushes      uint64 `json:"flushes"`
	Moves        uint64 `json:"moves"` // stripes that were appended again elsewhere
	// AppendedBytes counts the whole data units appended by writes and by cleaning. Its ratio to WrittenBytes is the
	// write amplification.
	AppendedBytes uint64 `json:"appended_bytes"`
	Relocated     uint64 `json:"relocated_bytes"` // the part of AppendedBytes due to cleaning
	Cleaned       uint64 `json:"segments_cleaned"`
	MapPages      uint64 `json:"map_pages_loaded"`
	MapRoots      uint64 `json:"map_roots"`
	MapMemory     uint64 `json:"map_memory_bytes"` // current size of the extent map
}

// Class is the number of a QoS class.
type Class = classNumber

// These names keep the packages that users cannot import out of go doc.
type (
	classNumber = layout.Class
	volumeID    = layout.VolumeID
	errorKind   = errs.Kind
)

// Recorder counts the work of one open volume, and passes its operations on to a Meter and
// a Trace. Package client creates one for each handle; applications do not need it. The
// zero value only counts.
type Recorder struct {
	// Set these before the first operation.
	Meter     *Meter // may be nil
	Trace     *Trace // may be nil
	ID        volumeID
	Name      string             // of the volume or snapshot
	ClassName func(Class) string // required with a Meter

	// The counters of Volume.
	Reads, ReadBytes, DegradedReads, HedgedReads, ShardRequests   atomic.Uint64
	ExtraRequests, ExtraBytes, CopiedBytes, AheadBytes, AheadUsed atomic.Uint64
	Writes, WrittenBytes, Flushes, Moves, AppendedBytes           atomic.Uint64
	Relocated, Cleaned, MapPages, MapRoots                        atomic.Uint64

	tallies sync.Map // *Tally by Class
}

// Load returns the counters. The caller supplies the size of the extent map.
func (r *Recorder) Load(mapMemory uint64) Volume {
	return Volume{
		Reads: r.Reads.Load(), ReadBytes: r.ReadBytes.Load(), DegradedReads: r.DegradedReads.Load(),
		HedgedReads: r.HedgedReads.Load(), ShardRequests: r.ShardRequests.Load(), ExtraRequests: r.ExtraRequests.Load(),
		ExtraBytes: r.ExtraBytes.Load(), CopiedBytes: r.CopiedBytes.Load(), AheadBytes: r.AheadBytes.Load(),
		AheadUsed: r.AheadUsed.Load(), Writes: r.Writes.Load(), WrittenBytes: r.WrittenBytes.Load(),
		Flushes: r.Flushes.Load(), Moves: r.Moves.Load(), AppendedBytes: r.AppendedBytes.Load(),
		Relocated: r.Relocated.Load(), Cleaned: r.Cleaned.Load(), MapPages: r.MapPages.Load(),
		MapRoots:  r.MapRoots.Load(),
		MapMemory: mapMemory,
	}
}

// Tally returns the Meter's counters for this volume in a class, or nil without a Meter.
func (r *Recorder) Tally(class Class) *Tally {
	if r.Meter == nil {
		return nil
	}
	if t, ok := r.tallies.Load(class); ok {
		return t.(*Tally)
	}
	volume, _, _ := strings.Cut(r.Name, "@")
	t := r.Meter.tally(metered{volume, r.ClassName(class)})
	r.tallies.Store(class, t)
	return t
}

// Begin returns the start time of an operation. It reads the clock only if there is a
// Meter or a Trace.
func (r *Recorder) Begin() (began time.Time) {
	if r.Meter != nil || r.Trace != nil {
		began = time.Now()
	}
	return began
}

// End records an operation on n bytes at off in the Meter and the Trace.
func (r *Recorder) End(class Class, op Op, off int64, n int, began time.Time, err error) {
	r.Tally(class).End(op, n, began, err)
	r.EndTrace(class, op, off, n, began, err)
}

// EndTrace is End for the Trace alone. It may block on the Trace's writer.
func (r *Recorder) EndTrace(class Class, op Op, off int64, n int, began time.Time, err error) {
	r.Trace.record(r.ID, class, op, off, n, began, err)
}
