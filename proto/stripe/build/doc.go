// Package build turns a stripe's payload into the units of its participants, and
// back.
//
// It owns the order of the payload in the units (see proto/stripe), the padding, and the checksums of all units.
// It knows nothing of servers. Data is never copied: a unit is a list of slices of the writer's payload, padded
// with a shared block of zeros. Only parity has its own memory, which comes from a pool.
//
// Parity and checksums are computed in one pass over the stripe, column by column, so that each byte is fetched
// from memory once. A column is a byte range that is contiguous in every unit, and small enough that it fits in
// the CPU cache for all units together.
//
// A Builder is safe for concurrent use. The Units that it returns belong to one caller until Release.
package build
