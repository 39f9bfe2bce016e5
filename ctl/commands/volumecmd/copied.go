package volumecmd

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"strake/ctl/hostio"
	"strake/internal/layout"
)

// checksumHelp ends the help of the commands that copy a volume.
const checksumHelp = `The result has the XXH128 checksum of all bytes, as "xxhsum -H2" prints it, unless holes exceed 16 GiB.
--sha256 gives the sum of "sha256sum" instead, which limits the copy to the pace of one core.`

// checksumFlags choose the checksum of a copy.
type checksumFlags struct{ sha256, noSHA256 bool }

func (f *checksumFlags) add(c *cobra.Command) {
	c.Flags().BoolVar(&f.sha256, "sha256", false, "compute the SHA-256, which takes time in proportion to the size, holes included")
	c.Flags().BoolVar(&f.noSHA256, "no-sha256", false, "do not compute the SHA-256 (the default)")
	c.MarkFlagsMutuallyExclusive("sha256", "no-sha256")
}

// choose returns the checksum for a copy that has the given bytes of holes. If there is none because of
// the holes, unhashed is their size.
func (f checksumFlags) choose(holes int64) (kind hostio.Checksum, unhashed int64) {
	switch {
	case f.sha256:
		return hostio.SHA256, 0
	case holes > maxHashedHoles:
		return hostio.NoChecksum, holes
	}
	return hostio.XXH128, 0
}

// CopyResult is the result of an import or export.
type CopyResult struct {
	Volume   string   `json:"volume"`
	Bytes    int64    `json:"bytes"`
	XXH128   string   `json:"xxh128,omitempty"`
	SHA256   string   `json:"sha256,omitempty"`
	Seconds  float64  `json:"seconds"`
	Flushed  int64    `json:"flushed_bytes,omitempty"`
	Degraded uint64   `json:"degraded_reads"`
	Complete bool     `json:"complete"`                     // false means a signal stopped it before the source ended, or the copy has gaps
	Created  int64    `json:"created_size_bytes,omitempty"` // the volume's size after import --create
	Notes    []string `json:"notes,omitempty"`
	gaps

	unhashed int64 // bytes of holes for which the checksum was omitted
}

func (c *CopyResult) setChecksum(kind hostio.Checksum, sum string) {
	if kind == hostio.SHA256 {
		c.SHA256 = sum
	} else {
		c.XXH128 = sum
	}
}

func (c CopyResult) text(w io.Writer, verb string) {
	fmt.Fprintf(w, "%s %d bytes (%s) in %.1f s, %s/s\n", verb, c.Bytes, layout.SizeText(uint64(c.Bytes)), c.Seconds,
		layout.SizeText(uint64(min(float64(c.Bytes)/max(c.Seconds, 1e-3), 1<<63))))
	if c.XXH128 != "" {
		fmt.Fprintf(w, "xxh128 %s\n", c.XXH128)
	}
	if c.SHA256 != "" {
		fmt.Fprintf(w, "sha256 %s\n", c.SHA256)
	}
	if c.unhashed > 0 {
		fmt.Fprintf(w, "checksum omitted: hashing %s of holes is slow\n", layout.SizeText(uint64(c.unhashed)))
	}
	if c.Degraded > 0 {
		fmt.Fprintf(w, "degraded reads (decoded from other shards because one was slow, unavailable or corrupt): %d\n", c.Degraded)
	}
	c.list(w)
}
