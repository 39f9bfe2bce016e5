package leader

import (
	"time"

	"strake/meta/fleet/failslow"
	"strake/meta/repair/reconcile"
	"strake/meta/space/alloc"
)

// Timing holds the timeouts and intervals of sessions, failure detection and controllers. Zero fields
// take the defaults shown.
type Timing struct {
	SessionTTL    time.Duration // 6 s
	ServerSilence time.Duration // 3 s: a server without a heartbeat for this long is down
	Control       time.Duration // 1 s: how often the controllers check the state
	ChunkCall     time.Duration // 2 s: timeout for one call to a chunk server
	RecoverCall   time.Duration // 60 s: timeout for the recovery of one volume by a chunk server
	RecoverAfter  time.Duration // 2 s: how long a volume may lack a writer before a chunk server recovers it
	CleanAfter    time.Duration // 10 s: how long a volume with garbage may lack a writer before it is cleaned
	RebuildAfter  time.Duration // 10 min: how long a server or device may be gone before its shards are rebuilt
	DeleteAfter   time.Duration // 30 s: how long a server or device may be gone before segments are deleted without it
	RebuildCall   time.Duration // 30 min: timeout for the rebuild of one shard; longer if it is not urgent
	PurgeAfter    time.Duration // 24 h: how long a removed volume can be undeleted, unless the cell has a setting
	LimpingHold   time.Duration // 30 s: how long a slow device or a faulty link must work before it is used again
}

func (t Timing) withDefaults() Timing {
	or := func(d *time.Duration, to time.Duration) {
		if *d == 0 {
			*d = to
		}
	}
	or(&t.SessionTTL, 6*time.Second)
	or(&t.ServerSilence, 3*time.Second)
	or(&t.Control, time.Second)
	or(&t.ChunkCall, 2*time.Second)
	or(&t.RecoverCall, time.Minute)
	or(&t.RecoverAfter, 2*time.Second)
	or(&t.CleanAfter, 10*time.Second)
	or(&t.RebuildAfter, 10*time.Minute)
	or(&t.DeleteAfter, 30*time.Second)
	or(&t.RebuildCall, 30*time.Minute)
	or(&t.PurgeAfter, 24*time.Hour)
	or(&t.LimpingHold, failslow.DefaultLimits().Hold)
	return t
}

// limits returns the planner's limits for these times.
func (t Timing) limits() reconcile.Limits {
	l := reconcile.DefaultLimits()
	l.DownAfter, l.UpAfter = t.ServerSilence, t.ServerSilence*2/3
	l.SessionTTL, l.PurgeAfter, l.RecoverAfter, l.CleanAfter = t.SessionTTL, t.PurgeAfter, t.RecoverAfter, t.CleanAfter
	l.RebuildAfter, l.DeleteAfter = t.RebuildAfter, t.DeleteAfter
	l.CreateWithin = max(t.ChunkCall*(alloc.MaxAttempts+1), l.CreateWithin)
	return l
}
