// Package stats measures a client's I/O. A [Meter] keeps counts and latency histograms by
// volume and class, and a [Trace] records every operation. Put either into client.Config.
//
// A Meter locks only to add a volume or class; counting uses atomics. A Trace holds its
// lock while it writes a record to its buffer.
package stats
