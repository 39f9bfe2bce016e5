package agent

import (
	"testing"

	wire "strake/proto/agent"
)

// The cache splits each read into its slots, which must not hide the stream.
func TestAStreamThroughTheAgentIsReadAhead(t *testing.T) {
	t.Parallel()
	const request = 1 << 20
	for _, cacheBytes := range []int64{0, 32 << 20} {
		a, data := startNode(t, cacheBytes).connect(""), randomBytes(16<<20)
		a.tag("v", "v1", 0, data)
		h := a.open(wire.Open{Name: "v@v1"})
		for at := 0; at < len(data); at += request {
			a.expect(h, at, data[at:][:request])
		}
		var ahead uint64
		a.server.mu.Lock()
		for s := range a.server.sessions {
			if v, err := held[*volume](s, h.Handle); err == nil {
				ahead += v.Stats().AheadUsed
			}
		}
		a.server.mu.Unlock()
		if ahead < uint64(len(data))/4 {
			t.Errorf("with a cache of %d bytes, %d of %d bytes were read ahead", cacheBytes, ahead, len(data))
		}
	}
}
