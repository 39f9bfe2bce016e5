package buffer

import "testing"

func TestABufferGoesBackWithItsLastReference(t *testing.T) {
	const maxPiece = smallestBuffer << (bufferClasses - 1)
	var p Pool
	for _, n := range []int{1, smallestBuffer - 1, smallestBuffer, smallestBuffer + 1, maxPiece - 1, maxPiece, maxPiece + 4096} {
		b := p.Get(n)
		if len(b.Bytes) < n || len(b.Bytes) > 2*max(n, smallestBuffer) || (b.home != nil) != (n <= maxPiece) {
			t.Errorf("%d bytes: a buffer of %d, kept: %v", n, len(b.Bytes), b.home != nil)
		}
		b.Retain()
		b.Release()
		if b.refs.Load() != 1 {
			t.Errorf("%d references", b.refs.Load())
		}
		b.Release()
	}
}
