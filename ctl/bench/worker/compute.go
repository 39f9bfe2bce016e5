package worker

import (
	"hash/crc32"
	"time"

	"strake/ctl/bench/cases"
	"strake/internal/erasure"
	"strake/internal/errs"
	"strake/internal/layout"
)

// computeBytes is the buffer size of a compute ceiling, which is a baseline of what one core does in
// memory. It exceeds a core's private caches.
const computeBytes = 64 * cases.MiB

// compute measures how many bytes per second one core can copy, checksum or encode.
func compute(name string, k, m int, seconds float64) (*Measurement, error) {
	var step func() (bytes int, err error)
	switch name {
	case "memory-copy":
		step = copySteps()
	case "crc32c":
		step = checksumSteps()
	case "encode":
		coder, err := erasure.For(layout.Geometry{K: uint8(k), M: uint8(m)})
		if err != nil {
			return nil, err
		}
		step = encodeSteps(coder, k, m)
	default:
		return nil, errs.New(errs.NotFound, "compute", "no ceiling %q", name)
	}
	r := NewRecorder(seconds)
	r.Start()
	for end := r.begin.Add(time.Duration(seconds * float64(time.Second))); time.Now().Before(end); {
		began := time.Now()
		n, err := step()
		if err != nil {
			return nil, err
		}
		r.Add(began, n)
	}
	t, err := r.Measurement()
	return &t, err
}

// copySteps returns a step that copies one MiB between buffers that are too large to be cached.
func copySteps() func() (int, error) {
	from, to := make([]byte, computeBytes), make([]byte, computeBytes)
	newContent().fill(from, 0, 1)
	copy(to, from) // fault in the destination's pages
	at := 0
	return func() (int, error) {
		n := copy(to[at:at+cases.MiB], from[at:at+cases.MiB])
		at = (at + cases.MiB) % computeBytes
		return n, nil
	}
}

// checksumSteps returns a step that checksums one MiB, block by block.
func checksumSteps() func() (int, error) {
	from, table := make([]byte, computeBytes), crc32.MakeTable(crc32.Castagnoli)
	newContent().fill(from, 0, 1)
	at, sum := 0, uint32(0)
	return func() (int, error) {
		for b := range cases.MiB / layout.BlockSize {
			sum ^= crc32.Checksum(from[at+b*layout.BlockSize:][:layout.BlockSize], table)
		}
		at = (at + cases.MiB) % computeBytes
		return cases.MiB, nil
	}
}

// encodeSteps returns a step that encodes one full stripe. Only the data bytes are counted.
func encodeSteps(coder *erasure.Coder, k, m int) func() (int, error) {
	units := make([][]byte, k+m)
	for i := range units {
		units[i] = make([]byte, cases.MiB)
	}
	for i := range k {
		newContent().fill(units[i], int64(i)*cases.MiB, 1)
	}
	return func() (int, error) { return k * cases.MiB, coder.Encode(units) }
}
