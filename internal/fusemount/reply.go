package fusemount

import "github.com/hanwen/go-fuse/v2/fuse"

// reply is a fuse.ReadResult that hands prefetched data to the kernel without copying it.
type reply struct {
	ahead  *readAhead
	size   int
	parts  [][]byte
	chunks []*chunk // chunks[i] holds parts[i]; a further part is the end of the request's buffer
}

func (r *reply) Size() int { return r.size }

// Slices is what go-fuse prefers to Bytes. It calls Done after it has written them.
func (r *reply) Slices() ([][]byte, fuse.Status) { return r.parts, fuse.OK }

// Bytes must copy, because go-fuse may use its result after Done.
func (r *reply) Bytes(buf []byte) ([]byte, fuse.Status) {
	buf = buf[:0]
	for _, p := range r.parts {
		buf = append(buf, p...)
	}
	return buf, fuse.OK
}

func (r *reply) Done() {
	for i, c := range r.chunks {
		r.ahead.release(c, len(r.parts[i]))
	}
	r.chunks = nil
}
