// Package agent is the codec of the protocol between applications and the node agent.
// proto/agent/README.md specifies the protocol.
//
// The package does no I/O and has no state. Decoders accept any bytes: they never panic,
// and allocate in proportion to their input.
package agent
