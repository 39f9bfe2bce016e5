// Package backpressure states the rules by which writers, collectors and rebuilds share the free space of
// a cell (docs/internals/space.md#back-pressure). Package govern applies them for the metadata leader,
// and package collect for the garbage collector of one volume. All three are pure, and
// e2e/spacemodel checks the two cores against each other.
//
// A collector is a volume's garbage collector. It works in rounds: a round relocates the live blocks of some
// victims, and ends with a map root that frees them. A segment is narrow if it has fewer data shards than the
// cell allows with all its servers up.
//
// # Invariants
//
// With at most m servers down, the collectors keep enough free space to finish a round once the servers
// return. That follows from five rules:
//
//   - I1 Whatever adds data stays above [RebuildFloor], or [IndexFloor] for a file system's index.
//     So does a narrow segment, because it uses more of each device than the data it replaces.
//   - I2 A shard takes at most [LongestShard]. The live blocks of any victim therefore fit between
//     IndexFloor and [CollectorFloor], and the map pages of its round below that.
//   - I3 Below RebuildFloor, a collector begins a victim only with a segment that holds all of
//     it, and prefers victims that are as wide as that segment. Each round thus frees more of
//     each device than it takes, however many collectors compete.
//   - I4 After a failover, a writer's unflushed stripes get a narrow segment from the reserve only if that
//     segment holds all of them, and a writer has few unflushed stripes while space is scarce. The volume's
//     collector cannot proceed until those stripes are stored, so they must not be stored only in part.
//   - I5 A writer spreads its writes over several segments only while they take a small part of
//     [AmpleRoom]. The floors assume that each writer has one open segment.
package backpressure
