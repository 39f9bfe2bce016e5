package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"

	"strake/ctl/hostio"
)

const (
	// chunk is the size of the largest read or write.
	chunk = 4 << 20
	// The reads or writes in flight are limited by their bytes and by their number.
	maxFlightBytes = 8 * chunk
	maxFlights     = 128
	// holeStep is how much of a hole is hashed between two reports of progress.
	holeStep = 16 << 20
)

// digest is the SHA-256 of a copy, holes included. The zero value computes nothing.
type digest struct{ sum hash.Hash }

func newDigest(wanted bool) digest {
	if !wanted {
		return digest{}
	}
	return digest{sha256.New()}
}

func (d digest) data(p []byte) {
	if d.sum != nil {
		d.sum.Write(p)
	}
}

// step returns how much of a hole of n bytes to process at once.
func (d digest) step(n int64) int64 {
	if d.sum == nil {
		return n
	}
	return min(n, holeStep)
}

// hole adds a step of zeros. A step is short, so it is not interrupted.
func (d digest) hole(n int64) {
	if d.sum != nil {
		_ = hostio.WriteZeros(context.Background(), d.sum, n) // a hash never fails
	}
}

// String returns the digest of the bytes so far in hex, or "" if none is computed.
func (d digest) String() string {
	if d.sum == nil {
		return ""
	}
	return hex.EncodeToString(d.sum.Sum(nil))
}
