package csi

import (
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

func TestPodsOnSeveralNodesWriteOneClaim(t *testing.T) {
	needDevices(t)
	w := newWorld(t, true)
	a, b := w.newNode("a"), w.newNode("b")
	v := w.create("runs", 64*mib, capability("", spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER), nil)
	single := volume{id: v.id, capability: capability("ext4", writeOnce)} // kubelet passes the first of a volume's access modes
	onA, onB := a.startPod(v), b.startPod(single)
	check(t, writeDurably(onA+"/from-a", "a"))
	check(t, writeDurably(onB+"/from-b", "b"))
	w.expect(onB+"/from-a", "a")
	w.expect(onA+"/from-b", "b")

	w.snapshot(v, "monday")
	check(t, writeDurably(onA+"/from-a", "later"))
	w.expect(b.startPod(volume{id: v.id + "@monday", capability: capability("", readMany)})+"/from-a", "a")

	check(t, a.publish(v, a.target(v)+"-reader", true))
	if writeDurably(a.path(a.target(v)+"-reader", "file"), "x") == nil {
		t.Error("a read-only pod has written")
	}
	check(t, a.launcher.Kill())
	w.await("the node reports the failure", func() bool { return a.problem(v) == "MountFailed" })
	check(t, a.launcher.Restart())
	second := a.target(v) + "-2"
	w.await("a new pod starts", func() bool { return a.publish(v, second, false) == nil })
	w.expect(a.path(second, "from-a"), "later")
	b.stopPod(single)
}
