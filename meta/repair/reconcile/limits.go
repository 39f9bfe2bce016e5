package reconcile

import "time"

// Limits are the planner's timeouts, and the bounds on the work that it schedules.
type Limits struct {
	// DownAfter is how long a server may send no heartbeat before it is marked down.
	DownAfter time.Duration
	// UpAfter is how long a server must send steady heartbeats before it is marked up again.
	UpAfter time.Duration
	// SessionTTL is how long a client may send no heartbeat before its session expires.
	SessionTTL time.Duration
	// CreateWithin is how long an allocated segment may stay unopened before it is released.
	CreateWithin time.Duration
	// RecoverAfter is how long a volume that has lost its writer waits for background recovery.
	RecoverAfter time.Duration
	// PurgeAfter is how long a removed volume is kept.
	PurgeAfter time.Duration
	// RebuildAfter is how long a server or device may be down before its shards are rebuilt.
	RebuildAfter time.Duration
	// DeleteAfter is how long the deletion of a segment waits for a server or device that is down.
	DeleteAfter time.Duration
	// Backoff is the delay after a task's first failure. It doubles with each further failure, up
	// to MaxBackoff.
	Backoff    time.Duration
	MaxBackoff time.Duration

	// Plan limits the tasks in one plan, for each 250 servers.
	Plan int
	// Scan limits the records that one plan reads from each listing.
	Scan int
	// InFlight limits the tasks of one kind in flight, for each 250 servers.
	InFlight int
	// Rebuild limits the rebuilds and repairs in flight in the whole cell. An urgent one competes
	// only with other urgent ones, here and for PerTarget, so there can be up to twice as many.
	Rebuild int
	// PerTarget limits the rebuilds and repairs in flight to one device. Eight times as many may
	// run on one server, or read from one device.
	PerTarget int
	// Waiting limits the in-memory queue of segments to rebuild. The next pass finds the rest.
	Waiting int
	// Digests limits the tags whose digests are computed at the same time.
	Digests int
	// Cleans limits the volumes in background garbage collection at the same time.
	Cleans int

	// CleanAfter is how long a volume must have no writer before background garbage collection.
	CleanAfter time.Duration
	// GarbageLeast is the number of bytes of garbage below which a volume is not worth collecting.
	GarbageLeast uint64
}

// scale returns the factor by which Plan and InFlight grow with the number of servers. A larger
// cell seals and deletes segments at a higher rate.
func scale(servers int) int { return 1 + max(0, servers-1)/250 }

// maxInFlight returns how many tasks of a kind may be in flight.
func (l *Limits) maxInFlight(k kind, servers int) int {
	switch k {
	case kindRebuild:
		return l.Rebuild
	case kindClean:
		return l.Cleans
	case kindDigest:
		return l.Digests
	}
	return l.InFlight * scale(servers)
}

// DefaultLimits returns limits that suit a cell on one local network.
func DefaultLimits() Limits {
	return Limits{
		DownAfter:    3 * time.Second,
		UpAfter:      2 * time.Second,
		SessionTTL:   15 * time.Second,
		CreateWithin: 30 * time.Second,
		RecoverAfter: 2 * time.Second,
		PurgeAfter:   24 * time.Hour,
		Backoff:      time.Second,
		MaxBackoff:   30 * time.Second, // A failed recovery must be retried within 60 s.
		Plan:         256,
		Scan:         1000,
		InFlight:     64,
		RebuildAfter: 10 * time.Minute,
		DeleteAfter:  30 * time.Second,
		Rebuild:      1024,
		PerTarget:    4,
		Waiting:      1 << 16,
		Digests:      4,
		Cleans:       4,
		CleanAfter:   10 * time.Second,
		GarbageLeast: 8 << 20,
	}
}
