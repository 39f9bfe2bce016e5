package read

// MaxGap is the longest gap between two runs of a shard that a request reads over. Each
// range costs the server a device read, which takes about as long as transferring this much.
const MaxGap = 32 << 10

// gapOffset is the Offset of a Span that is a gap.
const gapOffset = -1

// IsGap reports whether the span's bytes are unwanted. They belong nowhere in the caller's
// buffer, are not verified, and are at most MaxGap long.
func (s Span) IsGap() bool { return s.Offset == gapOffset }

// markGaps chooses the gaps between sorted runs that are read over. Together they are at
// most as long as the runs, so a read at most doubles its traffic.
func markGaps(runs []run) {
	budget := 0
	for i := range runs {
		budget += runs[i].length
	}
	for i := 1; i < len(runs); i++ {
		before, r := &runs[i-1], &runs[i]
		if gap := int(r.offset - before.end()); r.sameShard(before) && r.wide() && gap > 0 && gap <= min(MaxGap, budget) {
			r.gap, budget = gap, budget-gap
		}
	}
}

// wide reports whether a run's stripe uses all data shards. Between narrower stripes a shard
// has holes, which a file system does not read over either.
func (r *run) wide() bool { return r.shape.Data == r.geometry.DataMask() }

// addGap extends the request's last range by n unwanted bytes.
func (r *Request) addGap(n int) {
	r.Ranges[len(r.Ranges)-1].Length += uint32(n)
	r.Scatter = append(r.Scatter, Span{gapOffset, n})
	r.bytes, r.gaps, r.lastGap = r.bytes+n, r.gaps+n, n
}

// dropGaps makes the request ask for its runs only.
func (r *Request) dropGaps() {
	runs := r.runs
	r.Ranges, r.Scatter, r.runs, r.bytes, r.gaps = r.Ranges[:0], r.Scatter[:0], runs[:0], 0, 0
	for _, p := range runs {
		r.add(p)
		r.scatter(p)
	}
}
