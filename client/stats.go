package client

import (
	"io"
	"time"

	"strake/client/stats"
)

// Measurements. Package [strake/client/stats] documents their fields and methods.
type (
	VolumeStats = stats.Volume     // what one handle has done; see Volume.Stats
	Meter       = stats.Meter      // counts operations by volume and class; see Config.Meter
	Usage       = stats.Usage      // a Meter's counts for one volume and class
	Operations  = stats.Operations // the counts for one kind of call
	Trace       = stats.Trace      // records every operation; see Config.Trace
	TraceOp     = stats.Op         // the type of a traced operation
	TraceRecord = stats.Record     // one operation of a trace
)

// The operations in a trace.
const (
	TraceRead  = stats.Read
	TraceWrite = stats.Write
	TraceFlush = stats.Flush
	TraceClear = stats.Clear // discard, or zeroes without payload
)

// NewTrace starts a trace that writes to w.
func NewTrace(w io.Writer) *Trace { return stats.NewTrace(w) }

// ReadTrace calls visit for each record of a trace; see [stats.ReadTrace].
func ReadTrace(r io.Reader, visit func(TraceRecord) error) (began time.Time, err error) {
	return stats.ReadTrace(r, visit)
}

// BucketEnd returns the upper bound of bucket i of Operations.Times.
func BucketEnd(i int) time.Duration { return stats.BucketEnd(i) }
