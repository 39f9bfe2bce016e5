package replay

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"strake/ctl/profile"
	"strake/ctl/profile/iotrace"
	"strake/internal/layout"
)

// Result is what a replay measured.
type Result struct {
	Trace         string   `json:"trace"`
	Format        string   `json:"format"`
	Warnings      []string `json:"warnings"`
	K             int      `json:"k"`
	M             int      `json:"m"`
	Class         string   `json:"class"`
	Speed         float64  `json:"speed"` // 0 means without pauses
	Depth         int      `json:"depth"`
	PreparedBytes int64    `json:"prepared_bytes"`
	Requests      int64    `json:"requests"`
	Seconds       float64  `json:"seconds"`
	TraceSeconds  float64  `json:"trace_seconds"`
	Read          Figures  `json:"read"`
	Write         Figures  `json:"write"`
	Flush         Figures  `json:"flush"`
	Discard       Figures  `json:"discard"`
	// StartDelay is how long after their scheduled time requests were sent. It is nil for a replay without
	// pauses.
	StartDelay *profile.Latency `json:"start_delay"`
}

// Figures describe the requests of one type.
type Figures struct {
	Requests     int64            `json:"requests"`
	Bytes        int64            `json:"bytes"`
	IOPS         float64          `json:"iops"`
	MiBPerS      float64          `json:"mib_per_s"`
	Latency      *profile.Latency `json:"latency"`
	TraceLatency *profile.Latency `json:"trace_latency"`
}

func newResult(p *player, took time.Duration, prepared int64, recorded *profile.Profile) *Result {
	r := &Result{Trace: recorded.Trace, Format: recorded.Format, Warnings: recorded.Warnings, Speed: p.speed, Depth: p.depth, PreparedBytes: prepared,
		Seconds: max(took, time.Microsecond).Seconds(), TraceSeconds: recorded.Seconds, StartDelay: p.late.Latency()}
	figures := func(op iotrace.Op, before *profile.Latency) Figures {
		t := &p.ops[op]
		r.Requests += t.requests
		return Figures{t.requests, t.bytes, float64(t.requests) / r.Seconds, float64(t.bytes) / r.Seconds / (1 << 20), t.latency.Latency(), before}
	}
	r.Read, r.Write = figures(iotrace.OpRead, recorded.Read.Latency), figures(iotrace.OpWrite, recorded.Write.Latency)
	r.Flush, r.Discard = figures(iotrace.OpFlush, recorded.Flush.Latency), figures(iotrace.OpDiscard, recorded.Discard.Latency)
	return r
}

// Text writes the result for a terminal.
func (r *Result) Text(w io.Writer) {
	fmt.Fprintf(w, "replayed %s of %s in %.2f s", layout.CountText(uint64(r.Requests), "request", "requests"), profile.Printable(r.Trace), r.Seconds)
	if r.TraceSeconds > 0 {
		fmt.Fprintf(w, "; the trace took %.2f s", r.TraceSeconds)
	}
	pace := "without pauses"
	if r.Speed > 0 {
		pace = fmt.Sprintf("speed %g", r.Speed)
	}
	fmt.Fprintf(w, "\n%d+%d, class %s, %s, depth up to %d\n", r.K, r.M, r.Class, pace, r.Depth)
	for _, warning := range r.Warnings {
		fmt.Fprintln(w, "warning:", warning)
	}
	t := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "\n\tREQUESTS\tMIB/S\tIOPS\tP50\tP90\tP99\tP99.9\tMAX")
	latencyRow := func(lead string, l *profile.Latency) {
		if l != nil {
			fmt.Fprintln(t, lead+"\t"+strings.Join(l.Cells(), "\t"))
		}
	}
	names := []string{"read", "write", "flush", "discard"}
	for i, f := range []Figures{r.Read, r.Write, r.Flush, r.Discard} {
		latencyRow(fmt.Sprintf("%s\t%d\t%.1f\t%.0f", names[i], f.Requests, f.MiBPerS, f.IOPS), f.Latency)
		latencyRow("  in the trace\t\t\t", f.TraceLatency)
	}
	latencyRow("start delay\t\t\t", r.StartDelay)
	t.Flush()
}
