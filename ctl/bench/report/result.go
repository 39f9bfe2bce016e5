package report

import (
	"math"
	"slices"
	"strings"
	"time"

	"strake/ctl/bench/cases"
)

// Result is the output of a benchmark. The JSON names and their meanings are stable, but new ones may be added.
type Result struct {
	Cell    CellInfo  `json:"cell"`
	Machine Machine   `json:"machine"`
	Run     RunInfo   `json:"run"`
	Cases   []Outcome `json:"cases"`
	Faults  []Fault   `json:"faults,omitempty"`
	Gaps    []Gap     `json:"gaps,omitempty"`
}

// CellInfo describes the cell that was measured.
type CellInfo struct {
	K            int    `json:"k"`
	M            int    `json:"m"`
	ChunkServers int    `json:"chunk_servers"`
	Sync         string `json:"sync"`
	PageCache    string `json:"page_cache"`
	Emulated     string `json:"emulated_device"`   // empty means no emulation
	Address      string `json:"address,omitempty"` // set for an existing cell
	Counted      int    `json:"servers_counted"`   // servers whose CPU time is included in the metrics
}

// Machine describes the machine on which the benchmark ran.
type Machine struct {
	Cores          int     `json:"cores"`
	OtherCoresBusy float64 `json:"other_cores_busy"` // over the whole bench, idle stretches included
	Processor      string  `json:"processor"`
	Kernel         string  `json:"kernel"`
	MemoryMiB      int     `json:"memory_mib"`
	Go             string  `json:"go"`
}

// RunInfo describes how the benchmark was run.
type RunInfo struct {
	Command    string    `json:"command"`
	Version    string    `json:"version"`
	Commit     string    `json:"commit"`
	At         time.Time `json:"at"`
	Seconds    float64   `json:"seconds"`
	Repeat     int       `json:"repeat"`
	Seed       uint64    `json:"seed"`
	WorkingSet int64     `json:"working_set_bytes"`
	WriteSet   int64     `json:"write_set_bytes"`
	Notes      []string  `json:"notes,omitempty"`
}

// Outcome is the result of one case. Each metric is the median of its runs.
type Outcome struct {
	Name       string `json:"name"`
	BlockBytes int64  `json:"block_bytes"`
	QueueDepth int    `json:"queue_depth"` // per client
	Clients    int    `json:"clients"`
	Figures
	CeilingCase string `json:"ceiling_case"`
	// The rate, p50 and p99 of a case with a stopped or slow server, relative to the same case in the same
	// benchmark with all servers healthy. They are 0 if the healthy case was not run.
	RateToHealthy float64 `json:"rate_to_healthy,omitempty"`
	P50ToHealthy  float64 `json:"p50_to_healthy,omitempty"`
	P99ToHealthy  float64 `json:"p99_to_healthy,omitempty"`
	// The rate and the CPU time per operation of an aged-* or large-* case, relative to the same case on the
	// first volume.
	RateToBase float64 `json:"rate_to_base,omitempty"`
	CPUToBase  float64 `json:"cpu_to_base,omitempty"`
	// WorkingSet is how many bytes a read case ranges over.
	WorkingSet int64 `json:"working_set_bytes,omitempty"`
	// HarmedShare is the stopped or slow server's share of the data in the volume that is read.
	HarmedShare float64 `json:"harmed_data_share,omitempty"`

	Min *Figures `json:"min,omitempty"`
	Max *Figures `json:"max,omitempty"`
	// Quantiles are [percent, microseconds] pairs from the run with the median p50.
	Quantiles [][2]float64 `json:"quantiles_us"`
}

// Figures are the metrics of one run of a case.
type Figures struct {
	Bytes          float64 `json:"bytes"`
	Ops            float64 `json:"ops"`
	Seconds        float64 `json:"seconds"`
	MiBPerS        float64 `json:"mib_per_s"`
	IOPS           float64 `json:"iops"`
	P50            float64 `json:"p50_us"`
	P90            float64 `json:"p90_us"`
	P99            float64 `json:"p99_us"`
	P999           float64 `json:"p999_us"`
	Worst          float64 `json:"max_us"`
	RatioToCeiling float64 `json:"ratio_to_ceiling"`
	// RatioToDisk is the rate relative to direct I/O on the cell's disk, for a cold read or a sequential write
	// (with its parity). It is 0 if it was not measured.
	RatioToDisk   float64 `json:"ratio_to_disk"`
	CPUPerGiB     float64 `json:"cpu_s_per_gib"`
	CPUPerOp      float64 `json:"cpu_us_per_op"`
	Copied        float64 `json:"copied_bytes_per_byte"`    // bytes that the client copies between socket and caller
	Device        float64 `json:"device_bytes_per_byte"`    // device bytes written per client byte written, or read per client byte read
	FromDisk      float64 `json:"disk_read_bytes_per_byte"` // for reads: what the kernel read from block devices for the chunk servers
	PeakMemory    float64 `json:"peak_rss_mib"`             // all processes
	DegradedReads float64 `json:"degraded_reads"`
	HedgedReads   float64 `json:"hedged_reads"`
	ExtraRequests float64 `json:"extra_requests_per_request"` // requests sent in place of requests to other shards, relative to all other requests
	ExtraBytes    float64 `json:"extra_bytes_per_byte"`       // bytes that the extra requests asked for
	RatioToOne    float64 `json:"ratio_to_one_client"`        // the clients' combined rate relative to one client's; 0 if there is only one

	ClientCPU      float64 `json:"client_cpu_us_per_op"`
	ChunkdCPU      float64 `json:"chunkd_cpu_us_per_op"` // all chunk servers
	MetaCPU        float64 `json:"meta_cpu_us_per_op"`
	ClientMemory   float64 `json:"client_rss_mib"` // peak of the largest client
	ChunkdMemory   float64 `json:"chunkd_rss_mib"` // peak of the largest chunk server
	Allocations    float64 `json:"client_allocs_per_op"`
	SystemCalls    float64 `json:"client_syscalls_per_op"` // on the client's data connections
	ChunkdAllocs   float64 `json:"chunkd_allocs_per_op"`   // this field and the next two cover all chunk servers
	ChunkdCalls    float64 `json:"chunkd_syscalls_per_op"` // on data connections
	ChunkdCopied   float64 `json:"chunkd_copied_bytes_per_byte"`
	SlowestToMean  float64 `json:"slowest_to_mean"` // the slowest client's rate relative to the mean; 1 for one client
	OtherCoresBusy float64 `json:"other_cores_busy"`
	Verified       float64 `json:"verified_blocks"`
}

