package nameservers

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/annotation"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/filespb"
	"strake/proto/pb"
)

// find returns an index volume that is not removed.
func (c *Controller) find(ctx context.Context, ref state.VolumeRef) (*state.View, *state.Volume, error) {
	view, err := c.store.Read(ctx)
	if err != nil {
		return nil, nil, err
	}
	v, err := view.Resolve(ref)
	switch {
	case err != nil && ref.ID == 0:
		return nil, nil, errs.New(errs.NotFound, "", "there is no file system %s", layout.VolumeName{Tenant: cmp.Or(ref.Tenant, layout.DefaultTenant), Volume: ref.Name}).
			WithHint("`strake fs ls` lists them")
	case err != nil || v.Removed:
		return nil, nil, errs.New(errs.NotFound, "", "it was removed")
	case !v.IsIndex():
		return nil, nil, errs.New(errs.NotFound, "", "%s is a volume, not a file system", v.FullName()).
			WithHint("read a dataset with `strake mount NAME@TAG DIR`, or in Go with dataset.Open; attach any other volume with `strake attach`")
	}
	return view, &v, nil
}

func (c *Controller) describe(view *state.View, v *state.Volume) *filespb.FileSystem {
	out := c.status.Volumes(view, []state.Volume{*v})[0]
	fs := &filespb.FileSystem{Id: out.Id, Tenant: v.Tenant, Name: v.Name, SizeBytes: v.FileSystem.Bytes, Cache: v.FileSystem.Cache,
		K: out.Geometry.GetK(), M: out.Geometry.GetM(), Class: out.ClassName, Tier: v.Tier.String(), Snapshots: out.Snapshots,
		StoredBytes: out.StoredBytes, DataVolumes: uint64(len(view.DataVolumes(v.ID))), Health: out.Health}
	fs.Restoring = strings.HasPrefix(annotation.Value(view, v, files.RestoreAnnotation), files.Restoring)
	standby.Describe(view, v, fs)
	if report := c.Server(v); report != nil {
		server, _ := view.Server(layout.ServerID(report.Server))
		fs.Server = proto.CloneOf(report)
		fs.Server.Address = server.ControlAddress
	}
	for _, data := range view.DataVolumes(v.ID) {
		fs.DataVolumeIds = append(fs.DataVolumeIds, uint64(data.ID))
	}
	fs.IndexDamage, fs.BackedUpSeq = c.indexDamage(view, v), backedUpSeq(view, v)
	fs.IndexWaitsFor = cmp.Or(c.indexWaitsFor(view, v), c.status.IndexUnreached(view, v))
	fs.Unchecked = unchecked(view, v)
	fs.Format = c.format(view, v)
	return fs
}

// GetFileSystem implements filespb.FileSystemsServer.
func (c *Controller) GetFileSystem(ctx context.Context, r *filespb.GetFileSystemRequest) (*filespb.FileSystem, error) {
	view, v, err := c.find(ctx, wire.RefIn(r.GetTenant(), r.GetVolume(), r.GetId()))
	if err != nil {
		return nil, err
	}
	c.noteUnreached(ctx, view, v)
	return c.describe(view, v), nil
}

// ListFileSystems implements filespb.FileSystemsServer.
func (c *Controller) ListFileSystems(ctx context.Context, r *filespb.ListFileSystemsRequest) (*filespb.ListFileSystemsReply, error) {
	view, err := c.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	reply := &filespb.ListFileSystemsReply{}
	for _, v := range view.FileSystems() {
		if !v.Removed && (r.GetTenant() == "" || r.GetTenant() == v.Tenant) {
			reply.FileSystems = append(reply.FileSystems, c.describe(view, v))
		}
	}
	slices.SortFunc(reply.FileSystems, func(a, b *filespb.FileSystem) int {
		return cmp.Or(cmp.Compare(a.Tenant, b.Tenant), cmp.Compare(a.Name, b.Name))
	})
	return reply, nil
}

