package agent

// ReportPressure is a flag of a read. If the chunk servers have signaled backpressure during the read, the
// reply's body is then one byte of the bits below.
const ReportPressure Flags = 8

// The bits of that byte. Throttled says that a server has rate-limited the read, and Crowded that a server
// has asked for no further connections, because many compete for it.
const (
	Throttled byte = 1 << iota
	Crowded
)
