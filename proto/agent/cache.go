package agent

// This file has the parameters and results of agent methods that only strake's own programs call.
// proto/agent/README.md describes them, and package strake/proto/agent has the rest.

// ShuffledPrefetch holds all parameters of cache.prefetch.
type ShuffledPrefetch struct {
	Prefetch
	// Shuffled lets the agent choose the order. Offset is then a position in that order: 0, or the Next of an earlier result
	// on the same handle.
	Shuffled bool `json:"shuffled,omitempty"`
}
