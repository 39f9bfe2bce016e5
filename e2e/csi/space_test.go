package csi

import (
	"strings"
	"testing"
)

func TestAPodWaitsForSpaceUnlessItsClassSaysFail(t *testing.T) {
	w, n := newWorldWithNode(t)
	waits, fails := w.create("waits", 256*mib, capability("ext4", writeOnce), nil), w.create("fails", 64*mib, capability("block", writeOnce), nil)
	fails.attributes = map[string]string{"on-full": "fail"}
	w.command("tenant", "set", "default", "--quota-stored", "8MiB")
	file, device, data := n.startPod(waits)+"/file", n.startPod(fails), strings.Repeat("x", 32*mib)
	raiseQuota := func() { w.command("tenant", "set", "default", "--quota-stored", "1GiB") }
	defer raiseQuota() // or a failed test could not unmount

	written := make(chan error, 1)
	go func() { written <- writeDurably(file, data) }()
	w.await("the pod waits", func() bool { return len(written) > 0 || n.problem(waits) == "WaitingForSpace" })
	if writeDurably(device, data) == nil {
		t.Error("a write past the quota succeeded")
	}
	if len(written) > 0 {
		t.Fatalf("the pod did not wait: %v", <-written)
	}

	raiseQuota()
	check(t, <-written)
	n.stopPod(waits)
	w.expect(n.startPod(waits)+"/file", data)
}
