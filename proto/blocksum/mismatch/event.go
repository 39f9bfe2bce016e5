package mismatch

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"strake/proto/blocksum"
)

// Cause says what was wrong. The values appear in logs, metrics and reports.
type Cause string

const (
	// None means that nothing was wrong after all: the stripe was dropped while it was being read.
	None Cause = ""
	// Stored means that the drive holds a wrong block. A repair corrects it.
	Stored Cause = "stored"
	// Transient means that one read or transfer was wrong, and the stored block is not. That is a
	// bug, or a fault of memory, a drive or the network.
	Transient Cause = "transient"
	// Map means that the extent map names a place that holds another block.
	Map Cause = "map"
	// Unknown means that a second read was impossible, or proved nothing.
	Unknown Cause = "unknown"
)

// Causes lists the causes that are counted.
var Causes = [...]Cause{Stored, Transient, Map, Unknown}

// Event is a read or transfer in which blocks of one shard failed their checks.
type Event struct {
	Cause  Cause
	At     blocksum.Place // of the first wrong block
	Detail string
}

// Message is the log message of every event.
const Message = "block mismatch"

// Tally counts events by their cause.
type Tally struct{ counts [len(Causes)]atomic.Uint64 }

// Found counts the events of this process, and Reported counts the events that clients have reported to it.
var Found, Reported Tally

// Record counts and logs an event. It ignores one whose cause is not in Causes. log may be nil.
func (t *Tally) Record(log *slog.Logger, e Event) {
	i := slices.Index(Causes[:], e.Cause)
	if i < 0 {
		return
	}
	t.counts[i].Add(1)
	if log == nil {
		return
	}
	level := slog.LevelWarn
	if e.Cause == Transient || e.Cause == Map {
		level = slog.LevelError
	}
	log.Log(context.Background(), level, Message, "cause", string(e.Cause),
		"segment", uint64(e.At.Segment), "shard", int(e.At.Shard), "offset", int64(e.At.Offset), "detail", e.Detail)
}

// Count returns the number of events with cause c, which must be in Causes.
func (t *Tally) Count(c Cause) uint64 { return t.counts[slices.Index(Causes[:], c)].Load() }

// All yields each cause with its number of events.
func (t *Tally) All(yield func(Cause, uint64) bool) {
	for i, cause := range Causes {
		if !yield(cause, t.counts[i].Load()) {
			return
		}
	}
}
