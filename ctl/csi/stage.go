package csi

import (
	"cmp"
	"context"
	"errors"
	"slices"

	spec "github.com/container-storage-interface/spec/lib/go/csi"

	"strake/ctl/csi/launcher"
	"strake/internal/errs"
	"strake/node/export/attach"
)

// NodeStageVolume attaches a volume and mounts its file system, or mounts a dataset or a shared file system.
func (n *node) NodeStageVolume(ctx context.Context, r *spec.NodeStageVolumeRequest) (*spec.NodeStageVolumeResponse, error) {
	a, err := accessOf(r.VolumeCapability)
	if err := cmp.Or(required("staging path", r.StagingTargetPath), err); err != nil {
		return nil, err
	}
	v, err := parseID(r.VolumeId)
	if err != nil {
		return nil, err
	}
	unlock, err := n.locks.lock(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	return &spec.NodeStageVolumeResponse{}, n.stagePublished(ctx, v, r.StagingTargetPath, a, r.VolumeContext)
}

// stagePublished stages a volume in the way that the controller has published it to this node.
func (n *node) stagePublished(ctx context.Context, v id, dir string, a access, attributes map[string]string) error {
	var p parameters
	if err := cmp.Or(p.read(attributes, staticVolumeKeys), n.connect(ctx)); err != nil {
		return err
	}
	rec, err := n.publication(ctx, v)
	if err != nil {
		return err
	}
	a.readOnly, p.Class, p.job = rec.ReadOnly, rec.Active.Class, jobOf(v) // a reservation can be added later
	if rec.Shared {
		return errs.Wrap(n.stageShared(ctx, v, dir, p), "stage volume %s", v)
	}
	return errs.Wrap(n.stage(ctx, v, dir, a, p), "stage volume %s", v)
}

// publication returns the volume's record if it is published to this node.
func (n *node) publication(ctx context.Context, v id) (record, error) {
	rec, err := records{n.cell}.stored(ctx, v)
	if self := nodeID(n.cell.ID(), n.name); err == nil && !slices.Contains(rec.Nodes, self) {
		err = errs.New(errs.Conflict, "", "volume %s is not published to node %s", v, self).WithHint(deletePods)
	}
	return rec, err
}

func (n *node) stage(ctx context.Context, v id, dir string, a access, p parameters) error {
	name := v
	if a.readOnly && v.Snapshot == "" {
		name = v.forReaders()
		if err := n.takeReadersSnapshot(ctx, v, dir, a.form); err != nil {
			return err
		}
	}
	if a.readOnly {
		if err := n.dropReplaced(ctx, v, dir); err != nil {
			return err
		}
	} else if err := n.unstageUnused(ctx, dir, v.forReaders()); err != nil { // left over from a publication that this node has lost
		return err
	} else if err := n.note(snapshotNote, v.String()).set(""); err != nil {
		return err
	}
	if a.form == formDataset {
		return n.mountDataset(ctx, name, dir, p)
	}
	device, err := n.attach(ctx, v, name, dir, p)
	if err != nil {
		return err
	}
	if a.form == formBlock {
		return n.endFormat(device) // the pod may write anything
	}
	return n.mountFileSystem(ctx, device, dir, a)
}

// takeReadersSnapshot takes the snapshot that all readers of a volume attach, unless it exists.
//
// A snapshot of a mounted file system has files that exist only in its journal, and a
// read-only device can't replay that. So the first reader mounts the volume once for
// writing. It holds the lease until the snapshot exists, so that no other node has the file
// system mounted at that moment. Their calls fail meanwhile, and are repeated.
func (n *node) takeReadersSnapshot(ctx context.Context, v id, dir, form string) (err error) {
	frozen := v.forReaders().String()
	if err := n.unstageUnused(ctx, dir, v); err != nil { // an interrupted call can have left it attached
		return err
	}
	if _, err := n.cell.Snapshot(ctx, frozen); !missing(err) {
		return err
	}
	if form == formExt4 || form == formXFS {
		defer func() { err = errors.Join(err, n.unstage(ctx, dir, v)) }()
		device, err := n.attach(ctx, v, v, dir, parameters{onFull: "fail"}) // the mount must not outlast the call
		if err == nil {
			err = n.replayJournal(device, dir, form)
		}
		if err != nil {
			return err
		}
	}
	_, err = n.cell.CreateSnapshots(ctx, frozen)
	return ignore(errs.AlreadyExists, err)
}

// attach returns a working device for name, which is the volume v or its snapshot.
func (n *node) attach(ctx context.Context, v, name id, dir string, p parameters) (attach.Attachment, error) {
	device, err := n.host.Find(name.String())
	switch {
	case err == nil && device.State == attach.Attached:
		return device, nil
	case device.State == attach.Failed:
		if err := n.unstageUnused(ctx, dir, name); err != nil {
			return device, errors.Join(deviceFailed(device), err)
		}
	}
	if err := n.launcher.Launch(ctx, launcher.Request{Verb: launcher.Attach, Name: name.String(), Class: p.Class, Job: jobOf(v), Driver: n.driver, OnFull: p.onFull}); err != nil {
		return device, err
	}
	// The controller may have fenced the volume just before the daemon opened it (I3 in doc.go).
	if _, err := n.publication(ctx, v); err != nil {
		return device, errors.Join(err, n.detach(context.WithoutCancel(ctx), name))
	}
	return n.host.Find(name.String())
}

func deviceFailed(device attach.Attachment) error {
	return errs.New(errs.Conflict, "", "%s has failed: %s", device.Device, device.Problem).WithHint(deletePods)
}

// findDevice returns the device of a staged volume. Error: NotFound.
func (n *node) findDevice(volumeID string) (attach.Attachment, error) {
	v, err := parseID(volumeID)
	if err != nil {
		return attach.Attachment{}, err
	}
	if device, err := n.host.Find(v.forReaders().String()); !missing(err) {
		return device, err
	}
	return n.host.Find(v.String())
}

// mountDataset replaces a mount whose process has ended.
func (n *node) mountDataset(ctx context.Context, dataset id, dir string, p parameters) error {
	if daemonGone(dir) {
		if err := unmount(dir); err != nil {
			return err
		}
	}
	if mounted, err := n.isMounted(dir); mounted || err != nil {
		return err
	}
	if err := recall(ctx, n.cell, dataset); err != nil {
		return err
	}
	return n.launcher.Launch(ctx, launcher.Request{Verb: launcher.Mount, Name: dataset.String(), Class: p.Class, Job: p.job, Dir: dir, Prefetch: p.prefetch,
		Tenant: p.tenant, Agent: p.socket, CacheNames: p.cacheNames, ReadAhead: p.readAhead})
}

// NodeUnstageVolume flushes and removes a device. It does not read the volume's record, so
// it also cleans up after a volume that has moved or is deleted.
func (n *node) NodeUnstageVolume(ctx context.Context, r *spec.NodeUnstageVolumeRequest) (*spec.NodeUnstageVolumeResponse, error) {
	v, err := parseID(r.VolumeId)
	if err := cmp.Or(required("staging path", r.StagingTargetPath), err); err != nil {
		return nil, err
	}
	unlock, err := n.locks.lock(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if err := unmount(r.StagingTargetPath); err != nil {
		return nil, err
	}
	if err := errors.Join(n.detach(ctx, v), n.detach(ctx, v.forReaders())); err != nil {
		return nil, err
	}
	return &spec.NodeUnstageVolumeResponse{}, n.note(snapshotNote, v.String()).set("")
}

// unstage unmounts and detaches name if it is attached.
func (n *node) unstage(ctx context.Context, dir string, name id) error {
	if _, err := n.host.Find(name.String()); err != nil {
		return ignore(errs.NotFound, err)
	}
	if err := unmount(dir); err != nil {
		return err
	}
	return n.detach(ctx, name)
}

func (n *node) detach(ctx context.Context, name id) error {
	device, err := n.host.Find(name.String())
	if err == nil {
		err = n.changeViews("--detach", device)
	}
	if err == nil {
		_, err = n.host.Detach(ctx, name.String(), false)
	}
	if err != nil {
		return ignore(errs.NotFound, err)
	}
	return errors.Join(n.endFormat(device), n.note(damageNote, device.Name).set(""), n.note(resizeNote, device.Name).set(""))
}
