package profile

// Profile describes a workload. Shares are from 0 to 1. What a trace does not record is nil.
type Profile struct {
	Trace    string   `json:"trace"`
	Format   string   `json:"format"`
	Requests int64    `json:"requests"` // reads, writes, flushes and discards
	Failed   int64    `json:"failed_requests"`
	Seconds  float64  `json:"seconds"` // 0 means the trace has no times
	CutShort bool     `json:"cut_short"`
	Warnings []string `json:"warnings"`

	Read    Direction `json:"read"`
	Write   Direction `json:"write"`
	Flush   Others    `json:"flush"`
	Discard Others    `json:"discard"`

	ReadShare      float64    `json:"read_share"` // of reads and writes
	ReadShareBytes float64    `json:"read_share_of_bytes"`
	Depth          *Depth     `json:"depth"`
	WorkingSet     WorkingSet `json:"working_set"`
	Timeline       *Timeline  `json:"timeline"`
	FileCount      int        `json:"file_count"`
	Files          []File     `json:"files"` // those with the most bytes

	Recommendation Recommendation `json:"recommendation"`

	windows timeline // the windows in which peaks and bursts are measured
}

// Direction describes the reads or the writes.
type Direction struct {
	Requests    int64    `json:"requests"`
	Bytes       int64    `json:"bytes"`
	IOPS        float64  `json:"iops"`
	MiBPerS     float64  `json:"mib_per_s"`
	PeakMiBPerS float64  `json:"peak_mib_per_s"`
	Sizes       Sizes    `json:"sizes"`
	Sequential  float64  `json:"sequential_share"`
	Strided     float64  `json:"strided_share"`
	Aligned     float64  `json:"aligned_share"` // to 4 KiB, at both ends
	Latency     *Latency `json:"latency"`
	Bursts      *Bursts  `json:"bursts"` // also nil for a steady load
}

// Others describes the flushes or the discards.
type Others struct {
	Requests int64    `json:"requests"`
	Bytes    int64    `json:"bytes"`
	Latency  *Latency `json:"latency"`
}

// File is the load on one file, device or volume.
type File struct {
	Name       string `json:"name"`
	Requests   int64  `json:"requests"`
	ReadBytes  int64  `json:"read_bytes"`
	WriteBytes int64  `json:"write_bytes"`
}

const (
	kib = 1 << 10
	mib = 1 << 20
	gib = 1 << 30
)

// ratio returns a/b, or 0 if b is 0.
func ratio[A, B ~int | ~int64 | ~float64](a A, b B) float64 {
	if b == 0 {
		return 0
	}
	return float64(a) / float64(b)
}

// mix hashes a position in a file, with the finalizer of SplitMix64.
func mix(file int32, position int64) uint64 {
	h := uint64(position) + uint64(file+1)*0x9e3779b97f4a7c15
	h = (h ^ h>>30) * 0xbf58476d1ce4e5b9
	h = (h ^ h>>27) * 0x94d049bb133111eb
	return h ^ h>>31
}
