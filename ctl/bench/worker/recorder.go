package worker

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"strake/internal/errs"
)

const (
	longestLatency = int64(60 * time.Second) // ns; longer latencies are clamped to this
	latencyDigits  = 3
	// TimelineStep is the resolution of the throughput timeline.
	TimelineStep = 100 * time.Millisecond
	maxTimeline  = 36000 // steps: an hour
)

// NewHistogram returns a histogram for latencies in nanoseconds.
func NewHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(1, longestLatency, latencyDigits)
}

// recorder collects the measurements of all slots of one run.
type recorder struct {
	begin time.Time

	mu       sync.Mutex
	hist     *hdrhistogram.Histogram // guarded by mu
	bytes    int64                   // guarded by mu
	ops      int64                   // guarded by mu
	last     time.Time               // guarded by mu: when the last operation ended
	gap      Span                    // guarded by mu: the longest interval between two completions
	slowest  Span                    // guarded by mu: the longest operation
	timeline []int64                 // guarded by mu: bytes by TimelineStep
	verified int64                   // guarded by mu: whole blocks compared
	unserved int64                   // guarded by mu: scheduled operations that did not start in time
}

func NewRecorder(seconds float64) *recorder {
	steps := min(maxTimeline, int(seconds/TimelineStep.Seconds())+64)
	return &recorder{hist: NewHistogram(), timeline: make([]int64, 0, steps)}
}

// Start sets the start time of the measurement.
func (r *recorder) Start() { r.begin, r.last = time.Now(), time.Now() }

// Add records an operation of n bytes that started at began and has just completed.
func (r *recorder) Add(began time.Time, n int) {
	now := time.Now()
	step := int(now.Sub(r.begin) / TimelineStep)
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.hist.RecordValue(min(max(1, int64(now.Sub(began))), longestLatency))
	r.bytes += int64(n)
	r.ops++
	if now.After(r.last) {
		if now.Sub(r.last) > r.gap.Length() {
			r.gap = Span{r.last, now}
		}
		r.last = now
	}
	if now.Sub(began) > r.slowest.Length() {
		r.slowest = Span{began, now}
	}
	for len(r.timeline) <= step && step < maxTimeline {
		r.timeline = append(r.timeline, 0)
	}
	if step < maxTimeline {
		r.timeline[step] += int64(n)
	}
}

// addMissed records an operation that was scheduled for due and has not started. Its latency is at least the
// time since then, and omitting it would make the results look better than they are.
func (r *recorder) addMissed(due time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	_ = r.hist.RecordValue(min(max(1, int64(time.Since(due))), longestLatency))
	r.unserved++
}

func (r *recorder) addVerified() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.verified++
}

// Measurement is the result of a run, as a worker reports it.
type Measurement struct {
	Bytes    int64
	Ops      int64
	Seconds  float64
	Hist     string // HdrHistogram V2, compressed, base64; nanoseconds
	Gap      Span   // the longest interval without a completion
	Slowest  Span   // the longest operation
	Timeline []int64
	Verified int64
	Unserved int64 // operations of an open loop that never started

	Copied        uint64 // payload bytes that went through a buffer of the client
	SystemCalls   uint64 // on the client's connections
	Allocations   uint64 // by the worker, including its own loop
	DegradedReads uint64
	HedgedReads   uint64
	Requests      uint64 // shard requests issued by reads
	ExtraRequests uint64 // the subset of Requests sent in place of requests to other shards
	ExtraBytes    uint64 // bytes that ExtraRequests asked for
}

func (r *recorder) Measurement() (Measurement, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	encoded, err := r.hist.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	if err != nil {
		return Measurement{}, errs.As(err, errs.Internal, "encode latencies")
	}
	return Measurement{Bytes: r.bytes, Ops: r.ops, Seconds: r.last.Sub(r.begin).Seconds(), Hist: string(encoded),
		Gap: r.gap, Slowest: r.slowest, Timeline: r.timeline, Verified: r.verified, Unserved: r.unserved}, nil
}

// Histogram decodes the latencies. The library's encoding is already base64.
func (t Measurement) Histogram() (*hdrhistogram.Histogram, error) {
	h, err := hdrhistogram.Decode([]byte(t.Hist))
	if err != nil {
		return nil, errs.As(err, errs.Internal, "decode latencies")
	}
	return h, nil
}
