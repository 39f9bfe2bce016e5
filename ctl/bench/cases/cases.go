package cases

import (
	"path"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
)

// Sizes in bytes, and the names that select cases.
const (
	KiB = 1 << 10
	MiB = 1 << 20
	GiB = 1 << 30

	DegradedPrefix = "degraded-"
	LimpingPrefix  = "limping-" // one server's device is slow
	SlowLatency    = 50 * time.Millisecond
	CeilingPrefix  = "ceiling-"
	Hotstart       = "hotstart"
	hotClients     = 16

	AgedPrefix     = "aged-"      // right after random 4 KiB writes that add up to the volume's size
	AgedIdlePrefix = "aged-idle-" // the same volume after it has been idle
	LargePrefix    = "large-"     // a working set LargeFactor times as large
	LargeFactor    = 10
	DiskPrefix     = CeilingPrefix + "disk-" // a read case on a plain file, with direct I/O
)

// Case is one kind of load. It is sent to the workers as JSON.
type Case struct {
	Name     string
	Block    int64 // bytes of one operation; the largest when Smallest is set
	Smallest int64 // bytes; sizes are drawn from here to Block in steps of 4 KiB; 0 means always Block
	Depth    int   // operations in flight per client
	Write    bool
	Random   bool
	Flush    bool // each write is followed by a flush, which counts toward its latency
	Settle   bool // the measured time includes a final flush
	Clients  int  // processes; 0 means as many as asked for
	Cold     bool // the case opens a tag, and the measured time includes the open

	Class string  // class of the reads and writes; empty means the volume's
	Clean bool    // run a cleaner's load: see load.clean in package worker
	Rate  float64 // operations per second in an open loop; 0 means a closed loop
}

// Healthy returns the cases for a cell with all servers up, in the order in which they run.
func Healthy() []Case {
	return []Case{
		{Name: "seqread-4m", Block: 4 * MiB, Depth: 4},
		{Name: "seqread-1m", Block: MiB, Depth: 8},
		{Name: "seqread-128k-qd1", Block: 128 * KiB, Depth: 1},
		{Name: "randread-128k", Block: 128 * KiB, Depth: 16, Random: true},
		{Name: "randread-4k-qd1", Block: 4 * KiB, Depth: 1, Random: true},
		{Name: "randread-4k-qd32", Block: 4 * KiB, Depth: 32, Random: true},
		{Name: "shuffle", Block: MiB, Smallest: 128 * KiB, Depth: 8, Random: true},
		{Name: Hotstart, Block: MiB, Depth: 2, Clients: hotClients, Cold: true},
		{Name: "seqwrite-4m", Block: 4 * MiB, Depth: 4, Write: true, Settle: true},
		{Name: "randwrite-4k-qd1", Block: 4 * KiB, Depth: 1, Write: true, Random: true, Flush: true},
		{Name: "randwrite-4k-qd1-noflush", Block: 4 * KiB, Depth: 1, Write: true, Random: true},
		{Name: "randwrite-4k-qd32", Block: 4 * KiB, Depth: 32, Write: true, Random: true, Flush: true},
		{Name: "randwrite-4k-qd32-noflush", Block: 4 * KiB, Depth: 32, Write: true, Random: true},
	}
}

// WithDepth returns the case at another queue depth. A case that has its depth in its name
// keeps it, and so does every case if depth is 0.
func (c Case) WithDepth(depth int) Case {
	if depth > 0 && !strings.Contains(c.Name, "-qd") {
		c.Depth = depth
	}
	return c
}

// hasVariants reports whether the case also runs on an aged and on a large volume.
func (c Case) hasVariants() bool {
	return slices.Contains([]string{"seqread-4m", "randread-128k", "randread-4k-qd32"}, c.Name)
}

// VariantPrefixes name the cases that repeat a healthy case on another volume.
func VariantPrefixes() []string { return []string{AgedPrefix, AgedIdlePrefix, LargePrefix} }

// Plan is what one run of the bench does, in order.
type Plan struct {
	Healthy, Degraded     []Case
	Limping               []Case
	Aged, AgedIdle, Large []Case // each case is also in Healthy, for comparison
	Gaps                  []string
	Loose                 []Case   // ceilings (raw TCP baselines) that were requested without their case
	Compute               []string // compute ceilings
}