// fields returns pointers to all metrics, in a fixed order.
func (f *Figures) fields() []*float64 {
	return []*float64{&f.Bytes, &f.Ops, &f.Seconds, &f.MiBPerS, &f.IOPS, &f.P50, &f.P90, &f.P99, &f.P999, &f.Worst,
		&f.RatioToCeiling, &f.RatioToDisk, &f.CPUPerGiB, &f.CPUPerOp, &f.Copied, &f.Device, &f.FromDisk, &f.PeakMemory, &f.DegradedReads, &f.HedgedReads, &f.ExtraRequests, &f.ExtraBytes, &f.RatioToOne,
		&f.ClientCPU, &f.ChunkdCPU, &f.MetaCPU, &f.ClientMemory, &f.ChunkdMemory, &f.Allocations, &f.SystemCalls, &f.ChunkdAllocs, &f.ChunkdCalls, &f.ChunkdCopied,
		&f.SlowestToMean, &f.OtherCoresBusy, &f.Verified}
}

// degraded is the share of operations that were degraded reads.
func (f *Figures) degraded() float64 { return Ratio(f.DegradedReads, f.Ops) }

// figuresOf is a pointer to a struct that can list its metrics.
type figuresOf[F any] interface {
	*F
	fields() []*float64
}

// Summarize returns the median, minimum and maximum of each metric.
func Summarize[F any, P figuresOf[F]](runs []F) (median, least, greatest F) {
	for i := range P(&median).fields() {
		var values []float64
		for r := range runs {
			values = append(values, *P(&runs[r]).fields()[i])
		}
		slices.Sort(values)
		if n := len(values); n > 0 {
			*P(&least).fields()[i], *P(&greatest).fields()[i] = Rounded(values[0]), Rounded(values[n-1])
			*P(&median).fields()[i] = Rounded((values[(n-1)/2] + values[n/2]) / 2)
		}
	}
	return median, least, greatest
}

// Compare relates each degraded, limping, aged and large case to its plain case.
func (r *Result) Compare() {
	byName := map[string]*Outcome{}
	for i := range r.Cases {
		byName[r.Cases[i].Name] = &r.Cases[i]
	}
	for i := range r.Cases {
		c := &r.Cases[i]
		for _, prefix := range []string{cases.DegradedPrefix, cases.LimpingPrefix} {
			name, ok := strings.CutPrefix(c.Name, prefix)
			if h := byName[name]; ok && h != nil {
				c.RateToHealthy, c.P50ToHealthy, c.P99ToHealthy = Rounded(Ratio(c.MiBPerS, h.MiBPerS)), Rounded(Ratio(c.P50, h.P50)), Rounded(Ratio(c.P99, h.P99))
			}
		}
		for _, prefix := range cases.VariantPrefixes() {
			name, ok := strings.CutPrefix(c.Name, prefix)
			if base := byName[name]; ok && base != nil {
				c.RateToBase, c.CPUToBase = Rounded(Ratio(c.MiBPerS, base.MiBPerS)), Rounded(Ratio(c.CPUPerOp, base.CPUPerOp))
			}
		}
	}
}

// Rounded rounds v for printing: to four decimal places below 100, to one below a million, and to an integer
// above that.
func Rounded(v float64) float64 {
	switch a := math.Abs(v); {
	case math.IsNaN(v) || math.IsInf(v, 0):
		return 0
	case a < 100:
		return math.Round(v*1e4) / 1e4
	case a < 1e6:
		return math.Round(v*10) / 10
	}
	return math.Round(v)
}

// Ratio returns a/b, or 0 if b is 0.
func Ratio(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

func Distance(a, b float64) float64 { return max(a-b, b-a) }