// RemoveFileSystem implements filespb.FileSystemsServer.
func (c *Controller) RemoveFileSystem(ctx context.Context, r *filespb.RemoveFileSystemRequest) (*filespb.RemoveFileSystemReply, error) {
	cmd := state.RemoveVolume{ID: state.CommandID(r.GetCommand()), AtUnix: uint64(c.rt.Now().Unix())}
	_, v, err := c.find(ctx, wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	if c.store.View().Remembers(cmd.ID) {
		return &filespb.RemoveFileSystemReply{}, nil
	}
	if err != nil {
		return nil, err
	}
	cmd.Volume.ID = v.ID
	return &filespb.RemoveFileSystemReply{}, c.WhileStopped(ctx, v, r.GetForce(), func() error { return c.store.Do(ctx, cmd) })
}

// WhileStopped stops a file system's name server, and makes a change while none is running. Only a name
// server knows whether nodes use the file system, so without force WhileStopped needs a running name
// server. If there is none, the error is Unavailable, which the caller retries.
func (c *Controller) WhileStopped(ctx context.Context, v *state.Volume, force bool, change func() error) error {
	report := c.Server(v)
	if report == nil && !force {
		return errs.New(errs.Unavailable, "", "it has no name server that could tell whether it is in use").WithHint("retry; `strake fs rm` also takes --force")
	}
	c.with(v.ID, func(fs *fileSystem) { fs.removals++ })
	defer c.with(v.ID, func(fs *fileSystem) { fs.removals-- })
	if report != nil {
		if err := c.stop(ctx, layout.ServerID(report.Server), v.ID, force); err != nil {
			return err
		}
	}
	if holder, _ := c.store.View().Session(v.Holder); report == nil && v.Holder != 0 && layout.IsJob(holder.Owner) {
		if err := c.store.Do(ctx, state.ExpireSession{Session: v.Holder}); err != nil {
			return err
		}
	}
	err := change()
	if errs.KindOf(err) == errs.LeaseHeld {
		return errs.As(err, errs.Unavailable, "")
	}
	return err
}

func (c *Controller) stop(ctx context.Context, server layout.ServerID, id layout.VolumeID, force bool) error {
	host, err := c.host(server)
	if err == nil {
		_, err = host.StopNameServer(ctx, &filespb.StopNameServerRequest{Id: uint64(id), Force: force})
	}
	return pb.FromStatus(err)
}

// ReportFileSystem implements filespb.FileSystemsServer.
func (c *Controller) ReportFileSystem(ctx context.Context, r *filespb.ReportFileSystemRequest) (*filespb.ReportFileSystemReply, error) {
	view, v, err := c.find(ctx, state.VolumeRef{ID: layout.VolumeID(r.GetId())})
	if err != nil {
		return nil, err
	}
	if v.Holder == 0 || v.Epoch != layout.Epoch(r.GetEpoch()) {
		return nil, errs.New(errs.LeaseLost, "", "the name server has lost the lease of %s", v.FullName())
	}
	if host, _ := view.Server(layout.ServerID(r.GetServer().GetServer())); !host.Up { // nodes probably cannot reach it
		return nil, errs.New(errs.LeaseLost, "", "the name server's chunk server is down")
	}
	if c.isTooOld(layout.ServerID(r.GetServer().GetServer()), c.format(view, v)) {
		return nil, errs.New(errs.LeaseLost, "", "the name server's release is too old for the format of %s", v.FullName())
	}
	setBackTo, err := standby.Reset(ctx, c.store, view, v, r.GetIsSetBack())
	if err != nil {
		return nil, err
	}
	c.with(v.ID, func(fs *fileSystem) {
		if v.Epoch >= fs.epoch {
			fs.report, fs.epoch, fs.server = r.GetServer(), v.Epoch, layout.ServerID(r.GetServer().GetServer())
			fs.held = r.GetHeld()
		}
	})
	reply := &filespb.ReportFileSystemReply{SizeBytes: v.FileSystem.Bytes, Cache: v.FileSystem.Cache, TakesHeld: true, Format: c.format(view, v)}
	reply.IndexFull, reply.SetBackTo = c.leader.Space.IndexFull(view, v), setBackTo
	reply.Space = &filespb.Space{Room: c.leader.Space.DataRoom(view, v) / files.BlockSize, Exhausted: reply.IndexFull}
	c.addDamage(view, v, reply)
	addQuotas(view, v, r.GetQuotaStamp(), reply)
	if v.FileSystem.Cache && r.GetServer().GetReady() {
		reply.CacheLimitBytes = c.cacheLimit(view, v, r.GetServer().GetUsedBytes())
	}
	if r.GetFloor() == 0 {
		return reply, nil
	}
	if floor := layout.Seq(r.GetFloor()); floor > v.FileSystem.Floor && !v.FileSystem.Cache { // a cache has no snapshots
		if err := c.store.Do(ctx, state.RaiseFloor{Volume: v.ID, Epoch: v.Epoch, Seq: floor}); err != nil {
			return nil, err
		}
		view = c.store.View()
	}
	for f := range view.NewestFirst(v.ID) {
		reply.Snapshots = append(reply.Snapshots, &filespb.IndexSnapshot{Id: uint64(f.ID), Name: f.Name, Seq: uint64(f.Seq)})
	}
	return reply, nil
}

// Overdraw implements filespb.FileSystemsServer.
func (c *Controller) Overdraw(ctx context.Context, r *filespb.OverdrawRequest) (*filespb.OverdrawReply, error) {
	view, err := c.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	v, err := view.Resolve(wire.RefIn(r.GetTenant(), r.GetVolume(), 0))
	if err != nil {
		return nil, err
	}
	if !v.IsData() {
		return nil, errs.New(errs.InvalidArgument, "", "%s is not a data volume of a file system", v.FullName())
	}
	c.leader.Space.Overdraw(view, &v)
	return &filespb.OverdrawReply{}, nil
}

// SetDataVolume implements filespb.FileSystemsServer.
func (c *Controller) SetDataVolume(ctx context.Context, r *filespb.SetDataVolumeRequest) (*filespb.SetDataVolumeReply, error) {
	view, index, err := c.find(ctx, state.VolumeRef{ID: layout.VolumeID(r.GetId())})
	if err != nil {
		return nil, err
	}
	if r.GetEpoch() != 0 && layout.Epoch(r.GetEpoch()) < index.Epoch { // The caller's successor may have purged the volume.
		return nil, errs.New(errs.LeaseLost, "", "the name server has lost the lease of %s", index.FullName())
	}
	name, command := files.DataVolume(r.GetId(), files.VolumeNumber(r.GetNumber())), state.CommandID(c.rt.Uint64()|1)
	v, _ := view.VolumeByName(index.Tenant, name)
	switch exists := v.FileSystem.Of == index.ID; {
	case exists == r.GetExists():
	case exists:
		err = c.store.Do(ctx, state.RemoveVolume{ID: command, Volume: state.VolumeRef{ID: v.ID}, Now: true, AtUnix: uint64(c.rt.Now().Unix())})
	default:
		err = c.store.Do(ctx, state.CreateVolume{ID: command, Tenant: index.Tenant, Name: name, SizeBytes: files.DataVolumeBytes, FileSystem: state.FileSystem{Of: index.ID}})
	}
	return &filespb.SetDataVolumeReply{}, err
}
