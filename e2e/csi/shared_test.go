package csi

import (
	"fmt"
	"os"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"golang.org/x/sys/unix"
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

func TestAClassSetsWhatItsMountsCacheAndReadAhead(t *testing.T) {
	needDevices(t)
	w := newWorld(t, true)
	a, b := w.newNode("a"), w.newNode("b")
	shared := capability("", spec.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER)
	created, err := w.CreateVolume(t.Context(), &spec.CreateVolumeRequest{Name: "models", CapacityRange: &spec.CapacityRange{RequiredBytes: 64 * mib},
		VolumeCapabilities: []*spec.VolumeCapability{shared}, Parameters: map[string]string{"cache-names": "1h", "read-ahead": "1Mi"}})
	check(t, err)
	v := volume{id: created.Volume.VolumeId, capability: shared, attributes: created.Volume.VolumeContext}
	onA, onB := a.startPod(v), b.startPod(v)
	check(t, os.Mkdir(onA+"/d", 0o755))
	check(t, os.Remove(onB+"/d"))
	if _, err := os.Stat(onA + "/d"); err != nil {
		t.Errorf("the name is not cached: %v", err)
	}
	var st unix.Stat_t
	check(t, unix.Stat(onA, &st))
	w.expect(fmt.Sprintf("/sys/class/bdi/%d:%d/read_ahead_kb", unix.Major(st.Dev), unix.Minor(st.Dev)), "1024\n")
}
