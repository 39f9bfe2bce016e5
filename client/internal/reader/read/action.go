package read

import (
	"fmt"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
)

// ActionKind says what the shell is to do.
type ActionKind uint8

const (
	// Send asks the shell to send Request. It passes the reply, or the failure to send, to Replied.
	Send ActionKind = iota + 1
	// Cancel asks the shell to cancel Request, after which its buffers are no longer in use. The shell need not report
	// the request's result.
	Cancel
	// Decode asks the shell to decode a group and pass the result to Decoded. All earlier Cancels must have returned.
	Decode
	// Report asks the shell to report a bad shard, so that it gets repaired. If Request is set, the
	// evidence is a wrong block in its reply, which Err describes. The stored block may still be intact in
	// that case.
	Report
	// Refresh asks the shell to look up a segment's placement again and then call Refreshed.
	Refresh
	// Done means that the buffer holds the bytes. The Op may be started again.
	Done
	// Fail means that the read failed with Err. The Op may be started again.
	Fail
	// WrongMap is evidence, in Err, that the extent map is wrong. It blames no shard.
	WrongMap
	// Unexplained is evidence, in Err, of a wrong block that cannot be traced to one reply.
	Unexplained
)

// Action is one thing for the shell to do. Kind determines which fields are set.
type Action struct {
	Kind    ActionKind
	Request *Request // Send, Cancel, Report
	Group   *Group   // Decode
	Segment layout.SegmentID
	Shard   layout.ShardIndex  // Report
	Reason  errs.Kind          // Report
	Offset  layout.ShardOffset // Report: where it was found
	Tag     blocksum.Tag       // Report: the wanted tag, if the reply had another
	InPlace bool               // Report: a checksum failed in the caller's buffer
	Err     error
}

// String describes an action in one line, for golden tests and logs.
func (a Action) String() string {
	switch a.Kind {
	case Send:
		return "send " + a.Request.String()
	case Cancel:
		return fmt.Sprintf("cancel %d", a.Request.ID)
	case Decode:
		return "decode " + a.Group.String()
	case Report:
		return fmt.Sprintf("report %d/%d %v at %d", a.Segment, a.Shard, a.Reason, a.Offset)
	case Refresh:
		return fmt.Sprintf("refresh %d", a.Segment)
	case WrongMap:
		return fmt.Sprintf("wrong map: %v", a.Err)
	case Unexplained:
		return fmt.Sprintf("unexplained: %v", a.Err)
	case Done:
		return "done"
	case Fail:
		return fmt.Sprintf("fail %v: %v", errs.KindOf(a.Err), a.Err)
	}
	return "nothing"
}

// String describes a request in one line.
func (r *Request) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d: shard %d/%d", r.ID, r.Segment, r.Shard)
	for _, g := range r.Ranges {
		fmt.Fprintf(&b, " %d+%d", g.Offset, g.Length)
	}
	switch {
	case r.Headers:
		b.WriteString(" with headers")
		return b.String()
	case r.Degraded():
		return b.String()
	}
	b.WriteString(" into")
	for _, s := range r.Scatter {
		fmt.Fprintf(&b, " %d+%d", s.Offset, s.Length)
	}
	return b.String()
}
