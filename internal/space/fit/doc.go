// Package fit answers whether data fits in a tier, and how much more would. All code that promises, admits
// or removes space uses it.
//
// A promise is space that is committed to data that is not stored yet, such as the unused part of a
// reservation. The sum of free bytes is not enough, because a segment needs the same room on k+m servers.
// The best possible packing would be wrong too, because placement does not pack: it spreads a segment over
// the widest failure domains that have room, and prefers the devices with the largest fraction of free
// space. [Cell.Room] follows those two rules with segments of arbitrarily short shards.
//
// [Cell.OverwriteLimit] answers the same question for a cell that has lost a server.
//
// The package is pure, and owns no state. Sizes are in bytes with parity.
//
// # Accuracy
//
// Real placement draws at random, so a safety margin is added to a promise that depends on its choices
// (promise.go; docs/internals/space.md#what-fits). The tests in meta/space run the real placement
// on random uneven cells, and check that what is accepted is placed, and that what is refused did
// not fit with much to spare.
package fit
