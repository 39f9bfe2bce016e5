package profile

import (
	"cmp"
	"math"
	"slices"
	"time"

	"strake/ctl/profile/iotrace"
	"strake/internal/layout"
)

// listedFiles is how many files a profile lists.
const listedFiles = 10

// Analyzer accumulates the requests of a trace. The zero value is ready for use.
type Analyzer struct {
	ops       [iotrace.OpDiscard + 1]opTally
	transfers [iotrace.OpWrite + 1]transferTally
	files     []File // by number, without names
	depth     depthTally
	blocks    blockSample
	timeline  timeline
	end       time.Duration
}

type opTally struct {
	requests, bytes int64
	latency         Histogram
}

// transferTally holds the statistics that apply only to reads and writes.
type transferTally struct {
	sizes   sizeTally
	pattern patternTally
	aligned int64
}

// Add counts a request. It must not start before the previous one.
func (a *Analyzer) Add(r iotrace.Record) {
	op := &a.ops[r.Op]
	op.requests++
	op.bytes += min(r.Length, math.MaxInt64-op.bytes)
	a.end = max(a.end, r.Start+max(r.Latency, 0))
	if r.Latency != iotrace.NoLatency {
		op.latency.Add(r.Latency)
		a.depth.add(r.Start, r.Start+r.Latency)
	}
	for int(r.File) >= len(a.files) {
		a.files = append(a.files, File{})
	}
	file := &a.files[r.File]
	file.Requests++
	switch r.Op {
	case iotrace.OpRead:
		file.ReadBytes += r.Length
	case iotrace.OpWrite:
		file.WriteBytes += r.Length
	default:
		return
	}
	t := &a.transfers[r.Op]
	t.sizes.add(r.Length)
	t.pattern.add(r)
	if (r.Offset|r.Length)%layout.BlockSize == 0 {
		t.aligned++
	}
	a.blocks.add(r)
	a.timeline.add(r)
}

// Profile returns the profile of the requests so far. name is what the trace is called.
func (a *Analyzer) Profile(name string, info iotrace.Info) *Profile {
	p := &Profile{Trace: name, Format: info.Format, Failed: info.Failed, CutShort: info.CutShort, Warnings: append([]string{}, info.Warnings...),
		Seconds: a.end.Seconds(), Depth: a.depth.result(a.end), WorkingSet: a.blocks.result()}
	if a.end > 0 {
		p.windows = a.timeline.windows(a.end)
		p.Timeline = p.windows.result()
	}
	p.Read, p.Write = a.direction(iotrace.OpRead, p), a.direction(iotrace.OpWrite, p)
	p.Flush, p.Discard = a.ops[iotrace.OpFlush].result(), a.ops[iotrace.OpDiscard].result()
	p.Requests = p.Read.Requests + p.Write.Requests + p.Flush.Requests + p.Discard.Requests
	p.ReadShare, p.ReadShareBytes = ratio(p.Read.Requests, p.transfers()), ratio(p.Read.Bytes, p.bytes())
	p.FileCount, p.Files = a.busiest(info.Files)
	p.Recommendation = recommend(p)
	return p
}

func (p *Profile) transfers() int64 { return p.Read.Requests + p.Write.Requests }

func (p *Profile) bytes() int64 { return p.Read.Bytes + p.Write.Bytes }

func (t *opTally) result() Others {
	return Others{Requests: t.requests, Bytes: t.bytes, Latency: t.latency.Latency()}
}

func (a *Analyzer) direction(op iotrace.Op, p *Profile) Direction {
	all, t := &a.ops[op], &a.transfers[op]
	d := Direction{Requests: all.requests, Bytes: all.bytes, IOPS: ratio(all.requests, p.Seconds), MiBPerS: ratio(all.bytes, p.Seconds) / mib,
		Sizes: t.sizes.result(), Aligned: ratio(t.aligned, all.requests), Latency: all.latency.Latency()}
	d.Sequential, d.Strided = t.pattern.shares()
	if p.Timeline != nil {
		d.PeakMiBPerS, d.Bursts = max(d.MiBPerS, p.windows.peak(op)/mib), p.windows.bursts(op)
	}
	return d
}

// busiest returns how many files have requests, and those with the most bytes.
func (a *Analyzer) busiest(names []string) (count int, list []File) {
	for i, f := range a.files {
		if f.Requests == 0 {
			continue
		}
		count++
		f.Name = names[i]
		list = append(list, f)
		slices.SortStableFunc(list, func(a, b File) int { return cmp.Compare(b.ReadBytes+b.WriteBytes, a.ReadBytes+a.WriteBytes) })
		list = list[:min(len(list), listedFiles)]
	}
	return count, list
}
