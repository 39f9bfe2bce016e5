// Package workload writes self-verifying blocks, and checks what a volume
// holds after a crash against what its writer did.
//
// Every block carries its volume, its number, the number of the operation that wrote it and its position in
// that operation, all under a checksum. Operations are derived from a seed, so the checker needs only two
// facts about a writer that was killed: how many operations it began, and which of them were flushed.
//
// What Check proves (docs/guarantees.md#guarantees): P1, every flushed operation is there; P2, the
// content is exactly a prefix of the write order, down to the block; P3, no block
// is wrong, foreign or torn.
//
// The order of writes is the order of calls: one goroutine issues them all. Within an operation, blocks are
// ordered as in its buffer, since a large write may be cut into several stripes.
package workload
