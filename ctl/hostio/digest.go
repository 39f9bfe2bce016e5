package hostio

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"hash"
	"sync"

	"github.com/zeebo/xxh3"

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

// Checksum names a hash of a copy's bytes, holes included.
type Checksum string

// XXH128 keeps up with any copy, and detects accidents. SHA256 withstands forgery too, but cannot be divided among cores.
const (
	NoChecksum Checksum = ""
	XXH128     Checksum = "xxh128"
	SHA256     Checksum = "sha256"
)

// xxh128 is a hash.Hash whose sum is that of `xxhsum -H2`.
type xxh128 struct{ *xxh3.Hasher }

func (h xxh128) Sum(b []byte) []byte {
	sum := h.Sum128().Bytes()
	return append(b, sum[:]...)
}

// digest computes a Checksum on a goroutine of its own. The zero value computes nothing.
type digest struct {
	sum     hash.Hash
	hashing sync.WaitGroup
}

func newDigest(kind Checksum) digest {
	switch kind {
	case XXH128:
		return digest{sum: xxh128{xxh3.New()}}
	case SHA256:
		return digest{sum: sha256.New()}
	}
	return digest{}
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
