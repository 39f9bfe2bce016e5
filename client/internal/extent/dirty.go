package extent

// Dirty measures the changes that the next checkpoint would write.
type Dirty struct {
	Headers     int64
	HeaderBytes int64
	Ranges      int64 // of those headers
	Runs        int   // entries of the layer of recent changes
	MemoryBytes int64 // memory used by those entries
	PageBytes   int64 // the most that their leaves take: each run may lie in another one
}

// Dirty returns the amount of changes applied since the last Freeze.
func (m *Map) Dirty() Dirty {
	l := m.active()
	return Dirty{Headers: l.headers, HeaderBytes: l.bytes, Ranges: l.ranges, Runs: l.runs.n, MemoryBytes: l.memoryBytes(),
		PageBytes: min(int64(l.runs.n)*leafLimit, m.pageBytes)}
}

// A checkpoint is due at DueHeaders headers or DueBytes of headers, whatever it costs.
const (
	DueHeaders = 1 << 20
	DueBytes   = 64 << 20
)

// It is due earlier if it is cheap for the replay that it saves. A replay is counted in steps: one for each range, and
// stepsPerHeader for listing and decoding each header.
const (
	stepsPerHeader = 2
	// quickReplay is the number of steps that an open hardly notices.
	quickReplay = 1 << 16
	// pageBytesPerStep keeps those checkpoints at a thirtieth of what random writes of one block store.
	pageBytesPerStep = 128
)

// Due reports whether opening the volume should not have to replay these headers.
func (d Dirty) Due() bool {
	steps := d.Ranges + stepsPerHeader*d.Headers
	return d.Headers >= DueHeaders || d.HeaderBytes >= DueBytes || steps >= quickReplay && d.PageBytes <= steps*pageBytesPerStep
}
