package volumecmd

import (
	"fmt"
	"io"

	"strake/internal/layout"
)

const noSHA256Help = "do not compute the SHA-256, which takes time in proportion to the size, holes included"

// CopyResult is the result of an import or export.
type CopyResult struct {
	Volume   string   `json:"volume"`
	Bytes    int64    `json:"bytes"`
	SHA256   string   `json:"sha256,omitempty"`
	Seconds  float64  `json:"seconds"`
	Flushed  int64    `json:"flushed_bytes,omitempty"`
	Degraded uint64   `json:"degraded_reads"`
	Complete bool     `json:"complete"`                     // false means a signal stopped it before the source ended, or the copy has gaps
	Created  int64    `json:"created_size_bytes,omitempty"` // the volume's size after import --create
	Notes    []string `json:"notes,omitempty"`
	gaps

	unhashed int64 // bytes of holes for which the SHA-256 was omitted
}

func (c CopyResult) text(w io.Writer, verb string) {
	fmt.Fprintf(w, "%s %d bytes (%s) in %.1f s, %s/s\n", verb, c.Bytes, layout.SizeText(uint64(c.Bytes)), c.Seconds,
		layout.SizeText(uint64(min(float64(c.Bytes)/max(c.Seconds, 1e-3), 1<<63))))
	if c.SHA256 != "" {
		fmt.Fprintf(w, "sha256 %s\n", c.SHA256)
	}
	if c.unhashed > 0 {
		fmt.Fprintf(w, "checksum omitted: hashing %s of holes is slow (-o json computes it)\n", layout.SizeText(uint64(c.unhashed)))
	}
	if c.Degraded > 0 {
		fmt.Fprintf(w, "degraded reads (decoded from other shards because one was slow, unavailable or corrupt): %d\n", c.Degraded)
	}
	c.list(w)
}

// wantsSHA256 decides whether to hash a copy that has the given bytes of holes. If hashing is skipped
// because of the holes, unhashed is their size.
func (a *app) wantsSHA256(declined bool, holes int64) (wanted bool, unhashed int64) {
	if !declined && !a.JSON() && holes > maxHashedHoles {
		return false, holes
	}
	return !declined, 0
}
