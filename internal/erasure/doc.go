// Package erasure computes the parity of stripes and reconstructs lost units.
//
// It owns the erasure code, which is part of the on-disk format, and knows nothing of headers, checksums, disks or
// networks. The caller verifies the CRCs of both the inputs and the results.
//
// The code is systematic Reed-Solomon over GF(2^8) with the polynomial 0x11D.
// Its matrix is the (k+m) x k Vandermonde matrix (row r is 1, r, r², …) times
// the inverse of its top square, so that the first k rows are the identity and
// row k+p gives parity p. Both are frozen; a test holds samples.
//
// An empty data unit counts as zeros and is neither read nor written. Besides saving work, this makes a stripe with n
// data units a code word of an (n+m, n) code, so any n participants determine all others. A lost 4 KiB stripe is
// decoded from one parity unit, whatever k is.
//
// Every computation multiplies the available units by a small matrix, called a program. A program is built once per
// pattern of (data units, inputs, outputs), and up to maxPrograms of them are cached.
//
// All calls run on the caller's goroutine and start no other. There are many stripes, so callers get parallelism by
// coding several at once rather than by splitting one.
//
// Invariants:
//
//	I1  Reconstruct never writes to a unit outside want.
//	I2  Every output is a linear combination of the units in have only.
package erasure
