package csi

import (
	"errors"
	"net/url"
	"os"
	"path/filepath"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
)

const (
	writeOnce = spec.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER
	readMany  = spec.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY
)

// volume is what a PersistentVolume says.
type volume struct {
	id         string
	capability *spec.VolumeCapability
	attributes map[string]string
}

func capability(form string, mode spec.VolumeCapability_AccessMode_Mode) *spec.VolumeCapability {
	c := &spec.VolumeCapability{AccessMode: &spec.VolumeCapability_AccessMode{Mode: mode},
		AccessType: &spec.VolumeCapability_Mount{Mount: &spec.VolumeCapability_MountVolume{FsType: form}}}
	if form == "block" {
		c.AccessType = &spec.VolumeCapability_Block{Block: &spec.VolumeCapability_BlockVolume{}}
	}
	return c
}

func (w *world) tryCreate(name string, size int64, c *spec.VolumeCapability, source *spec.VolumeContentSource) (volume, error) {
	r, err := w.CreateVolume(w.t.Context(), &spec.CreateVolumeRequest{Name: name, CapacityRange: &spec.CapacityRange{RequiredBytes: size},
		VolumeCapabilities: []*spec.VolumeCapability{c}, VolumeContentSource: source})
	return volume{id: r.GetVolume().GetVolumeId(), capability: c}, err
}

func (w *world) create(name string, size int64, c *spec.VolumeCapability, source *spec.VolumeContentSource) volume {
	w.t.Helper()
	v, err := w.tryCreate(name, size, c, source)
	check(w.t, err)
	return v
}

func (w *world) snapshot(v volume, name string) *spec.VolumeContentSource {
	w.t.Helper()
	r, err := w.CreateSnapshot(w.t.Context(), &spec.CreateSnapshotRequest{SourceVolumeId: v.id, Name: name})
	check(w.t, err)
	return &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: r.Snapshot.SnapshotId}}}
}

func (n *node) staging(v volume) string { return filepath.Join(n.dir, "staging", url.PathEscape(v.id)) }
func (n *node) target(v volume) string  { return filepath.Join(n.dir, "pod", url.PathEscape(v.id)) }

// assign is the attacher's step, and revoke undoes it.
func (n *node) assign(v volume) error {
	_, err := n.ControllerPublishVolume(n.t.Context(), &spec.ControllerPublishVolumeRequest{VolumeId: v.id, NodeId: n.id, VolumeCapability: v.capability, VolumeContext: v.attributes})
	return err
}

func (n *node) revoke(v volume) error {
	_, err := n.ControllerUnpublishVolume(n.t.Context(), &spec.ControllerUnpublishVolumeRequest{VolumeId: v.id, NodeId: n.id})
	return err
}

func (n *node) stage(v volume) error {
	_, err := n.NodeStageVolume(n.t.Context(), &spec.NodeStageVolumeRequest{VolumeId: v.id, StagingTargetPath: n.staging(v), VolumeCapability: v.capability, VolumeContext: v.attributes})
	return err
}

func (n *node) publish(v volume, target string, readOnly bool) error {
	_, err := n.NodePublishVolume(n.t.Context(), &spec.NodePublishVolumeRequest{VolumeId: v.id, StagingTargetPath: n.staging(v), TargetPath: target,
		VolumeCapability: v.capability, VolumeContext: v.attributes, Readonly: readOnly})
	return err
}

func (n *node) unpublish(v volume, target string) error {
	_, err := n.NodeUnpublishVolume(n.t.Context(), &spec.NodeUnpublishVolumeRequest{VolumeId: v.id, TargetPath: target})
	return err
}

func (n *node) unstage(v volume) error {
	_, err := n.NodeUnstageVolume(n.t.Context(), &spec.NodeUnstageVolumeRequest{VolumeId: v.id, StagingTargetPath: n.staging(v)})
	return err
}

// startPod returns the path at which the test reaches the pod's volume.
func (n *node) startPod(v volume) string {
	n.t.Helper()
	check(n.t, n.assign(v))
	check(n.t, n.stage(v))
	check(n.t, n.publish(v, n.target(v), false))
	return n.path(n.target(v))
}

func (n *node) stopPod(v volume) {
	n.t.Helper()
	check(n.t, n.unpublish(v, n.target(v)))
	check(n.t, n.unstage(v))
	check(n.t, n.revoke(v))
}

// problem returns the reason why the node finds a volume unhealthy, or "".
func (n *node) problem(v volume) string {
	r, err := n.NodeGetVolumeHealth(n.t.Context(), &spec.NodeGetVolumeHealthRequest{VolumeId: v.id, VolumePublishPath: n.target(v), StagingTargetPath: n.staging(v)})
	check(n.t, err)
	for _, s := range r.VolumeHealth.HealthStatuses {
		return s.Reason
	}
	return ""
}

func writeDurably(path, text string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteString(text)
	return errors.Join(err, f.Sync(), f.Close())
}

// expect checks what a file or device starts with.
func (w *world) expect(path, want string) {
	w.t.Helper()
	f, err := os.Open(path)
	check(w.t, err)
	defer f.Close()
	got := make([]byte, len(want))
	if _, err := f.ReadAt(got, 0); err != nil || string(got) != want {
		w.t.Fatalf("%s: got %q, %v, want %q", path, got, err, want)
	}
}
