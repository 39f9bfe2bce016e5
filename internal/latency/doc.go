// Package latency is a small histogram of recent durations, from which readers and writers
// decide when a reply is late. It has no lock and does not read the clock.
package latency
