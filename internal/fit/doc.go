// Package fit answers whether data fits in a tier, and how much more would. Everything that
// promises, admits or takes away space asks it.
//
// A sum of free bytes is no answer, because a segment needs the same room on k+m servers.
// Nor is the best possible packing, because placement does not pack: it spreads a segment
// over the widest failure domains that have room, and prefers the devices with the largest
// part free. [Cell.Room] follows those two rules with segments of arbitrarily short shards.
//
// The package is pure, and owns no state. Sizes are in bytes with parity.
//
// # Accuracy
//
// Real placement draws at random, so a promise counts with a margin: nothing on exactly k+m
// servers, a quarter if a segment's shards must share hosts, and else a sixteenth. The tests in
// meta/internal/space run the real placement on random uneven cells, and check that what is
// accepted is placed, and that what is refused did not fit with much to spare.
package fit
