// Package replay sends the requests of an I/O trace to a strake volume and measures them.
//
// A [Plan] takes the trace's requests, keeps them in a temporary file and places the trace's files
// side by side. [Run] then creates a volume, writes the blocks that the trace reads, replays the
// requests and removes the volume. It writes only to that volume, and never opens a file or device
// that a trace names.
package replay
