package worker

import "math/bits"

// shuffled returns element i of a pseudo-random permutation of 0 to n-1, which repeats from i = n
// on. It needs no memory, so it suits a working set of any size.
func shuffled(i, n int64, seed uint64) int64 {
	width := bits.Len64(uint64(n - 1))
	mask := uint64(1)<<width - 1
	// Each step permutes the numbers of that width. A result of n or more is permuted again.
	for x := uint64(i % n); ; {
		for range 3 {
			x = (x*0x9e3779b97f4a7c15 + seed) & mask
			x ^= x >> (width/2 + 1)
		}
		if x < uint64(n) {
			return int64(x)
		}
	}
}
