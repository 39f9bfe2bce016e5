package agentwire

import wire "strake/proto/agent"

// Prefetch holds all parameters of cache.prefetch.
type Prefetch struct {
	wire.Prefetch
	// Shuffled lets the agent choose the order. Offset is then a position in that order: 0, or the Next of an earlier result
	// on the same handle.
	Shuffled bool `json:"shuffled,omitempty"`
}
