package csi

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
)

func (n *node) must(args ...string) string {
	n.t.Helper()
	out, err := n.run(args...)
	check(n.t, err)
	return out
}

func TestTheNodePluginRegistersAndUnmountsWithoutTheCell(t *testing.T) {
	w, n := newWorldWithNode(t)
	w.importDataset("images@v1")
	v := volume{id: "images@v1", capability: capability("dataset", readMany)}
	n.startPod(v)
	check(t, w.cluster.Metas[0].Kill())
	for _, args := range [][]string{nil, {"--config", "/dev/null/strake.toml"}} {
		n.killPlugin()
		check(t, n.plugin.Restart(args...))
		w.await("the plugin listens or exits", func() bool { return listening(n.socket) || !n.plugin.Running() })
		if !n.plugin.Running() {
			t.Fatal("the plugin has exited")
		}
		n.NodeClient = spec.NewNodeClient(n.dial(n.socket))
		if info, err := n.NodeGetInfo(t.Context(), &spec.NodeGetInfoRequest{}); err != nil || info.NodeId != n.id {
			t.Fatalf("got %v, %v, want %s", info, err, n.id)
		}
		check(t, errors.Join(n.unpublish(v, n.target(v)), n.unstage(v)))
	}
	wantCode(t, n.stage(v), codes.InvalidArgument, "read configuration")
}

func TestANewPodGetsADatasetWhoseDaemonDied(t *testing.T) {
	w, n := newWorldWithNode(t)
	w.importDataset("images@v1")
	v := volume{id: "images@v1", capability: capability("dataset", readMany)}
	n.startPod(v)
	check(t, n.launcher.Kill())
	w.await("the node reports the failure", func() bool { return n.problem(v) == "MountFailed" })
	second := n.target(v) + "-2"
	wantCode(t, n.publish(v, second, true), codes.Unavailable, "launcher")
	check(t, n.launcher.Restart())
	w.await("publishing succeeds", func() bool { return n.publish(v, second, true) == nil })
	w.expect(n.path(second, "sample"), "images@v1")
}

func TestANewPodNeverGetsASnapshotThatWasReplaced(t *testing.T) {
	w, n := newWorldWithNode(t)
	for _, form := range []string{"dataset", "block"} {
		v := volume{id: form + "@latest", capability: capability(form, readMany)}
		w.importDataset(v.id)
		first, second, dir := n.startPod(v), n.target(v)+"-2", t.TempDir()
		check(t, errors.Join(w.cell.RemoveSnapshot(t.Context(), v.id), os.WriteFile(dir+"/sample", []byte("new"), 0o644)))
		w.command("dataset", "import", v.id, dir)
		if form == "block" {
			wantCode(t, n.publish(v, second, true), codes.FailedPrecondition, "was replaced")
			check(t, errors.Join(n.unpublish(v, n.target(v)), n.publish(v, second, true)))
			continue
		}
		check(t, errors.Join(n.publish(v, second, true), n.publish(v, n.target(v), true)))
		w.expect(n.path(second, "sample"), "new")
		w.expect(first+"/sample", v.id)
	}
}

func TestAReadOnlyDeviceRefusesWrites(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("raw", 16*mib, capability("block", writeOnce), nil)
	writer, reader := n.startPod(v), n.target(v)+"-reader"
	device := n.devices()[0].Device
	check(t, errors.Join(n.publish(v, reader, true), n.publish(v, reader, true), writeDurably(writer, "kept")))
	if err := writeDurably(n.path(reader), "lost"); err == nil {
		t.Error("the reader can write")
	}
	w.expect(n.path(reader), "kept")

	larger := &spec.CapacityRange{RequiredBytes: 32 * mib}
	_, err := w.ControllerExpandVolume(t.Context(), &spec.ControllerExpandVolumeRequest{VolumeId: v.id, CapacityRange: larger})
	check(t, err)
	_, err = n.NodeExpandVolume(t.Context(), &spec.NodeExpandVolumeRequest{VolumeId: v.id, VolumePath: reader, CapacityRange: larger})
	if size := n.must("blockdev", "--getsize64", reader); err != nil || size != "33554432\n" {
		t.Errorf("the reader has %q bytes (%v)", size, err)
	}
	check(t, n.unpublish(v, reader))
	n.stopPod(v)
	if files, _ := n.run("sh", "-c", "cat /sys/block/loop*/loop/backing_file"); strings.Contains(files, device+"\n") {
		t.Errorf("a loop device on %s remains", device)
	}
}

