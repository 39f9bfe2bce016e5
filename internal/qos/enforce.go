package qos

import "time"

// ReportInterval is how often a chunk server reports the latency of classes with an enforced objective.
const ReportInterval = 200 * time.Millisecond

// minWork is the least that a request counts as. Below it, the cost of a request hardly depends on its size.
const minWork = 16 << 10

// Work reduces bytes and operations to one figure, in bytes.
func Work(r Rate) int64 { return max(r.Bytes, r.Ops*minWork) }

// The states of an enforced objective.
const (
	Idle       = "idle"     // its class is not in use
	Watching   = "watching" // no class is slowed
	Slowing    = "slowing"
	OutOfReach = "out-of-reach" // slowing does not meet it
)

// DefaultObjective returns the objective that the class inference has in a new cell.
func DefaultObjective() SLO { return SLO{P99: 5 * time.Millisecond, Bytes: 64 << 10, Enforce: true} }
