package buffer

// Vec is one logical buffer in several pieces.
type Vec [][]byte

// Size returns the total length.
func (v Vec) Size() (n int) {
	for _, p := range v {
		n += len(p)
	}
	return n
}

// Slice appends the pieces of [off, off+n) to dst.
func (v Vec) Slice(dst [][]byte, off, n int) [][]byte {
	for _, p := range v {
		if n == 0 {
			break
		}
		if off >= len(p) {
			off -= len(p)
			continue
		}
		part := p[off:min(len(p), off+n)]
		dst = append(dst, part)
		off, n = 0, n-len(part)
	}
	return dst
}

// CopyAt copies src to offset off.
func (v Vec) CopyAt(src []byte, off int) {
	for _, p := range v {
		if len(src) == 0 {
			return
		}
		if off >= len(p) {
			off -= len(p)
			continue
		}
		n := copy(p[off:], src)
		src, off = src[n:], 0
	}
}

// ReadAt fills dst from offset off.
func (v Vec) ReadAt(dst []byte, off int) {
	for _, p := range v {
		if len(dst) == 0 {
			return
		}
		if off >= len(p) {
			off -= len(p)
			continue
		}
		dst = dst[copy(dst, p[off:]):]
		off = 0
	}
}

// Zero clears [off, off+n).
func (v Vec) Zero(off, n int) {
	var parts [8][]byte
	for _, p := range v.Slice(parts[:0], off, n) {
		clear(p)
	}
}
