package agent

import (
	"testing"
	"time"
)

func TestStallReportsShareOneConnection(t *testing.T) {
	t.Parallel()
	n := startNode(t, 0)
	n.importFiles("d@v1", map[string][]byte{"f": {1}})
	shared, err := OpenShared(t.Context(), "d@v1", Options{Socket: n.cfg.Socket})
	n.must(err)
	n.must(shared.sendStall(t.Context(), time.Second))
	shared.options.Socket += ".gone" // no further connection can be made
	n.must(shared.sendStall(t.Context(), time.Second))
	if got := n.metric("strake_agent_stall_seconds_total", unnamedJob); got != 2 {
		t.Errorf("the agent has %v seconds of stall, want 2", got)
	}
	n.must(shared.Close())
	if shared.sendStall(t.Context(), time.Second) == nil {
		t.Error("a report after Close was sent")
	}
	n.awaitReleased()
}
