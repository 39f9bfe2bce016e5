package oracle

import (
	"maps"

	"strake/client/simclient"
	"strake/internal/layout"
)

// P8: an open or a refresh shows every write that was flushed before it began. The checks in reads.go cannot see
// a violation, because they compare a reader's blocks with the part of the log that the reader itself has loaded.

// NoteFlushed records that a volume's writer has flushed all stripes up to seq.
func (o *Oracle) NoteFlushed(v layout.VolumeID, seq layout.Seq) {
	o.flushed[v] = max(o.flushed[v], seq)
}

// FlushedSeqs has the last flushed seq of each volume, at some instant.
type FlushedSeqs map[layout.VolumeID]layout.Seq

// FlushedNow returns what a reader that begins now must see.
func (o *Oracle) FlushedNow() FlushedSeqs { return maps.Clone(o.flushed) }

// CheckFresh checks a reader whose open or refresh has just succeeded, and which began at the instant of before.
func (o *Oracle) CheckFresh(v *simclient.Volume, before FlushedSeqs) {
	if v.Applied() < before[v.ID] {
		o.Fail("P8: volume %d: a reader shows the log up to seq %d, but seq %d was flushed before it began", v.ID, v.Applied(), before[v.ID])
	}
}
