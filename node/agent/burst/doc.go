// Package burst is the agent's burst buffer. A rank writes its part of a checkpoint to a
// local drive and continues; the buffer then drains the part to the cell.
//
// A part is two files in the buffer's directory: N.data has the bytes at their offsets, and
// N.json names the save and lists each written range with its CRC32C and XXH3.
//
// # Invariants
//
//   - N.json exists only while N.data is complete and durable. At startup, data without N.json is
//     deleted and data with it is drained, so a crash loses only parts still being written.
//   - Only bytes that match their checksums reach the cell.
//   - A part is deleted only once the cell has it, or its save is gone.
//   - A tenant's parts drain in the order in which they were closed, unless one fails.
//   - Space is reserved before a part is written, so only Create ever waits for it.
//   - No part waits for another tenant, neither for space nor to be drained.
package burst