func TestAFailedDeviceKeepsItsNumberWhileAPodHasIt(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("raw", 16*mib, capability("block", writeOnce), nil)
	device := n.startPod(v)
	check(t, errors.Join(n.revoke(v), n.assign(v)))
	w.await("the node reports the failure", func() bool { return writeDurably(device, "x") != nil && n.problem(v) == "DeviceFailed" })
	wantCode(t, n.stage(v), codes.FailedPrecondition, "delete the pods")
	check(t, n.unpublish(v, n.target(v)))
	check(t, writeDurably(n.startPod(v), "works"))
}

func TestTheMountOfADetachedDeviceIsNotReused(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	check(t, writeDurably(n.startPod(v)+"/file", "kept"))
	n.must(n.strake, "detach", "--force", v.id)
	if problem := n.problem(v); problem != "DeviceFailed" {
		t.Errorf("the node reports %q", problem)
	}
	check(t, n.unpublish(v, n.target(v)))
	w.await("the lease is free", func() bool { return !strings.Contains(fmt.Sprint(n.stage(v)), "open for writing") })
	check(t, writeDurably(n.startPod(v)+"/file", "works"))
}

func TestAPodStartsOnAFileSystemThatWasDamagedOrCannotGrow(t *testing.T) {
	w, n := newWorldWithNode(t)
	v := w.create("disk", 64*mib, capability("ext4", writeOnce), nil)
	check(t, writeDurably(n.startPod(v)+"/file", "kept"))
	n.stopPod(v)
	raw := volume{id: v.id, capability: capability("block", writeOnce)}
	n.startPod(raw)
	n.must("debugfs", "-w", "-R", "ssv state 3", n.target(raw)) // as the kernel marks errors
	n.stopPod(raw)
	fake := filepath.Join(n.bin, "resize2fs")
	check(t, os.WriteFile(fake, []byte("#!/bin/sh\nexit 1\n"), 0o755))
	w.expect(n.startPod(v)+"/file", "kept")
	if problem := n.problem(v); problem != "ResizeFailed" {
		t.Errorf("the node reports %q", problem)
	}
	_, err := n.NodeExpandVolume(t.Context(), &spec.NodeExpandVolumeRequest{VolumeId: v.id, VolumePath: n.target(v)})
	wantCode(t, err, codes.FailedPrecondition, "resize2fs") // after any other error, kubelet does not start the pod
	if strings.Contains(n.must("dumpe2fs", "-h", n.devices()[0].Device), "with errors") {
		t.Error("the file system was not checked")
	}
	if check(t, errors.Join(os.Remove(fake), n.stage(v))); n.problem(v) != "" {
		t.Error("the problem outlasts its cause")
	}
}

func TestASnapshotWithAnOpenJournalSaysSo(t *testing.T) {
	w, n := newWorldWithNode(t)
	for _, form := range []string{"ext4", "xfs"} {
		source := w.create(form, 320*mib, capability(form, writeOnce), nil)
		check(t, writeDurably(n.startPod(source)+"/file", "only in the journal"))
		v := volume{id: w.snapshot(source, form).GetSnapshot().SnapshotId, capability: capability(form, readMany)}
		wantCode(t, errors.Join(n.assign(v), n.stage(v)), codes.FailedPrecondition, "mounted when the snapshot was taken")
		v.capability.GetMount().MountFlags = []string{"norecovery"}
		n.startPod(v)
	}
}
