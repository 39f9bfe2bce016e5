package hostio

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"sync"

	"strake/internal/membudget"
)

const (
	// chunk is the size of the largest read or write.
	chunk = 4 << 20
	// The reads or writes in flight are limited by their number, and by their bytes: see reserveWindow.
	minChunks   = 8
	maxInFlight = 128
	// holeStep is how much of a hole is hashed between two reports of progress.
	holeStep = 16 << 20
)

// reserveWindow returns how many bytes a copy may have in flight until it calls release.
func reserveWindow() (bytes int, release func()) {
	chunks, release := membudget.ReserveCopyWindow(minChunks, chunk)
	return chunks * chunk, release
}

// digest is the SHA-256 of a copy, holes included. The zero value computes nothing.
// One SHA-256 cannot be divided among cores, but it runs on a goroutine of its own.
type digest struct {
	sum     hash.Hash
	hashing sync.WaitGroup
}

func newDigest(wanted bool) digest {
	if !wanted {
		return digest{}
	}
	return digest{sum: sha256.New()}
}

// data starts to add p, which must not change until the next call of data or wait has returned.
func (d *digest) data(p []byte) {
	if d.sum != nil {
		d.wait()
		d.hashing.Go(func() { d.sum.Write(p) })
	}
}

func (d *digest) wait() { d.hashing.Wait() }

// step returns how much of a hole of n bytes to process at once.
func (d *digest) step(n int64) int64 {
	if d.sum == nil {
		return n
	}
	return min(n, holeStep)
}

// hole hashes n zeros. n is at most one step, which is short enough to need no cancellation.
func (d *digest) hole(n int64) {
	if d.sum != nil {
		d.wait()
		_ = WriteZeros(context.Background(), d.sum, n) // a hash never fails
	}
}

// String returns the digest of the bytes so far in hex, or "" if none is computed.
func (d *digest) String() string {
	if d.sum == nil {
		return ""
	}
	d.wait()
	return hex.EncodeToString(d.sum.Sum(nil))
}
