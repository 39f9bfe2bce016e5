package fusemount

import (
	"bytes"
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
)

// counted is a Source that counts what is read from it.
type counted struct {
	data         []byte
	reads, bytes *atomic.Int64
}

func (c counted) ReadAt(_ context.Context, p []byte, offset int64) (int, error) {
	n := copy(p, c.data[offset:])
	c.reads.Add(1)
	c.bytes.Add(int64(n))
	return n, nil
}

func (c counted) Prefetch(ctx context.Context, p []byte, offset int64) error {
	_, err := c.ReadAt(ctx, p, offset)
	return err
}

// prefetching returns a function that reads and checks a range of the nth file, which is the data from byte n on.
// At the end of the test, all files together must have cost at most so many requests and 50 MiB.
func prefetching(t *testing.T, size int, mostReads int64) func(file, at, n int) {
	data := make([]byte, size)
	rand.NewChaCha8([32]byte{}).Read(data)
	var reads, fetched atomic.Int64
	a := newReadAhead(func() (context.Context, context.CancelFunc) { return context.WithCancel(context.Background()) })
	t.Cleanup(func() {
		if a.running.Wait(); reads.Load() > mostReads || fetched.Load() > 50<<20 {
			t.Errorf("reading 48 MiB took %d requests for %d MiB", reads.Load(), fetched.Load()>>20)
		}
	})
	return func(file, at, n int) {
		content, buf := data[file:], make([]byte, n)
		result, err := a.Read(t.Context(), File{ID: uint64(file + 1), Size: int64(len(content)), Source: counted{content, &reads, &fetched}}, buf, int64(at))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := result.Bytes(buf)
		if result.Done(); !bytes.Equal(got, content[at:min(at+n, len(content))]) {
			t.Fatalf("file %d has other data at %d", file, at)
		}
	}
}

func TestSequentialReadersShareLargePrefetches(t *testing.T) {
	const size, step = 24<<20 + 123, 252 << 10 // some reads span two chunks
	read := prefetching(t, size, 64)
	for at := 0; at < size; at += step {
		read(0, at, step)
		read(1, at, step)
	}
}

// memcpy may copy each tensor of a mapped model from its end, and a page fault then asks for 132 KiB.
func TestBackwardCopiesArePrefetchedOnce(t *testing.T) {
	const tensor, step, size = 16 << 20, 132 << 10, 48<<20 + 5000
	read := prefetching(t, size, 130)
	for first := 0; first < size; first += tensor {
		for end := min(first+tensor, size); end > first; end -= step {
			at := max(first, end-step)
			read(0, at, end-at)
		}
	}
}
