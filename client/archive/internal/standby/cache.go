package standby

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"

	"strake/client/archive/internal/versions"
	"strake/proto/pb"
)

// maxExpandedBytes bounds a cache after it is decompressed.
const maxExpandedBytes = 128 << 20

// A manifest never changes, so a job needs to read only those that no earlier job has read. The leader keeps their summaries in
// memory, as gzipped JSON, and passes them from job to job. A summary without a kind represents the mark of
// an aborted draft.

// encodeCache leaves out the oldest summaries if the cache would exceed the size that the leader accepts.
func encodeCache(list []versions.Archive) []byte {
	for ; ; list = list[len(list)/8+1:] {
		var out bytes.Buffer
		w := gzip.NewWriter(&out)
		_ = json.NewEncoder(w).Encode(list) // All its types can be encoded, and a buffer never fails.
		_ = w.Close()
		if out.Len() <= pb.MaxCacheBytes {
			return out.Bytes()
		}
	}
}

// decodeCache returns the summaries by the IDs of their manifests, or none if it cannot read them.
func decodeCache(p []byte) map[string]versions.Archive {
	var list []versions.Archive
	r, err := gzip.NewReader(bytes.NewReader(p))
	if err != nil || json.NewDecoder(io.LimitReader(r, maxExpandedBytes)).Decode(&list) != nil {
		return nil
	}
	byRoot := map[string]versions.Archive{}
	for _, a := range list {
		byRoot[a.Root] = a
	}
	return byRoot
}
