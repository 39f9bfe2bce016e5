package csi

import (
	"cmp"
	"context"
	"slices"
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"

	"strake/client"
	"strake/internal/errs"
)

// ControllerPublishVolume gives a node the right to attach a volume, and reserves its bandwidth.
func (c *controller) ControllerPublishVolume(ctx context.Context, r *spec.ControllerPublishVolumeRequest) (*spec.ControllerPublishVolumeResponse, error) {
	var static parameters
	a, err := accessOf(r.VolumeCapability)
	if err := cmp.Or(required("node ID", r.NodeId), err, static.read(r.VolumeContext, staticVolumeKeys)); err != nil {
		return nil, err
	}
	v, unlock, err := c.locks.volume(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	if !strings.HasSuffix(r.NodeId, nodeID(c.cell.ID(), "")) {
		return nil, errs.New(errs.NotFound, "", "node %s does not use cell %s", r.NodeId, c.cell.ID()).WithHint("give the node plugin and the controller the same --cell, and restart the node plugin")
	}
	readOnly := a.readOnly || r.Readonly
	_, info, err := c.describe(ctx, r.VolumeId)
	if err := cmp.Or(err, checkForm(info, a), checkWritable(v, readOnly), c.checkClass(ctx, static.Class)); err != nil {
		return nil, err
	}
	if err := cmp.Or(recall(ctx, c.cell, v), c.finishFencing(ctx, v)); err != nil {
		return nil, err
	}
	_, err = c.records.update(ctx, v, func(rec *record) error {
		rec.adopt(v)
		first := len(rec.Nodes) == 0
		rec.Shared = info.FileSystem
		if err := rec.addNode(r.NodeId, readOnly && !rec.Shared); err != nil || !first {
			return err
		}
		if err := c.dropReadersSnapshot(ctx, v); err != nil { // readers must get the current content, not an earlier publication's snapshot
			return err
		}
		// If the call ends here, the reservation is reused, released by Unpublish, or expires.
		rec.Active = cmp.Or(rec.Service, static.service)
		return c.reserve(ctx, v, rec.Active)
	})
	return &spec.ControllerPublishVolumeResponse{}, errs.Wrap(err, "publish volume %s", v)
}

// dropReadersSnapshot removes the snapshot that was taken for a volume's readers.
func (c *controller) dropReadersSnapshot(ctx context.Context, v id) error {
	if v.Snapshot != "" {
		return nil
	}
	return ignore(errs.NotFound, c.cell.RemoveSnapshot(ctx, v.forReaders().String()))
}

// adopt allows the driver to delete a volume that it did not create (I9 in doc.go).
func (r *record) adopt(v id) { r.Adopted = r.Name == "" && v.Snapshot == "" }

// addNode publishes the volume to a node. It allows only one writer unless the volume is shared, and
// refuses while the previous writer may be unfenced (I1 and I2 in doc.go).
func (r *record) addNode(node string, readOnly bool) error {
	switch has := slices.Contains(r.Nodes, node); {
	case r.Deleted || r.Fencing:
		return errs.New(errs.Unavailable, "", "another controller is changing it")
	case has && r.ReadOnly == readOnly:
		return nil
	case has:
		return errs.New(errs.AlreadyExists, "", "it is published to this node with another access mode")
	case len(r.Nodes) > 0 && !r.Shared && !(r.ReadOnly && readOnly):
		return errs.New(errs.Conflict, "", "it is published to node %s", r.Nodes[0]).
			WithHint("if that node is dead, give it the taint node.kubernetes.io/out-of-service")
	}
	r.Nodes, r.ReadOnly = append(r.Nodes, node), readOnly
	return nil
}

// removeNode removes one node, or all nodes if node is "".
func (r *record) removeNode(node string) {
	hadWriter := len(r.Nodes) > 0 && !r.ReadOnly && !r.Shared
	r.Nodes = slices.DeleteFunc(r.Nodes, func(n string) bool { return n == node || node == "" })
	if len(r.Nodes) == 0 {
		r.ReadOnly, r.Shared, r.Active, r.Fencing = false, false, service{}, r.Fencing || hadWriter
	}
}

// ControllerUnpublishVolume needs nothing from the node, which may be dead or unreachable.
func (c *controller) ControllerUnpublishVolume(ctx context.Context, r *spec.ControllerUnpublishVolumeRequest) (*spec.ControllerUnpublishVolumeResponse, error) {
	v, unlock, err := c.locks.volume(ctx, r.VolumeId)
	if err != nil {
		return &spec.ControllerUnpublishVolumeResponse{}, ignore(errs.NotFound, err)
	}
	defer unlock()
	rec, err := c.records.update(ctx, v, func(rec *record) error {
		if len(rec.Nodes) > 0 {
			rec.adopt(v) // an older release may have published it
		}
		hadReaders := rec.ReadOnly
		rec.removeNode(r.NodeId)
		if hadReaders && len(rec.Nodes) == 0 {
			_ = c.dropReadersSnapshot(ctx, v) // on failure, the next publication removes the snapshot
		}
		return nil
	})
	if ignore(errs.NotFound, err) == nil && len(rec.Nodes) == 0 { // a reservation can outlive its volume
		err = cmp.Or(c.release(ctx, v), c.finishFencing(ctx, v))
	}
	return &spec.ControllerUnpublishVolumeResponse{}, ignore(errs.NotFound, err)
}

// finishFencing opens the volume for writing, which fences the unpublished writer for good.
// That is necessary even if the volume has no holder: a daemon whose session has expired
// reconnects unless another writer has opened the volume in the meantime.
func (c *controller) finishFencing(ctx context.Context, v id) error {
	_, err := c.records.update(ctx, v, func(rec *record) error {
		if !rec.Fencing {
			return nil
		}
		rec.Fencing = false
		volume, err := c.cell.Open(ctx, v.volume(), client.OpenOptions{Write: true, Force: true})
		if err == nil {
			err = volume.CloseContext(ctx)
		}
		return errs.Wrap(err, "fence the previous node")
	})
	return err
}

// ControllerModifyVolume applies a VolumeAttributesClass. A new rate takes effect at once,
// and a new class when the volume is next published.
func (c *controller) ControllerModifyVolume(ctx context.Context, r *spec.ControllerModifyVolumeRequest) (*spec.ControllerModifyVolumeResponse, error) {
	v, unlock, err := c.locks.volume(ctx, r.VolumeId)
	if err != nil {
		return nil, err
	}
	defer unlock()
	var p parameters
	_, err = c.records.live(ctx, v)
	if err := cmp.Or(err, p.read(r.MutableParameters, attributesClassKeys)); err != nil {
		return nil, err
	}
	if err := c.checkClass(ctx, p.Class); err != nil {
		return nil, err
	}
	_, err = c.records.update(ctx, v, func(rec *record) error {
		was := rec.Active
		rec.Service = service{Class: cmp.Or(p.Class, rec.Service.Class), Rate: p.Rate}
		if len(rec.Nodes) == 0 || was.Rate == p.Rate {
			return nil
		}
		rec.Active.Rate = p.Rate
		if p.Rate == (client.Rate{}) {
			return c.release(ctx, v)
		}
		err := c.reserve(ctx, v, rec.Active)
		if err != nil {
			_ = c.reserve(ctx, v, was) // maintain tries again
		}
		return err
	})
	return &spec.ControllerModifyVolumeResponse{}, err
}
