// Package worker generates the load of a benchmark in separate processes, and starts and
// drives those processes. A worker reads one [Request] per line of JSON on standard input
// and writes one [Reply] for each.
//
// Each block holds its number and a generation (content.go), so a worker detects wrong data.
// Each slot of the queue depth is a goroutine; what they share is atomic or guarded by
// Recorder.mu.
package worker