// ComputeCeilings returns the names of the ceilings that measure one core on data in memory. In a
// benchmark, a ceiling is a baseline: what the machine achieves without strake.
func ComputeCeilings() []string { return []string{"memory-copy", "crc32c", "encode"} }

// localCeilings returns the names of the ceilings that need no peer: the compute ceilings and DiskWrite.
func localCeilings() []string { return append(ComputeCeilings(), DiskWrite) }

// NewPlan selects cases by name. names is `all` or a comma-separated list of names and glob patterns. If one
// of them matches nothing, NewPlan returns an InvalidArgument error that names it.
func NewPlan(names string) (Plan, error) {
	var p Plan
	for pattern := range strings.SplitSeq(names, ",") {
		if !p.add(strings.TrimSpace(pattern)) {
			return p, errs.New(errs.InvalidArgument, "choose cases", "no case matches %q", pattern).
				WithHint("one of all, %s", strings.Join(Names(), ", "))
		}
	}
	return p, nil
}

// add adds every case that matches pattern, without duplicates, and reports whether any matched.
func (p *Plan) add(pattern string) (found bool) {
	matches := func(name string) bool {
		ok, err := path.Match(pattern, name)
		ok = err == nil && ok || pattern == "all"
		found = found || ok
		return ok
	}
	for _, c := range Healthy() {
		if matches(c.Name) {
			p.Healthy = with(p.Healthy, c)
		}
		if matches(DegradedPrefix + c.Name) {
			p.Degraded = with(p.Degraded, c)
		}
		if pattern != "all" && matches(LimpingPrefix+c.Name) {
			p.Limping = with(p.Limping, c)
		}
		if pattern != "all" && matches(CeilingPrefix+c.Name) {
			p.Loose = with(p.Loose, c)
		}
		for prefix, list := range map[string]*[]Case{AgedPrefix: &p.Aged, AgedIdlePrefix: &p.AgedIdle, LargePrefix: &p.Large} {
			if pattern != "all" && c.hasVariants() && matches(prefix+c.Name) {
				*list, p.Healthy = with(*list, c), with(p.Healthy, c)
			}
		}
	}
	for _, name := range gapNames() {
		if pattern != "all" && matches(name) {
			p.Gaps = with(p.Gaps, name)
		}
	}
	for _, name := range localCeilings() {
		if matches(CeilingPrefix + name) {
			p.Compute = with(p.Compute, name)
		}
	}
	return found
}

// with appends one to list unless list already contains it.
func with[T comparable](list []T, one T) []T {
	if slices.Contains(list, one) {
		return list
	}
	return append(list, one)
}

// Reads reports whether any case reads the shared volume.
func (p Plan) Reads() bool {
	return slices.ContainsFunc(slices.Concat(p.Healthy, p.Degraded), func(c Case) bool { return !c.Write })
}

// NeedsCell reports whether the plan measures anything other than ceilings.
func (p Plan) NeedsCell() bool {
	return len(p.Healthy)+len(p.Degraded)+len(p.Limping)+len(p.Gaps) > 0
}

// Names returns every name that selects a case.
func Names() (names []string) {
	for _, prefix := range []string{"", DegradedPrefix, LimpingPrefix, CeilingPrefix} {
		for _, c := range Healthy() {
			names = append(names, prefix+c.Name)
		}
	}
	for _, prefix := range VariantPrefixes() {
		for _, c := range Healthy() {
			if c.hasVariants() {
				names = append(names, prefix+c.Name)
			}
		}
	}
	for _, name := range localCeilings() {
		names = append(names, CeilingPrefix+name)
	}
	return append(names, gapNames()...)
}

// DiskWrite is the ceiling that measures the raw disk's sequential write throughput. It writes k+m files in
// one directory, each from its own goroutine, one unit at a time and bypassing the page cache, as chunk
// servers do. Only the data share of the bytes is counted, so its rate is comparable with that of a case.
const DiskWrite = "disk-write"

// The faults for which the I/O gap, the longest interval without a durable write, is measured.
const (
	GapKill   = "gap-kill"   // a chunk server is killed
	GapStop   = "gap-stop"   // a chunk server is paused: its connections stay open, but it does not respond
	GapLeader = "gap-leader" // the metadata leader is killed
	GapWriter = "gap-writer" // a volume's writer is killed, and another process opens it

	GapStopIdle = "gap-stop-idle" // GapStop, with a writer that commits only three times a second
)

func gapNames() []string { return []string{GapKill, GapStop, GapStopIdle, GapLeader, GapWriter} }
