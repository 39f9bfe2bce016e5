package agent

import (
	"context"

	"strake/client"
)

func volumeMethods() methods {
	return methods{
		"volume.create": method(createVolume),
		"volume.list":   method(listVolumes),
		"volume.resize": method(resizeVolume),
		"volume.clone":  method(cloneVolume),
		"volume.remove": method(removeVolume),
		"volume.show": method(func(ctx context.Context, c *session, p nameParams) (client.VolumeInfo, error) {
			return c.cell.Volume(ctx, p.Name)
		}),
	}
}

func createVolume(ctx context.Context, c *session, p struct {
	Name string
	client.VolumeOptions
}) (client.VolumeInfo, error) {
	return c.cell.CreateVolume(ctx, p.Name, p.VolumeOptions)
}

func listVolumes(ctx context.Context, c *session, p struct{ Tenant string }) (map[string][]client.VolumeInfo, error) {
	list, err := c.cell.Volumes(ctx, p.Tenant, false)
	return map[string][]client.VolumeInfo{"volumes": append([]client.VolumeInfo{}, list...)}, err
}

func resizeVolume(ctx context.Context, c *session, p struct {
	Name               string
	Size               int64
	Shrink, Overcommit bool
}) (client.VolumeInfo, error) {
	return c.cell.ResizeVolumeWith(ctx, p.Name, client.ResizeOptions{Size: p.Size, Shrink: p.Shrink, Overcommit: p.Overcommit})
}

func cloneVolume(ctx context.Context, c *session, p struct{ Snapshot, Name string }) (client.VolumeInfo, error) {
	return c.cell.CloneVolume(ctx, p.Snapshot, p.Name)
}

func removeVolume(ctx context.Context, c *session, p struct {
	Name string
	Now  bool
}) (none, error) {
	return none{}, c.cell.RemoveVolume(ctx, p.Name, p.Now)
}

func snapshotMethods() methods {
	type hold struct{ Name, By string }
	return methods{
		"snapshot.create": method(createSnapshots),
		"snapshot.list":   method(listSnapshots),
		"snapshot.show": method(func(ctx context.Context, c *session, p nameParams) (client.SnapshotInfo, error) {
			return c.cell.Snapshot(ctx, p.Name)
		}),
		"snapshot.remove": method(func(ctx context.Context, c *session, p nameParams) (none, error) {
			return none{}, c.cell.RemoveSnapshot(ctx, p.Name)
		}),
		"tag.hold": method(func(ctx context.Context, c *session, p hold) (client.SnapshotInfo, error) {
			return c.cell.HoldTag(ctx, p.Name, p.By)
		}),
		"tag.release": method(func(ctx context.Context, c *session, p hold) (client.SnapshotInfo, error) {
			return c.cell.ReleaseTag(ctx, p.Name, p.By)
		}),
	}
}

type snapshotList struct {
	Snapshots []client.SnapshotInfo `json:"snapshots"`
}

func createSnapshots(ctx context.Context, c *session, p struct {
	Names []string
	Tag   bool
}) (snapshotList, error) {
	create := c.cell.CreateSnapshots
	if p.Tag {
		create = c.cell.CreateTags
	}
	list, err := create(ctx, p.Names...)
	return snapshotList{list}, err
}

func listSnapshots(ctx context.Context, c *session, p struct {
	Volume string
	Tags   bool
}) (snapshotList, error) {
	all := []client.SnapshotInfo{}
	for after := uint64(0); ; {
		page, next, err := c.cell.Snapshots(ctx, p.Volume, after, 0, p.Tags)
		all, after = append(all, page...), next
		if err != nil || next == 0 {
			return snapshotList{all}, err
		}
	}
}
