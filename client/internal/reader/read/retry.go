package read

import (
	"strake/internal/errs"
)

// immediateRetries limits how often a read is repeated at once, over new connections or
// with the servers that it avoided. When all addresses change, the connections fail one
// after another as they are used, so one retry is not enough.
const immediateRetries = 4

// Symptoms is the set of things that went wrong during one attempt at a read.
type Symptoms uint8

const (
	// Avoided means that the attempt left out shards on suspect servers.
	Avoided Symptoms = 1 << iota
	// Disconnected means that a connection broke under a request.
	Disconnected
	// NotHere means that a server did not have a shard that the placement gives it.
	NotHere
	// Unreachable means that a server sent no reply.
	Unreachable
	// Unavailable means that a server was unreachable or reported a failed device. Either
	// way it cannot say whether the shard has moved.
	Unavailable
	// Moved means that a segment's placement changed during the attempt.
	Moved
	// Contradicted means that a shard lacks a stripe which the map of a follower (a read-only handle of a
	// volume that another client may be writing) names, and that this read has not reloaded that map yet.
	// The writer has probably moved the stripe, so waiting for servers would not help.
	Contradicted
)

// Has reports whether s contains any of the given symptoms.
func (s Symptoms) Has(any Symptoms) bool { return s&any != 0 }

// Step is what to do after an attempt has failed as Unavailable.
type Step uint8

const (
	// GiveUp returns the attempt's error.
	GiveUp Step = iota
	// RetryNow repeats the read. It avoids suspect servers only if a segment has Moved.
	RetryNow
	// LookUp refreshes the placements of the read's segments, and calls Next again.
	LookUp
	// RetryLater waits for servers to come back, within a time limit, and repeats the read.
	RetryLater
)

// Retry decides how one read continues after failed attempts.
type Retry struct {
	// NoWait rules RetryLater out. Background work is retried by its caller, and a salvage already treats
	// the servers as lost.
	NoWait bool

	attempts int
	lookedUp bool // LookUp was returned; once is enough, because background rechecks continue
}

// Next returns the next step.
func (r *Retry) Next(seen Symptoms) Step {
	switch {
	case seen.Has(Contradicted):
		return GiveUp
	case seen.Has(Moved), seen.Has(Avoided|Disconnected) && r.attempts < immediateRetries:
		r.attempts++
		return RetryNow
	case seen.Has(Unavailable) && !r.lookedUp:
		r.lookedUp = true
		return LookUp
	case seen.Has(Unreachable) && !seen.Has(NotHere) && !r.NoWait: // waiting cannot bring back shards that were freed
		r.attempts++
		return RetryLater
	}
	return GiveUp
}

// MapMayBeStale reports whether a failed read of a volume could succeed after the extent
// map is looked up again.
//
// The metadata service still lists a segment for a moment after its shards were freed, and
// even a writer's own read can be in flight that long. A handle that follows another
// client's writes may also have seen unflushed stripes, which that writer then appended
// elsewhere: the segment was sealed without them, and they read as corrupt, or as unavailable
// if one of their servers is down.
func MapMayBeStale(seen Symptoms, failure errs.Kind, follower bool) bool {
	return failure == errs.Unavailable && seen.Has(NotHere|Contradicted) || failure == errs.Corrupt && follower
}

// Gone reports whether a read failed although every server that it could have asked has answered. If the
// reloaded extent map still refers to the segment, waiting does not help. That can happen after a metadata
// restore.
func Gone(seen Symptoms, failure errs.Kind) bool {
	return failure == errs.Unavailable && seen.Has(NotHere) && !seen.Has(Avoided|Disconnected|Unreachable|Unavailable|Moved)
}
