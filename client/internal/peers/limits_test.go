package peers

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/transport"
)

// A client that is new, or was idle, knows nothing of limits and asks; a server that
// stands still must not hold its read for as long as a ping may take.
func TestAPingWithoutAnAnswerHoldsNoReadUpForLong(t *testing.T) {
	now, flow := time.Now(), Flow{Server: 1, Class: layout.ClassInference}
	s := &Peers{}
	s.limits.answers = map[Flow]*throttleAnswer{flow: {pending: true, at: now}}
	if s.Throttled(flow, 0, now.Add(pingWait-1)) == 0 {
		t.Error("the server gets no time to answer")
	}
	if s.Throttled(flow, 0, now.Add(pingWait)) != 0 {
		t.Error("a silent server is waited for")
	}
	s.limits.note(flow.Class, &frame.Reply{Limited: true, Throttled: true}, now)
	if s.Throttled(flow, 0, now.Add(pingWait)) != 0 {
		t.Error("a silent server is waited for, because others have throttled the class")
	}
}

// A server stops reading from a connection for one tenant's limit, and tells only that
// tenant why.
func TestNoTwoFlowsShareALane(t *testing.T) {
	seen := map[transport.Lane]bool{pingLane: true}
	for _, tenant := range []layout.TenantID{layout.DefaultTenantID, 77, layout.UrgentTenantID} {
		for class := range 256 {
			lane := LaneOf(&frame.Request{Tenant: tenant, Class: layout.Class(class)})
			if seen[lane] {
				t.Fatalf("class %d of tenant %d has another's lane", class, tenant)
			}
			seen[lane] = true
		}
	}
}
