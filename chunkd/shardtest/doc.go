// Package shardtest provides a small segment in real stores, and a scheduler that grants
// every request, for the tests of rebuild and scrub.
package shardtest
