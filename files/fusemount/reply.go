package fusemount

import "github.com/hanwen/go-fuse/v2/fuse"

// reply is a fuse.ReadResult that hands prefetched data to the kernel without copying it.
type reply struct {
	ahead *readAhead
	size  int
	parts [][]byte
	held  []*prefetch // held[i] holds parts[i]; a further part is the end of the request's buffer
}

func (r *reply) Size() int { return r.size }

// Bytes makes a copy, which the server avoids by not calling it.
func (r *reply) Bytes(buf []byte) ([]byte, fuse.Status) {
	buf = buf[:0]
	for _, p := range r.parts {
		buf = append(buf, p...)
	}
	return buf, fuse.OK
}

func (r *reply) Done() {
	for i, c := range r.held {
		r.ahead.release(c, len(r.parts[i]))
	}
	r.held = nil
}
